"""The tasks that a worker has taken and not finished, and every way in which one leaves: done, given back, dead or parked.

Invariant: a task is accepted at its old place only after it is stored at the new one.

Parking: a partition gives out no record further than its window beyond the oldest unfinished one, so one long task would stop
the queue. When half of the window is finished records behind it, the task is copied to the delayed topic and accepted. The
copy's time is moved on while the task runs, and the copy is deleted at its end. If the worker dies, the copy comes due.
"""

import threading
import time
from dataclasses import dataclass, field

from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType

from tinykraft_celery import records
from tinykraft_celery.errors import TaskTooLarge
from tinykraft_celery.groups import progress_of
from tinykraft_celery.locks import Position
from tinykraft_celery.loop import NEVER, Loop, log
from tinykraft_celery.member import Member
from tinykraft_celery.producer import Outgoing, Producer
from tinykraft_celery.reader import LATEST, offset_of
from tinykraft_celery.topics import QueueTopics, Topic

# Tasks that end sooner are neither parked nor reported.
LONG_S = 1.0
PARKED_LEASE_S = 15.0
NOTE_LIFE_S = 10.0
RENEW_EVERY_S = 4.0
WRITE_TIMEOUT_S = 3.0


@dataclass(eq=False)
class Lane:
    """One level of priority of one queue."""

    queue: str
    level: int
    topics: QueueTopics
    member: Member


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
    renew_at: float = 0


@dataclass(eq=False)
class _Move:
    delivery: Delivery
    # None when only a parked copy is to be deleted.
    target: Topic | None
    record: Outgoing | None = None


class Custody:
    """Its public methods need the mutex, and do not wait: a thread of its own does the writing."""

    def __init__(self, producer: Producer, mutex: threading.Condition) -> None:
        self._producer, self._cluster, self._mutex = producer, producer.cluster, mutex
        self.deliveries: dict[Delivery, None] = {}
        self.moves: list[_Move] = []
        self._look_at = self._note_at = 0.0
        self._note_key = records.new_key(records.HELD)
        # By delayed topic: what was last noted there, and when.
        self._notes: dict[Topic, tuple[int, float]] = {}
        self.loop = Loop("tinykraft-celery (custody)", self._cluster, self._move, self._renew_parked, self._park, self._note)

    def take(self, delivery: Delivery) -> None:
        self.deliveries[delivery] = None
        self.loop.wake(LONG_S)

    def finish(self, delivery: Delivery) -> None:
        self._settle(delivery, AcknowledgeType.ACCEPT)
        if delivery.parked:
            self._plan(_Move(delivery, None))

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

    def bury(self, delivery: Delivery, reason: str) -> None:
        task_id, task = records.identify(delivery.value)
        topic = delivery.lane.topics.dead
        log.error("Task %s[%s] goes to the dead-letter topic %s: %s", task, task_id, topic.name, reason)
        headers = records.headers(id=task_id, task=task, reason=reason, level=delivery.lane.level)
        self._plan(_Move(delivery, topic, Outgoing(records.new_key(), delivery.value, headers)))

    def _settle(self, delivery: Delivery, kind: AcknowledgeType) -> None:
        self.deliveries.pop(delivery, None)
        delivery.lane.member.settle(delivery.position, kind)

    def _plan(self, move: _Move) -> None:
        self.deliveries.pop(move.delivery, None)
        self.moves.append(move)
        self.loop.wake()

    # The thread's steps.

    def _write(self, topic: Topic, *some: Outgoing) -> None:
        self._producer.send(topic, some, WRITE_TIMEOUT_S)

    def _move(self) -> float:
        with self._mutex:
            if not self.moves:
                return NEVER
            # To the end, so that a topic that cannot be written holds up no other.
            move = self.moves.pop(0)
            self.moves.append(move)
        delivery, kind = move.delivery, AcknowledgeType.ACCEPT
        if move.target is not None and move.record is not None:
            try:
                self._write(move.target, move.record)
            except TaskTooLarge as error:
                log.error("The task at offset %d of %s stays there: %s", delivery.position.offset, delivery.lane.queue, error)
                kind = AcknowledgeType.REJECT
            move.target = None
            with self._mutex:
                delivery.lane.member.settle(delivery.position, kind)
        if delivery.parked:
            self._write(delivery.lane.topics.delayed, Outgoing(delivery.parked))
        with self._mutex:
            self.moves.remove(move)
            self._mutex.notify_all()
        return 0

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
            threats = self._threats(lane.member, [delivery for delivery in held if delivery.lane is lane])
            with self._mutex:
                for delivery in threats:
                    if delivery in self.deliveries:
                        delivery.parked = records.new_key(records.PARKED)
                        self.loop.wake()
        return LONG_S

    def _threats(self, member: Member, held: list[Delivery]) -> list[Delivery]:
        placement, half = self._cluster.place(member.topic), member.limits.window // 2
        held = [delivery for delivery in held if delivery.position.topic_id == placement.id]
        ends = {one: offset_of(self._cluster, placement, LATEST, one) for one in {each.position.partition for each in held}}
        held = [delivery for delivery in held if ends[delivery.position.partition] - delivery.position.offset > half]
        progress = progress_of(self._cluster, placement) if held else []
        return [
            delivery
            for delivery in held
            for start, end, unfinished in [progress[delivery.position.partition]]
            if end - start - unfinished >= half and delivery.position.offset < start + half
        ]

    def _renew_parked(self) -> float:
        with self._mutex:
            parked = [delivery for delivery in self.deliveries if delivery.parked]
        for delivery in parked:
            if delivery.renew_at <= time.monotonic():
                due_ms = int((time.time() + PARKED_LEASE_S) * 1000)
                headers = records.headers(due=due_ms, level=delivery.lane.level, deliveries=delivery.count)
                self._write(delivery.lane.topics.delayed, Outgoing(delivery.parked, delivery.value, headers))
                delivery.renew_at = time.monotonic() + RENEW_EVERY_S
                with self._mutex:
                    delivery.lane.member.settle(delivery.position, AcknowledgeType.ACCEPT)
        return min((delivery.renew_at for delivery in parked), default=NEVER) - time.monotonic()

    def _note(self) -> float:
        now = time.monotonic()
        if now < self._note_at:
            return self._note_at - now
        if not self.deliveries and not self._notes:
            return NEVER
        self._note_at = now + LONG_S
        held = [delivery.lane.topics.delayed for delivery in self._held_long()]
        for topic in {*held, *self._notes}:
            count, (noted, noted_at) = held.count(topic), self._notes.get(topic, (0, 0))
            if not count:
                self._write(topic, Outgoing(self._note_key))
                del self._notes[topic]
            elif count != noted or now >= noted_at + RENEW_EVERY_S:
                headers = records.headers(due=int((time.time() + NOTE_LIFE_S) * 1000), held=count)
                self._write(topic, Outgoing(self._note_key, b"", headers))
                self._notes[topic] = count, now
        return LONG_S
