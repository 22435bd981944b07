"""The tasks that a worker has taken and not finished, and every way in which one leaves: done, given back, dead or parked.

Invariant: a task is accepted at its old place only after it is stored at the new one.

Parking: a partition gives out no record further than its window beyond the oldest unfinished one. So one long task would stop
the queue, and all workers together could hold no more tasks than the window. Before either happens, the oldest held tasks are
copied to the delayed topic and accepted. The worker's note in that topic is their lease: it is renewed while they are held, and
a copy is deleted at the end of its task. If the worker dies, the note expires and the copies come due.
"""

import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType

from tinykraft_celery.errors import TaskTooLarge
from tinykraft_celery.kafka.groups import progress_of
from tinykraft_celery.kafka.locks import Position
from tinykraft_celery.kafka.member import Member
from tinykraft_celery.kafka.producer import BATCH_BYTES, Outgoing, Producer
from tinykraft_celery.kafka.reader import LATEST, offset_of
from tinykraft_celery.loop import LOG_EVERY_S, NEVER, Loop, log
from tinykraft_celery.tasks import records
from tinykraft_celery.tasks.references import as_reference
from tinykraft_celery.topics import DUE, QueueTopics, Topic

# Tasks that end sooner are neither parked nor reported.
LONG_S = 1.0
PARKED_LEASE_S = 15.0
NOTE_TTL_S = 10.0
RENEW_EVERY_S = 4.0
WRITE_TIMEOUT_S = 3.0
# A large task gets more time than that.
WRITE_BYTES_PER_S = 4 << 20
# A window counts as full from this part on, since notes leave out the tasks that were taken in the last second.
FULL = 0.9


@dataclass(eq=False)
class Lane:
    """One level of priority of one queue."""

    queue: str
    level: int
    topics: QueueTopics
    member: Member

    @property
    def priority(self) -> int:
        """With which a task of this lane is sent again."""
        return 0 if self.level == DUE else self.level


@dataclass(eq=False, slots=True)
class Delivery:
    """A task in this worker."""

    lane: Lane
    position: Position
    value: bytes
    # Deliveries of earlier records of this task, and of all with this one.
    before: int
    count: int
    since: float = field(default_factory=time.monotonic)
    # Its key in the delayed topic, from the moment when a copy may be there.
    parked: bytes | None = None
    # Unused; it is kept for callers that pass it.
    renew_at: float = 0


@dataclass(eq=False)
class _Move:
    delivery: Delivery
    # None when only a parked copy is to be deleted.
    target: Topic | None
    record: Outgoing
    # Called when the record is stored.
    then: Callable[[], None] = lambda: None


def _one_batch(moves: list[_Move]) -> list[_Move]:
    """The first move, and as many of the same kind as fit in one record batch, which a broker stores whole or not at all."""
    first, batch, size = moves[0], list[_Move](), 0
    for move in moves:
        if move.target is first.target and move.delivery.lane is first.delivery.lane:
            size += move.record.size
            if batch and size > BATCH_BYTES:
                break
            batch.append(move)
    return batch


class Custody:
    """Its public methods need the mutex, and do not wait: a thread of its own does the writing.

    `held_by_all` says how many tasks of a queue all workers have noted as held.
    """

    def __init__(self, producer: Producer, mutex: threading.Condition, held_by_all: Callable[[str], int] = lambda _: 0) -> None:
        self._producer, self._cluster, self._mutex, self._held_by_all = producer, producer.cluster, mutex, held_by_all
        self.deliveries: dict[Delivery, None] = {}
        self.moves: list[_Move] = []
        self._look_at = self._note_at = self._warn_at = 0.0
        self._note_key = records.new_key(records.HELD)
        # By delayed topic: what was last noted there, and when.
        self._notes: dict[Topic, tuple[int, float]] = {}
        self.loop = Loop("tinykraft-celery (custody)", self._cluster, self._move, self._park, self._note)

    def take(self, delivery: Delivery) -> None:
        self.deliveries[delivery] = None
        self.loop.wake(LONG_S)

    def finish(self, delivery: Delivery) -> None:
        self._settle(delivery, AcknowledgeType.ACCEPT)
        if delivery.parked:
            self._plan(_Move(delivery, None, Outgoing(delivery.parked)))

    def requeue(self, delivery: Delivery) -> None:
        """This delivery counts."""
        if delivery.parked:
            self.write_again(delivery, delivery.count)
        else:
            self._settle(delivery, AcknowledgeType.RELEASE)

    def give_back(self, delivery: Delivery) -> None:
        """Through no fault of the task. Releasing keeps its place but costs a delivery, so that is done only once."""
        if delivery.count == 1 and not delivery.parked:
            self._settle(delivery, AcknowledgeType.RELEASE)
        else:
            self.write_again(delivery, delivery.count - 1)

    def write_again(self, delivery: Delivery, deliveries: int) -> None:
        """At the end of its queue, with this count."""
        record = Outgoing(None, delivery.value, records.headers(deliveries=deliveries))
        self._plan(_Move(delivery, delivery.lane.member.topic, record))

    def put_off(self, delivery: Delivery, seconds: float) -> None:
        """Give it back through the delayed topic, so that it does not come again at once."""
        due_ms = int((time.time() + seconds) * 1000)
        headers = records.headers(due=due_ms, level=delivery.lane.priority, deliveries=delivery.count - 1)
        self._plan(
            _Move(delivery, delivery.lane.topics.delayed, Outgoing(records.new_key(records.TASK), delivery.value, headers))
        )

    def bury(self, delivery: Delivery, reason: str, then: Callable[[], None] = lambda: None) -> None:
        task_id, task = records.identify(delivery.value)
        topic = delivery.lane.topics.dead
        log.error("Task %s[%s] goes to the dead-letter topic %s: %s", task, task_id, topic.name, reason)
        headers = records.headers(id=task_id, task=task, reason=reason, level=delivery.lane.priority)
        self._plan(_Move(delivery, topic, Outgoing(records.new_key(), delivery.value, headers), then))

    def _settle(self, delivery: Delivery, kind: AcknowledgeType) -> None:
        self.deliveries.pop(delivery, None)
        delivery.lane.member.settle(delivery.position, kind)

    def _plan(self, move: _Move) -> None:
        self.deliveries.pop(move.delivery, None)
        if move.delivery.parked:
            # A copy that is written after its deletion would come due.
            self._drop(earlier for earlier in self.moves if earlier.delivery is move.delivery)
        self.moves.append(move)
        self.loop.wake()

    # The thread's steps.

    def _write(self, topic: Topic, *some: Outgoing) -> None:
        self._producer.send(topic, some, WRITE_TIMEOUT_S + sum(record.size for record in some) / WRITE_BYTES_PER_S)

    def _move(self) -> float:
        with self._mutex:
            if not self.moves:
                return NEVER
            batch = _one_batch(self.moves)
            # To the end, so that a topic that cannot be written holds up no other.
            self._drop(batch)
            self.moves += batch
        try:
            self._write(batch[0].target or batch[0].delivery.lane.topics.delayed, *(move.record for move in batch))
        except TaskTooLarge as error:
            if not any(move.record.value for move in batch):
                raise
            with self._mutex:
                for move in batch:
                    self._make_smaller(move, error)
            return 0
        with self._mutex:
            self._drop(batch)
            for move in batch:
                self._moved(move)
            self._mutex.notify_all()
        return 0

    def _drop(self, moves: Iterable[_Move]) -> None:
        dropped = set(moves)
        self.moves = [move for move in self.moves if move not in dropped]

    def _make_smaller(self, move: _Move, error: TaskTooLarge) -> None:
        delivery, lane = move.delivery, move.delivery.lane
        if move.target is lane.member.topic:
            self._drop([move])
            self.bury(delivery, f"it cannot be written to its queue again: {error}")
        elif move.record.value:
            log.warning("Storing a reference in place of a task of queue %s: %s", lane.queue, error)
            move.record = as_reference(move.record, lane.level, delivery.position)

    def _moved(self, move: _Move) -> None:
        delivery = move.delivery
        if move.target is not None:
            delivery.lane.member.settle(delivery.position, AcknowledgeType.ACCEPT)
            # After any move but parking itself, the parked copy is not needed any more.
            if delivery.parked and move.record.key != delivery.parked:
                self.moves.append(_Move(delivery, None, Outgoing(delivery.parked)))
        move.then()

    def _held_long(self) -> list[Delivery]:
        with self._mutex:
            before = time.monotonic() - LONG_S
            return [delivery for delivery in self.deliveries if delivery.since <= before and not delivery.parked]

    def _park(self) -> float:
        if time.monotonic() < self._look_at:
            return self._look_at - time.monotonic()
        if not self.deliveries:
            return NEVER
        self._look_at = time.monotonic() + LONG_S
        held = self._held_long()
        for lane in {delivery.lane for delivery in held}:
            threats = self._threats(lane, [delivery for delivery in held if delivery.lane is lane])
            with self._mutex:
                for delivery in threats:
                    if delivery in self.deliveries:
                        delivery.parked = records.parked_key(self._note_key)
                        until_ms = int((time.time() + PARKED_LEASE_S) * 1000)
                        headers = records.headers(until=until_ms, level=lane.priority, deliveries=delivery.count)
                        self.moves.append(
                            _Move(delivery, lane.topics.delayed, Outgoing(delivery.parked, delivery.value, headers))
                        )
                        self.loop.wake()
        return LONG_S

    def _threats(self, lane: Lane, held: list[Delivery]) -> list[Delivery]:
        """Those in the older half of a window that is half finished, or is full while further tasks wait."""
        placement, window = self._cluster.place(lane.member.topic), lane.member.limits.window
        held = [delivery for delivery in held if delivery.position.topic_id == placement.id]
        ends = {one: offset_of(self._cluster, placement, LATEST, one) for one in {each.position.partition for each in held}}
        held = [delivery for delivery in held if ends[delivery.position.partition] - delivery.position.offset > window // 2]
        threats = []
        for partition, (start, end, unfinished) in enumerate(progress_of(self._cluster, placement) if held else []):
            finished = end - start - unfinished
            here = [one for one in held if one.position.partition == partition]
            older = [one for one in here if one.position.offset < start + window // 2]
            # The start that Apache Kafka reports can lie before records that are finished, though its window has moved on.
            next_older = [one for one in here if one.position.offset < start + finished + window // 2]
            if older and finished >= window // 2:
                threats += older
            elif next_older and end - start > window and finished + self._held_by_all(lane.queue) >= FULL * window:
                self._warn_of_full_window(lane)
                threats += next_older
        return threats

    def _warn_of_full_window(self, lane: Lane) -> None:
        if time.monotonic() >= self._warn_at:
            self._warn_at = time.monotonic() + LOG_EVERY_S
            log.warning(
                "The workers of queue %s have reached share.partition.max.record.locks=%d of group %s. Held tasks are parked so "
                "that more can be taken, which is slower. Lower worker_prefetch_multiplier, raise that setting or add partitions",
                *(lane.queue, lane.member.limits.window, lane.member.topic.name),
            )

    def _note(self) -> float:
        now = time.monotonic()
        if now < self._note_at:
            return self._note_at - now
        if not self.deliveries and not self._notes:
            return NEVER
        self._note_at = now + LONG_S
        held = Counter(delivery.lane.topics.delayed for delivery in self._held_long())
        with self._mutex:
            leased = {
                one.lane.topics.delayed for one in (*self.deliveries, *(move.delivery for move in self.moves)) if one.parked
            }
        for topic in {*held, *leased, *self._notes}:
            count, (noted, noted_at) = held[topic], self._notes.get(topic, (-1, 0))
            if not count and topic not in leased:
                self._write(topic, Outgoing(self._note_key))
                del self._notes[topic]
            elif count != noted or now >= noted_at + RENEW_EVERY_S:
                due_ms = int((time.time() + (PARKED_LEASE_S if topic in leased else NOTE_TTL_S)) * 1000)
                self._write(topic, Outgoing(self._note_key, b"", records.headers(due=due_ms, held=count)))
                self._notes[topic] = count, now
        return LONG_S
