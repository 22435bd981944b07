"""Keeps a worker's unfinished tasks in Kafka for any length of time, and deletes the finished ones.

The topics of a queue have no limit of age, so every worker deletes the start of their logs. It stops at the first record that is
still needed: by the queue's share group, by another group, or by a reference (`references.py`). If ACLs may hide a group from
the worker, it also leaves the records of the last days.
"""

import re
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tinykraft_wire.protocol.types import UUID

from tinykraft_celery.cluster import Cluster, Placement
from tinykraft_celery.errors import NotAllowed, Refused, Unavailable
from tinykraft_celery.kafka.groups import progress_of
from tinykraft_celery.kafka.other_groups import GroupOffset, OtherGroups
from tinykraft_celery.kafka.reader import EARLIEST, offset_of
from tinykraft_celery.kafka.retention import delete_before, has_own_retention, lift_default_retention
from tinykraft_celery.loop import NEVER, Loop, log
from tinykraft_celery.tasks.references import References
from tinykraft_celery.topics import DAY_MS, QueueTopics, Topic, revocations_topic

TRIM_EVERY_S = 60.0
RETRY_S = 10.0
GROWS = "Topic %s keeps its finished tasks, and grows: %s"
WARN_EVERY_S = 3600.0
SLOW_GROUP_DAYS = 14  # How long a finished task waits for a hidden group, and for a visible one before a warning names it.


class Janitor:
    """Looks after the topics of a worker's queues, in a background thread. Any thread may call `add`."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._queues: list[QueueTopics] = []
        self._lifted: set[str] = set()  # The topics whose retention was looked at.
        self._references: dict[Topic, References] = {}
        self._starts: dict[tuple[UUID, int], int] = {}  # The share groups' start offsets in the last round, by partition.
        self._group_offsets: dict[UUID, list[GroupOffset]] = {}  # Those of the other groups in the last round, by topic.
        self._trim_at = 0.0
        self._failing_since: dict[str, float] = {}  # By topic.
        self._warn_at: dict[tuple[str, str], float] = {}
        self.loop = Loop("tinykraft-celery (janitor)", cluster, self._lift_retention, self._trim_queues)

    def add(self, topics: QueueTopics) -> None:
        self._queues = [*self._queues, topics]
        self.loop.wake()

    def _lift_retention(self) -> float:
        """Lift the default retention of the whole namespace, because a queue without a worker has the oldest tasks."""
        own = [topic for queue in self._queues for topic in queue.every]
        if all(topic.name in self._lifted for topic in own):
            return NEVER
        try:
            for topic in (*own, *self._topics_of_namespace()):
                if topic.name not in self._lifted and not self.loop.stopping:
                    self._lift(topic, is_own=any(topic in (queue.waiting[0], queue.dead) for queue in self._queues))
        except Unavailable:
            return RETRY_S  # The worker's other threads report an outage.
        return NEVER

    def _lift(self, topic: Topic, is_own: bool) -> None:
        try:
            lift_default_retention(self._cluster, topic)
        except Refused as error:
            if is_own:
                fix = "`tinykraft-celery URL create QUEUE` changes that, as a user who may"
                log.warning("Topic %s may delete tasks that wait for days; %s: %s", topic.name, fix, error)
        self._lifted.add(topic.name)

    def _topics_of_namespace(self) -> Iterator[Topic]:
        options = self._cluster.options
        request = MetadataRequest(topics=None, allow_auto_topic_creation=False)
        names = {topic.name or "" for topic in self._cluster.ask_any(request, MetadataResponse).topics}
        prefix = re.escape(options.namespace)
        for name in names:
            if queue := re.fullmatch(rf"{prefix}\.(?:queue[369]?|due|dead)\.(.+)", name):
                yield from (topic for topic in QueueTopics.of(options, queue[1]).every if topic.name == name)
            elif exchange := re.fullmatch(rf"{prefix}\.exchange\.(.+\.pidbox)\.revoked", name):
                yield revocations_topic(options, exchange[1])

    def _trim_queues(self) -> float:
        now = time.monotonic()
        if now < self._trim_at:
            return self._trim_at - now
        if not self._queues:
            return NEVER
        for queue in self._queues:
            for topic in queue.waiting.values():
                with self._failures_logged(topic):
                    self._trim(queue, topic)
        self._trim_at = time.monotonic() + TRIM_EVERY_S
        return TRIM_EVERY_S

    @contextmanager
    def _failures_logged(self, topic: Topic) -> Iterator[None]:
        try:
            yield
        except Unavailable as error:
            self._cluster.forget()
            # The worker's other threads report an outage, so only a failure that lasts is worth another warning.
            if time.monotonic() > self._failing_since.setdefault(topic.name, time.monotonic()) + WARN_EVERY_S:
                self._warn(GROWS, topic.name, error)
        except Refused as error:
            self._warn(GROWS, topic.name, error)
        else:
            self._failing_since.pop(topic.name, None)

    def _trim(self, queue: QueueTopics, topic: Topic) -> None:
        placement = None
        with suppress(NotAllowed):  # ACLs that name each topic may leave out the levels that are not in use.
            placement = None if self.loop.stopping else self._cluster.find(topic)
        if placement is None:
            return
        finished = self._finished(placement)
        if not finished or self._has_own_retention(placement):
            return
        others = OtherGroups(self._cluster, placement)
        # A group is in no broker's list while its coordinator moves, so the offsets of the last round count too.
        earlier = self._group_offsets.get(placement.id, [])
        self._group_offsets[placement.id] = others.offsets
        for partition, start in finished.items():
            limits = [start, *self._needed_by_groups(others, placement, partition, start)]
            limits += [other.offset for other in earlier if other.partition == partition]
            # A reference is written before its task is acknowledged, and moves only from the delayed to the dead-letter topic.
            # So reading the start offset and the two topics in this order misses none.
            for source in (queue.delayed, queue.dead):
                references = self._references.setdefault(source, References(self._cluster, source))
                limits += references.offsets_in(placement, partition)
            if min(limits) > offset_of(self._cluster, placement, EARLIEST, partition):
                delete_before(self._cluster, placement, partition, min(limits))

    def _finished(self, placement: Placement) -> dict[int, int]:
        """Return the share group's start offset in each partition that has records below it.

        An offset counts only from the next round on. After a log has gone back, the stored one is too high until the next fetch.
        """
        finished = {}
        for partition, progress in enumerate(progress_of(self._cluster, placement)):
            start = progress.start if progress.start <= progress.end else 0
            confirmed = min(start, self._starts.get((placement.id, partition), 0))
            self._starts[placement.id, partition] = start
            if confirmed and confirmed > offset_of(self._cluster, placement, EARLIEST, partition):
                finished[partition] = confirmed
        return finished

    def _has_own_retention(self, placement: Placement) -> bool:
        try:
            return has_own_retention(self._cluster, placement)
        except NotAllowed:
            return self._cluster.options.retention_days is not None

    def _needed_by_groups(self, others: OtherGroups, placement: Placement, partition: int, start: int) -> Iterator[int]:
        """Yield the offsets from which other groups, visible or not, may still need the partition."""
        since_ms = int(time.time() * 1000) - SLOW_GROUP_DAYS * DAY_MS
        recent = offset_of(self._cluster, placement, since_ms, partition)  # It is -1 if all records are older.
        recent = start if recent < 0 else min(recent, start)
        if not others.are_all_known:
            yield recent
        log_start = offset_of(self._cluster, placement, EARLIEST, partition)
        for other in others.offsets:
            if other.partition == partition:
                if max(other.offset, log_start) < recent:
                    self._warn(
                        "Topic %s keeps old tasks for group %s; delete that group if it is unused", placement.name, other.group
                    )
                yield other.offset

    def _warn(self, text: str, topic: str, cause: object) -> None:
        if time.monotonic() >= self._warn_at.get((text, topic), 0):
            self._warn_at[text, topic] = time.monotonic() + WARN_EVERY_S
            log.warning(text, topic, cause)
