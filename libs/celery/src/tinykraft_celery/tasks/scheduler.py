"""Sends the tasks of a queue's delayed topic when they are due. Every worker reads the topic; one at a time sends.

The log elects that one. A claim says how far its writer had read, and counts only if no other claim or release lies between
there and itself. The owner sends a round of tasks, then deletes them and releases its claim. If it dies in between, the others
wait for LEASE_S, and those tasks are sent twice. Nothing is written while nothing is due.

A due task must not wait behind a backlog. So from the first time that there is one, due tasks go to a topic of their own, which
workers take from first.
"""

import heapq
import random
import time
from collections.abc import Callable

from tinykraft_wire.record.records import Record

from tinykraft_celery.errors import Refused
from tinykraft_celery.kafka.producer import BATCH_BYTES, Outgoing, Producer
from tinykraft_celery.kafka.reader import Table
from tinykraft_celery.link import time_left, within
from tinykraft_celery.loop import Loop, log
from tinykraft_celery.tasks import records
from tinykraft_celery.tasks.records import Entry
from tinykraft_celery.tasks.references import task_in
from tinykraft_celery.topics import DUE, QueueTopics

LEASE_S = 5.0
# By the claimant's clock, which may differ from ours by much less.
CLAIM_AGE_MAX_S = 60
ROUND_TASKS_MAX = 200
ROUND_BYTES_MAX = 4 << 20
# A leader that has fallen silent is noticed after this time and the timeout of a request.
WAIT_MAX_S = 8.0
# Between two reads, so that a busy topic does not keep every worker busy.
PAUSE_S = 0.1
# Workers claim at different moments, so that most see another's claim and write none.
JITTER_S = 0.05
# What the cluster has refused is tried again after this time.
REFUSED_RETRY_S = 60.0
_TASKS = (records.TASK, records.PARKED)


class Election:
    """Who may send, as every reader of the topic works it out. No I/O and no clock."""

    def __init__(self) -> None:
        self._last_offset = -1
        self.owner: bytes | None = None
        self.until = 0.0

    def take(self, record: Record, now: float, wall_time: float) -> None:
        """A record with the key OWNER."""
        if record.value is None:
            self.owner, self.until = None, 0
        elif records.number(record, "seen") > self._last_offset and record.timestamp / 1000 > wall_time - CLAIM_AGE_MAX_S:
            self.owner, self.until = record.value, now + LEASE_S
        self._last_offset = record.offset


class _Entries(Table[Entry]):
    """The delayed topic, with its keys in the order of their times."""

    def __init__(self, producer: Producer, topics: QueueTopics) -> None:
        super().__init__(producer.cluster, topics.delayed, Entry.of)
        self.election = Election()
        self._heap: list[tuple[float, int, bytes]] = []
        # The workers' notes. Other threads read them.
        self.notes: dict[bytes, Entry] = {}

    def read(self, wait_s: float = 0) -> list[Record]:
        found = super().read(wait_s)
        for record in found:
            key = record.key or b""
            if key == records.OWNER:
                self.election.take(record, time.monotonic(), time.time())
            elif (entry := self.rows.get(key)) and entry.offset == record.offset and entry.due:
                heapq.heappush(self._heap, (entry.due, entry.offset, key))
            if key.startswith(records.HELD):
                self.notes = {one: self.rows[one] for one in (*self.notes, key) if one in self.rows}
        if len(self._heap) > 2 * len(self.rows) + ROUND_TASKS_MAX:
            self._heap = sorted(filter(self._is_current, self._heap))
        return found

    def begin_again(self) -> None:
        super().begin_again()
        self.election, self._heap = Election(), []

    def _is_current(self, item: tuple[float, int, bytes]) -> bool:
        entry = self.rows.get(item[2])
        return entry is not None and entry.offset == item[1]

    def seconds_to_next(self) -> float:
        while self._heap:
            due, offset, key = self._heap[0]
            if not self._is_current(self._heap[0]):
                heapq.heappop(self._heap)
            elif due <= time.time() and (later := records.due_time(self.rows, key)) > due:
                heapq.heapreplace(self._heap, (later, offset, key))
            else:
                return due - time.time()
        return WAIT_MAX_S

    def postpone(self, key: bytes, seconds: float) -> None:
        """Only in this worker's memory."""
        self.rows[key] = self.rows[key]._replace(due=time.time() + seconds)

    def due(self) -> dict[int, bytes]:
        """The keys of one round, by offset."""
        items: list[tuple[float, int, bytes]] = []
        while len(items) < ROUND_TASKS_MAX and self.seconds_to_next() <= 0:
            items.append(heapq.heappop(self._heap))
        for item in items:
            heapq.heappush(self._heap, item)
        return {offset: key for _, offset, key in items}


class Scheduler:
    """Sends the tasks in a queue's delayed topic when they are due.

    `on_level` is called, in its thread, with each level of priority that is in use.
    """

    def __init__(
        self,
        producer: Producer,
        topics: QueueTopics,
        on_level: Callable[[int], None],
        has_backlog: Callable[[], bool] = lambda: False,
    ) -> None:
        self._producer, self._topics, self._on_level, self._has_backlog = producer, topics, on_level, has_backlog
        self._open_due_level_at = 0.0
        self._entries = _Entries(producer, topics)
        self._levels = {0}
        # Sent, but not deleted yet.
        self._sent: list[bytes] = []
        self.loop = Loop(topics.delayed.name, producer.cluster, self._step, self._look_for_levels, finish=self._entries.close)

    def stop(self) -> None:
        """A round that has begun is finished."""
        self.loop.stop()
        self._entries.interrupt()

    def held_by_all(self) -> int:
        """How many tasks all workers hold without having parked them. For any thread."""
        return sum(note.held for note in self._entries.notes.values() if note.due > time.time())

    def _look_for_levels(self) -> float:
        for level in self._new_levels():
            self._on_level(level)
            self._levels.add(level)
        return WAIT_MAX_S

    def _new_levels(self) -> list[int]:
        """In rising order, so that a worker that may not use the topic of due tasks still joins every priority."""
        unknown = sorted(self._topics.waiting.keys() - self._levels)
        return [level for level in unknown if records.level_key(level) in self._entries.rows]

    def _step(self) -> float:
        if self._sent:
            self._delete_sent()
        entries = self._entries
        wait_s = min(PAUSE_S if self._new_levels() else WAIT_MAX_S, max(self._seconds_to_wait(), 0) + random.uniform(0, JITTER_S))
        found = entries.read(wait_s if entries.at_end else 0)
        if not entries.at_end:
            return 0
        if self._seconds_to_wait() > 0:
            return PAUSE_S if found else 0
        self._open_due_level()
        with within(LEASE_S):
            if self._claim():
                self._send_round()
        return 0

    def _open_due_level(self) -> None:
        """Only when it is needed, since it costs every worker two more threads. This worker joins before it tells the others."""
        if DUE in self._levels or DUE not in self._topics.waiting or time.monotonic() < self._open_due_level_at:
            return
        if self._has_backlog() and any(key.startswith(_TASKS) for key in self._entries.due().values()):
            try:
                self._on_level(DUE)
            except Refused as error:
                self._open_due_level_at = time.monotonic() + REFUSED_RETRY_S
                log.warning("Delayed tasks go to the end of their queue when they are due, behind those that wait: %s", error)
            else:
                self._write([Outgoing(records.level_key(DUE), b"")])
                self._levels.add(DUE)

    def _seconds_to_wait(self) -> float:
        return max(self._entries.seconds_to_next(), self._entries.election.until - time.monotonic())

    def _claim(self) -> bool:
        claim = records.new_key()
        self._write([Outgoing(records.OWNER, claim, records.headers(seen=self._entries.position))])
        self._entries.read()
        while not self._entries.at_end:
            self._entries.read()
        return self._entries.election.owner == claim

    def _send_round(self) -> None:
        due = self._entries.due()
        by_level: dict[int, list[Record]] = {}
        size, is_whole = 0, True
        for record in self._entries.look_up(list(due)):
            key = due.pop(record.offset)
            value = task_in(record, self._producer.cluster, self._topics) if key.startswith(_TASKS) else None
            if value is not None:
                by_level.setdefault(self._topics.level_of(records.number(record, "level")), []).append(
                    record._replace(value=value)
                )
            else:
                if key.startswith(_TASKS):
                    log.error("A task that topic %s refers to was purged or has expired", self._topics.delayed.name)
                self._sent.append(key)
            size += len(value or b"")
            if size > ROUND_BYTES_MAX or time_left() < LEASE_S * 0.8:
                is_whole = False
                break
        if is_whole and due:
            self._entries.rewind()  # the log is not what was read of it
        for level, tasks in sorted(by_level.items(), reverse=True):
            tasks.sort(key=lambda task: records.number(task, "due"))
            # A large task goes alone, so that it holds up no other if the topic refuses it.
            self._send(level, [task for task in tasks if len(task.value or b"") <= BATCH_BYTES])
            for task in tasks:
                if len(task.value or b"") > BATCH_BYTES:
                    self._send(level, [task])
        self._delete_sent(Outgoing(records.OWNER))

    def _send(self, level: int, tasks: list[Record]) -> None:
        again = [Outgoing(None, task.value, records.headers(deliveries=records.number(task, "deliveries"))) for task in tasks]
        for target in (DUE, level) if DUE in self._levels else (level,):
            try:
                self._producer.send(self._topics.waiting[target], again)
            except Refused as error:
                log.error("%d due tasks could not be sent, and will be tried again: %s", len(tasks), error)
            else:
                self._sent += [task.key or b"" for task in tasks]
                return
        for task in tasks:
            self._entries.postpone(task.key or b"", REFUSED_RETRY_S)

    def _delete_sent(self, *more: Outgoing) -> None:
        self._write([*map(Outgoing, self._sent), *more])
        self._sent = []

    def _write(self, some: list[Outgoing]) -> None:
        self._producer.send(self._topics.delayed, some)
