"""Moves tasks from a queue's delayed topic to the queue when they are due. Every worker reads the topic; one at a time sends.

The sender is elected through the topic itself. When tasks are due, a worker writes a claim with the offset up to which it has
read. It wins if no other claim or release lies between that offset and its claim. The winner sends a round of tasks, deletes
them, and releases its claim. If it dies in between, the others wait for LEASE_S, and those tasks are sent twice.

A queue has a topic for each priority level. Once it has had a backlog, due tasks go to the level DUE, which is consumed first.
The delayed topic also has backup copies of long-running ("offloaded") tasks, which come due when their worker's lease expires.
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

LEASE_S = 5.0  # How long a winning claim is valid.
CLAIM_AGE_MAX_S = 60  # Older claims are ignored. The age depends on the claimant's clock, so this is far above any clock skew.
ROUND_TASKS_MAX = 200
ROUND_BYTES_MAX = 4 << 20
WAIT_MAX_S = 8.0  # How long a fetch waits. An unresponsive leader is detected after this time plus the request timeout.
PAUSE_S = 0.1  # The pause between two reads, so that a busy topic does not keep every worker busy.
JITTER_S = 0.05  # Workers claim at different moments, so that most see another's claim and write none.
REFUSED_RETRY_S = 60.0  # A write that the cluster has rejected is retried after this time.
_TASKS = (records.TASK, records.OFFLOADED)  # The key prefixes of delayed tasks, and of backup copies of running tasks.


class Election:
    """Derives the current sender from the claims in the topic. Every reader comes to the same result. It does no I/O."""

    def __init__(self) -> None:
        self._last_offset = -1
        self.owner: bytes | None = None
        self.until = 0.0

    def take(self, record: Record, now: float, wall_time: float) -> None:
        """Apply a record with the key OWNER: a claim, or a tombstone that releases it."""
        if record.value is None:
            self.owner, self.until = None, 0
        elif records.number(record, "seen") > self._last_offset and record.timestamp / 1000 > wall_time - CLAIM_AGE_MAX_S:
            self.owner, self.until = record.value, now + LEASE_S
        self._last_offset = record.offset


class _Entries(Table[Entry]):
    """The delayed topic as a dictionary `rows` of each key's last entry, with a heap that orders the keys by due time."""

    def __init__(self, producer: Producer, topics: QueueTopics) -> None:
        super().__init__(producer.cluster, topics.delayed, Entry.of)
        self.election = Election()
        self._heap: list[tuple[float, int, bytes]] = []  # Due time, offset and key.
        # Each worker's lease record counts its tasks. Other threads read this dictionary, so it is replaced, never changed.
        self.leases: dict[bytes, Entry] = {}

    def read(self, wait_s: float = 0) -> list[Record]:
        new_records = super().read(wait_s)
        for record in new_records:
            key = record.key or b""
            if key == records.OWNER:
                self.election.take(record, time.monotonic(), time.time())
            elif (entry := self.rows.get(key)) and entry.offset == record.offset and entry.due:
                heapq.heappush(self._heap, (entry.due, entry.offset, key))
            if key.startswith(records.HELD):
                self.leases = {lease_key: self.rows[lease_key] for lease_key in (*self.leases, key) if lease_key in self.rows}
        if len(self._heap) > 2 * len(self.rows) + ROUND_TASKS_MAX:  # Most heap items are outdated, so drop those.
            self._heap = sorted(filter(self._is_current, self._heap))
        return new_records

    def begin_again(self) -> None:
        super().begin_again()
        self.election, self._heap = Election(), []

    def _is_current(self, item: tuple[float, int, bytes]) -> bool:
        _, offset, key = item
        entry = self.rows.get(key)
        return entry is not None and entry.offset == offset

    def seconds_to_next(self) -> float:
        while self._heap:
            due, offset, key = self._heap[0]
            if not self._is_current(self._heap[0]):
                heapq.heappop(self._heap)
            elif due <= time.time() and (lease_end := records.due_time(self.rows, key)) > due:
                heapq.heapreplace(self._heap, (lease_end, offset, key))  # a backup copy whose worker has renewed its lease
            else:
                return due - time.time()
        return WAIT_MAX_S

    def postpone(self, key: bytes, seconds: float) -> None:
        """Delay an entry in this worker's memory, without writing to the topic."""
        self.rows[key] = self.rows[key]._replace(due=time.time() + seconds)

    def due(self) -> dict[int, bytes]:
        """Return the keys of up to one round of due entries, by offset."""
        items: list[tuple[float, int, bytes]] = []
        while len(items) < ROUND_TASKS_MAX and self.seconds_to_next() <= 0:
            items.append(heapq.heappop(self._heap))
        for item in items:  # The entries stay in the heap until they are deleted from the topic.
            heapq.heappush(self._heap, item)
        return {offset: key for _, offset, key in items}


class Scheduler:
    """Sends the due tasks of one queue in a background thread, where it calls `on_level` for each priority level in use."""

    def __init__(
        self,
        producer: Producer,
        topics: QueueTopics,
        on_level: Callable[[int], None],
        has_backlog: Callable[[], bool] = lambda: False,
    ) -> None:
        self._producer, self._topics, self._on_level, self._has_backlog = producer, topics, on_level, has_backlog
        self._open_due_level_at = 0.0  # The earliest time to retry, after the cluster has refused the topic of DUE.
        self._entries = _Entries(producer, topics)
        self._levels = {0}
        self._sent: list[bytes] = []  # The keys of the tasks that were sent to the queue, but not deleted from the delayed topic.
        self.loop = Loop(topics.delayed.name, producer.cluster, self._step, self._join_new_levels, finish=self._entries.close)

    def stop(self) -> None:
        self.loop.stop()
        self._entries.interrupt()

    def held_by_all(self) -> int:
        """Return how many tasks all workers hold, not counting offloaded ones. Any thread may call this."""
        return sum(lease.held for lease in self._entries.leases.values() if lease.due > time.time())

    def _join_new_levels(self) -> float:
        for level in self._new_levels():
            self._on_level(level)
            self._levels.add(level)
        return WAIT_MAX_S

    def _new_levels(self) -> list[int]:
        """Return newly announced levels in ascending order, so that a worker without access to DUE still joins the others."""
        unknown = sorted(self._topics.waiting.keys() - self._levels)
        return [level for level in unknown if records.level_key(level) in self._entries.rows]

    def _step(self) -> float:
        """Read the delayed topic, and try to claim and send the due tasks. Return the seconds until `loop` calls this again."""
        if self._sent:
            self._delete_sent()
        entries = self._entries
        wait_max_s = PAUSE_S if self._new_levels() else WAIT_MAX_S  # A long fetch would delay joining a new level.
        wait_s = min(wait_max_s, max(self._seconds_to_wait(), 0) + random.uniform(0, JITTER_S))
        new_records = entries.read(wait_s if entries.at_end else 0)
        if not entries.at_end:
            return 0
        if self._seconds_to_wait() > 0:
            return PAUSE_S if new_records else 0
        self._open_due_level()
        with within(LEASE_S):  # a deadline for all requests in the block, which `time_left` counts down
            if self._claim():
                self._send_round()
        return 0

    def _uses_due_level(self) -> bool:
        """A log that went back may have lost the announcement, without which other workers do not read that topic."""
        return DUE in self._levels and records.level_key(DUE) in self._entries.rows

    def _open_due_level(self) -> None:
        """Start using the topic for due tasks, but only once there is a backlog: it costs every worker two threads."""
        if self._uses_due_level() or DUE not in self._topics.waiting or time.monotonic() < self._open_due_level_at:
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
        """Send the due tasks to their queue's topics, delete them from the delayed topic, and release the claim."""
        due_keys = self._entries.due()
        by_level: dict[int, list[Record]] = {}
        size, is_complete = 0, True  # `is_complete` stays True unless a limit ends the round early.
        for record in self._entries.look_up(list(due_keys)):
            key = due_keys.pop(record.offset)
            # `task_in` returns the record's value, or fetches a task that was too large and is only referred to.
            value = task_in(record, self._producer.cluster, self._topics) if key.startswith(_TASKS) else None
            if value is not None:
                level = self._topics.level_of(records.number(record, "level"))
                by_level.setdefault(level, []).append(record._replace(value=value))
            else:
                if key.startswith(_TASKS):
                    log.error("A task that topic %s refers to was purged or has expired", self._topics.delayed.name)
                self._sent.append(key)  # an expired lease or a lost task, which is only deleted
            size += len(value or b"")
            if size > ROUND_BYTES_MAX or time_left() < LEASE_S * 0.8:  # keep most of the claim's time for sending
                is_complete = False
                break
        if is_complete and due_keys:
            self._entries.rewind()  # Some due entries are missing from the log, so read the whole topic again.
        for level, tasks in sorted(by_level.items(), reverse=True):
            tasks.sort(key=lambda task: records.number(task, "due"))
            # A large task goes alone, so that it holds up no other if the topic refuses it.
            self._send(level, [task for task in tasks if len(task.value or b"") <= BATCH_BYTES])
            for task in tasks:
                if len(task.value or b"") > BATCH_BYTES:
                    self._send(level, [task])
        self._delete_sent(Outgoing(records.OWNER))  # This tombstone releases the claim.

    def _send(self, level: int, tasks: list[Record]) -> None:
        """Send tasks to the topic of DUE if that is in use and accepts them, else to their own level's, else postpone them."""
        outgoing = [Outgoing(None, task.value, records.headers(deliveries=records.number(task, "deliveries"))) for task in tasks]
        for target in (DUE, level) if self._uses_due_level() else (level,):
            try:
                self._producer.send(self._topics.waiting[target], outgoing)
            except Refused as error:
                log.error("%d due tasks could not be sent, and will be tried again: %s", len(tasks), error)
            else:
                self._sent += [task.key or b"" for task in tasks]
                return
        for task in tasks:
            self._entries.postpone(task.key or b"", REFUSED_RETRY_S)

    def _delete_sent(self, *more: Outgoing) -> None:
        self._write([*map(Outgoing, self._sent), *more])  # A key without a value is a tombstone.
        self._sent = []

    def _write(self, outgoing: list[Outgoing]) -> None:
        self._producer.send(self._topics.delayed, outgoing)
