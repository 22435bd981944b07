"""Administers queues: creates, counts and purges them, and lists, requeues or discards their dead tasks.

It does not import Celery, so a web page can use it. Each step of a call is retried for up to `send_timeout` seconds, and then
raises `Unavailable`. An error that a retry cannot fix, such as a missing ACL, raises `Refused` at once. `cluster.persist(f)` does
that retrying; `find` looks a topic up, and `place` also creates it if it is missing.

A queue has a topic and a share group per priority level (0 is the default; DUE takes delayed tasks that have come due), and two
compacted topics, for delayed and for dead tasks. A `Table` reads such a topic as a dict, and `Outgoing(key)` is a tombstone.
"""

import time
from collections.abc import Collection
from contextlib import closing, suppress
from datetime import UTC, datetime
from functools import partial
from typing import Any, NamedTuple

from tinykraft_wire.record.records import Record

from tinykraft_celery.cluster import Cluster, Placement
from tinykraft_celery.errors import NotAllowed, Refused
from tinykraft_celery.kafka.configs import describe, raise_size_limit, turn_on_fsync
from tinykraft_celery.kafka.groups import RESET, prepare_group, progress_of, require_share_groups
from tinykraft_celery.kafka.producer import Outgoing, Producer
from tinykraft_celery.kafka.reader import EARLIEST, Table, offset_of
from tinykraft_celery.kafka.retention import END, delete_before, lift_default_retention
from tinykraft_celery.loop import log
from tinykraft_celery.options import Options
from tinykraft_celery.tasks import records
from tinykraft_celery.tasks.records import Entry
from tinykraft_celery.tasks.references import task_in
from tinykraft_celery.tasks.sender import Sender
from tinykraft_celery.topics import DUE, QueueTopics, Topic, size_limit


class Counts(NamedTuple):
    """The number of tasks in a queue, by state.

    - `waiting`: ready for a worker.
    - `held`: running or prefetched in a worker. A task still counts as waiting for its first second or two there.
    - `delayed`: not due yet, because of a countdown, an ETA or a retry.
    - `retried`: those of the delayed tasks that have run before.
    - `dead`: in the dead-letter topic.
    """

    waiting: int
    held: int
    delayed: int
    retried: int
    dead: int


class DeadTask(NamedTuple):
    """A task in the dead-letter topic, at `offset`.

    `id` is Celery's task id, or the record's key if the task could not be parsed. `task` is the task's name.
    """

    id: str
    task: str
    reason: str
    died_at: datetime
    offset: int

    @classmethod
    def of(cls, record: Record) -> "DeadTask":
        """Build it from a record of the dead-letter topic."""
        task_id = records.text(record, "id") or (record.key or b"").decode(errors="replace")
        died_at = datetime.fromtimestamp(max(0, record.timestamp) / 1000, UTC)
        return cls(task_id, records.text(record, "task"), records.text(record, "reason"), died_at, record.offset)


def can_create(options: Options, name: str) -> bool:
    """Try to create a queue as a worker would, and return whether that is allowed. Raises Unavailable in an outage."""
    with closing(Cluster(options)) as cluster:
        try:
            Queue(cluster, name)._create_required()
        except Refused:
            return False
    return True


def create_topic(cluster: Cluster, topic: Topic) -> None:
    """Create a topic. If it exists, update its size limit, its retention and its fsync, or warn of what is refused."""
    is_new = cluster.persist(partial(cluster.find, topic)) is None
    cluster.persist(partial(cluster.place, topic))
    if cluster.options.create and not is_new:
        try:
            cluster.persist(lambda: raise_size_limit(cluster, cluster.place(topic), size_limit(cluster.options)))
        except Refused as error:
            log.warning("The size limit of topic %s stays as it is: %s", topic.name, error)
        try:
            cluster.persist(partial(lift_default_retention, cluster, topic))
        except Refused as error:
            log.warning("Topic %s may delete old records that are still needed: %s", topic.name, error)
    if cluster.options.create and not is_new and topic.is_durable:
        try:
            cluster.persist(lambda: turn_on_fsync(cluster, cluster.place(topic)))
        except Refused as error:
            log.warning("Topic %s may lack flush.messages=1, without which a power cut loses tasks: %s", topic.name, error)


class Queue:
    """Administers the queue `name`. It is not thread-safe.

    Reuse the object if you call `counts` or `dead` often: it caches the delayed and dead tasks, and reads only new records.
    """

    def __init__(self, cluster: Cluster, name: str) -> None:
        self._cluster, self.name = cluster, name
        self.topics = QueueTopics.of(cluster.options, name)
        self._producer = Producer(cluster)
        self._delayed = Table(cluster, self.topics.delayed, Entry.of)
        self._dead = Table(cluster, self.topics.dead, DeadTask.of)

    def create(self, *, priorities: bool = False) -> None:
        """Create the queue's topics and configure their share groups, for senders and workers that are not allowed to.

        It is safe to repeat, and raises the size limits of existing topics. `priorities` adds a topic for each priority level.
        """
        self._cluster.persist(partial(require_share_groups, self._cluster))
        for topic in self.topics.always:  # Level 0, delayed and dead.
            create_topic(self._cluster, topic)
        for level, topic in self.topics.waiting.items():
            if level == 0:
                self._cluster.persist(partial(prepare_group, self._cluster, topic))
            elif priorities or level == DUE:
                self._create_level(topic, is_optional=level == DUE)
            else:  # A level that was not asked for is not created, but if it exists its size limit is raised.
                with suppress(NotAllowed):  # A user without priorities may lack the ACL for their topics.
                    if self._cluster.persist(partial(self._cluster.find, topic)):
                        create_topic(self._cluster, topic)

    def _create_required(self) -> None:
        self._cluster.persist(partial(require_share_groups, self._cluster))
        for topic in self.topics.always:
            self._cluster.persist(partial(self._cluster.place, topic))
        self._cluster.persist(partial(prepare_group, self._cluster, self.topics.waiting[0]))

    def _create_level(self, topic: Topic, is_optional: bool) -> None:
        try:
            # Check the rights on the group first: workers use any topic that exists, and an unconfigured group would skip tasks.
            self._cluster.persist(partial(self._check_group_access, topic))
            create_topic(self._cluster, topic)
            self._cluster.persist(partial(prepare_group, self._cluster, topic))
        except Refused as error:
            if not is_optional:
                raise
            log.warning("Delayed tasks of queue %s will go to its end when they are due: %s", self.name, error)

    def _check_group_access(self, topic: Topic) -> None:
        if self._cluster.options.create:
            describe(self._cluster, self._cluster.place(self.topics.waiting[0]).leader(), "group", topic.name, [RESET])

    def exists(self) -> bool:
        """Return whether the queue has a topic for waiting tasks."""
        return bool(self._cluster.persist(self._placements))

    def counts(self) -> Counts:
        """Count the queue's tasks by state. This creates no topic."""
        unfinished = self._cluster.persist(self._unfinished)  # The share groups' lag: waiting tasks plus those in workers.
        position = self._delayed.position
        self._read(self._delayed)
        if self._delayed.position != position:
            # A task that has become due between the two reads is in neither result, so count the unfinished tasks again.
            unfinished = max(unfinished, self._cluster.persist(self._unfinished))
        now, rows = time.time(), self._delayed.rows.items()
        # Besides the delayed tasks (TASK), the topic has each worker's lease (HELD), with the number of tasks that it holds, and
        # copies of long tasks that run outside the queue (OFFLOADED). A copy is held until its lease expires, and then waits.
        in_workers = min(unfinished, sum(entry.held for key, entry in rows if key.startswith(records.HELD) and entry.due > now))
        are_leased = [records.due_time(self._delayed.rows, key) > now for key, _ in rows if key.startswith(records.OFFLOADED)]
        are_retries = [entry.retries > 0 for key, entry in rows if key.startswith(records.TASK)]
        waiting = unfinished - in_workers + are_leased.count(False)
        held = in_workers + are_leased.count(True)
        return Counts(waiting, held, delayed=len(are_retries), retried=sum(are_retries), dead=len(self.dead()))

    def purge(self) -> int:
        """Delete the waiting and the delayed tasks, and return their number. Workers still finish the tasks that they hold."""
        counts = self.counts()
        self._cluster.persist(self._delete_waiting)
        self._producer.send(self.topics.delayed, [Outgoing(key) for key in self._delayed.rows if key.startswith(records.TASK)])
        return counts.waiting + counts.delayed

    def dead(self) -> list[DeadTask]:
        """Return the dead tasks, oldest first."""
        self._read(self._dead)
        if self._dead.rows:
            # Retention deletes records without a tombstone, so drop the cached rows before the log start offset.
            start = self._cluster.persist(lambda: offset_of(self._cluster, self._cluster.place(self.topics.dead), EARLIEST))
            self._dead.rows = {key: task for key, task in self._dead.rows.items() if task.offset >= start}
        return list(self._dead.rows.values())

    def requeue(self, ids: Collection[str] | None = None) -> int:
        """Send the dead tasks with these ids, or all, to the end of the queue as new tasks. Return their number.

        Raises Refused at a task that was too large for the dead-letter topic and whose original record has been deleted.
        """
        sender, count = Sender(self._producer), 0
        for task in self._chosen(ids):
            for record in self._cluster.persist(partial(self._look_up, task)):
                value = self._cluster.persist(partial(task_in, record, self._cluster, self.topics))  # Follows a reference.
                if value is None:
                    raise Refused(
                        f"dead task {task.id} was too large for the dead-letter topic, and its queue has deleted it; discard it"
                    )
                sender.send(self.name, value, {}, records.number(record, "level"))
                self._producer.send(self.topics.dead, [Outgoing(record.key)])
                count += 1
        return count

    def discard(self, ids: Collection[str] | None = None) -> int:
        """Delete the dead tasks with these ids, or all. Return their number."""
        tasks = set(self._chosen(ids))
        self._producer.send(self.topics.dead, [Outgoing(key) for key, task in self._dead.rows.items() if task in tasks])
        return len(tasks)

    def _chosen(self, ids: Collection[str] | None) -> list[DeadTask]:
        return [task for task in self.dead() if ids is None or task.id in ids]

    def _look_up(self, task: DeadTask) -> list[Record]:
        return list(self._dead.look_up([task.offset]))

    def _placements(self) -> list[Placement]:
        return [placement for topic in self.topics.waiting.values() if (placement := self._find(topic))]

    def _find(self, topic: Topic) -> Placement | None:
        if topic == self.topics.waiting.get(DUE):
            with suppress(NotAllowed):  # ACLs that name each topic may leave this one out, and workers then do without it
                return self._cluster.find(topic)
            return None
        return self._cluster.find(topic)

    def _unfinished(self) -> int:
        return sum(progress.unfinished for placement in self._placements() for progress in progress_of(self._cluster, placement))

    def _read(self, table: Table[Any]) -> None:
        """Read a table to its end, without creating its topic."""
        if self._cluster.persist(partial(self._cluster.find, table.topic)) is None:
            table.rows.clear()
            return
        self._cluster.persist(table.read)
        while not table.at_end:
            self._cluster.persist(table.read)

    def _delete_waiting(self) -> None:
        """Delete all records of the queue's topics. Their share groups then continue at the new log start offset."""
        for placement in self._placements():
            for partition in range(len(placement.leaders)):
                delete_before(self._cluster, placement, partition, END)
