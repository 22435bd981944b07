"""Tracks the tasks that a worker has fetched and not finished, and acknowledges, requeues or dead-letters them.

Invariant: a task that moves to another topic is acknowledged in its queue only after the copy is stored.

A queue is read by a share group (KIP-932), which acknowledges single records: ACCEPT finishes one, and RELEASE redelivers it.
Offloading: a share group delivers only records within a window after the oldest unacknowledged one (Kafka's
`share.partition.max.record.locks`). So one long task would block the queue, and all workers together could hold no more tasks
than the window. Before either happens, the worker offloads its oldest tasks: it copies them to the queue's delayed topic,
acknowledges the originals, and keeps running them. (Record keys and log messages call this "parked".) It deletes a copy when its
task ends. Meanwhile it renews a lease record in that topic; if it dies, the lease expires and the copies are delivered again.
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

LONG_S = 1.0  # Tasks that end sooner are neither offloaded nor counted in the lease record.
OFFLOAD_LEASE_TTL_S = 15.0  # The lifetime of a lease record that protects offloaded copies.
LEASE_TTL_S = 10.0  # The lifetime of a lease record that only tells other workers how many tasks this one holds.
RENEW_EVERY_S = 4.0
WRITE_TIMEOUT_S = 3.0
WRITE_BYTES_PER_S = 4 << 20  # The timeout of a write grows with its size at this rate.
FULL = 0.9  # A window counts as full from this fraction on, since the counts in the leases omit the tasks of the last second.


@dataclass(eq=False)
class Subscription:
    """A worker's share group membership for one priority level of one queue. Each level has its own topic."""

    queue: str
    level: int
    topics: QueueTopics
    member: Member

    @property
    def priority(self) -> int:
        """The priority with which a task from this topic is sent again."""
        return 0 if self.level == DUE else self.level  # DUE is the extra level for delayed tasks that have come due.


@dataclass(eq=False, slots=True)
class Delivery:
    subscription: Subscription
    position: Position
    value: bytes
    before: int  # How often the task was delivered before this record was written.
    count: int  # How often the task was delivered in all, including this delivery.
    since: float = field(default_factory=time.monotonic)
    offload_key: bytes | None = None  # The key of its offloaded copy in the delayed topic. It is set before the copy is written.


@dataclass(eq=False)
class _Move:
    """A pending write of a task to the topic `target`, after which the original record is acknowledged."""

    delivery: Delivery
    target: Topic | None  # None if the write only deletes an offloaded copy.
    record: Outgoing
    then: Callable[[], None] = lambda: None  # Called when the record is stored.


def _next_batch(moves: list[_Move]) -> list[_Move]:
    """Return the first move and others with the same source and target, up to one record batch, which is stored atomically."""
    first_move, batch, size = moves[0], list[_Move](), 0
    for move in moves:
        if move.target is first_move.target and move.delivery.subscription is first_move.delivery.subscription:
            size += move.record.size
            if batch and size > BATCH_BYTES:
                break
            batch.append(move)
    return batch


class InFlightTasks:
    """The unfinished tasks of one channel. Call its methods with the mutex held; a background thread does all I/O.

    `held_by_all` returns how many tasks of a queue all workers hold, according to their lease records.
    """

    def __init__(self, producer: Producer, mutex: threading.Condition, held_by_all: Callable[[str], int] = lambda _: 0) -> None:
        self._producer, self._cluster, self._mutex, self._held_by_all = producer, producer.cluster, mutex, held_by_all
        self.deliveries: dict[Delivery, None] = {}  # An ordered set.
        self.moves: list[_Move] = []
        self._offload_at = self._renew_at = self._warn_at = 0.0
        self._lease_key = records.new_key(records.HELD)
        # Maps a delayed topic to the count in this worker's lease record there, and the time when that was written.
        self._leases: dict[Topic, tuple[int, float]] = {}
        self.loop = Loop("tinykraft-celery (custody)", self._cluster, self._write_next_batch, self._offload, self._renew_leases)

    def take(self, delivery: Delivery) -> None:
        self.deliveries[delivery] = None
        self.loop.wake(LONG_S)

    def finish(self, delivery: Delivery) -> None:
        self._settle(delivery, AcknowledgeType.ACCEPT)
        if delivery.offload_key:
            self._enqueue(_Move(delivery, None, Outgoing(delivery.offload_key)))  # a tombstone for the offloaded copy

    def requeue(self, delivery: Delivery) -> None:
        """Requeue the task. This attempt counts towards the delivery limit."""
        if delivery.offload_key:  # The original is acknowledged already, so it cannot be released.
            self.write_again(delivery, delivery.count)
        else:
            self._settle(delivery, AcknowledgeType.RELEASE)

    def give_back(self, delivery: Delivery) -> None:
        """Requeue a task without counting this delivery, except the first: its RELEASE counts, but keeps the task's position."""
        if delivery.count == 1 and not delivery.offload_key:
            self._settle(delivery, AcknowledgeType.RELEASE)
        else:
            self.write_again(delivery, delivery.count - 1)

    def write_again(self, delivery: Delivery, deliveries: int) -> None:
        """Append the task to its queue as a new record with this delivery count."""
        record = Outgoing(None, delivery.value, records.headers(deliveries=deliveries))
        self._enqueue(_Move(delivery, delivery.subscription.member.topic, record))

    def put_off(self, delivery: Delivery, seconds: float) -> None:
        """Requeue the task through the delayed topic, so that it is delivered again only after `seconds`."""
        due_ms = int((time.time() + seconds) * 1000)
        headers = records.headers(due=due_ms, level=delivery.subscription.priority, deliveries=delivery.count - 1)
        record = Outgoing(records.new_key(records.TASK), delivery.value, headers)
        self._enqueue(_Move(delivery, delivery.subscription.topics.delayed, record))

    def dead_letter(self, delivery: Delivery, reason: str, then: Callable[[], None] = lambda: None) -> None:
        task_id, task = records.identify(delivery.value)
        topic = delivery.subscription.topics.dead
        log.error("Task %s[%s] goes to the dead-letter topic %s: %s", task, task_id, topic.name, reason)
        headers = records.headers(id=task_id, task=task, reason=reason, level=delivery.subscription.priority)
        self._enqueue(_Move(delivery, topic, Outgoing(records.new_key(), delivery.value, headers), then))

    def _settle(self, delivery: Delivery, kind: AcknowledgeType) -> None:
        self.deliveries.pop(delivery, None)
        delivery.subscription.member.settle(delivery.position, kind)

    def _enqueue(self, move: _Move) -> None:
        self.deliveries.pop(move.delivery, None)
        if move.delivery.offload_key:
            # Cancel a pending copy: if it were written after its tombstone, the task would run again.
            self._drop(earlier for earlier in self.moves if earlier.delivery is move.delivery)
        self.moves.append(move)
        self.loop.wake()

    # The methods below run in the background thread.

    def _write(self, topic: Topic, *outgoing: Outgoing) -> None:
        self._producer.send(topic, outgoing, WRITE_TIMEOUT_S + sum(record.size for record in outgoing) / WRITE_BYTES_PER_S)

    def _write_next_batch(self) -> float:
        with self._mutex:
            if not self.moves:
                return NEVER
            batch = _next_batch(self.moves)
            # Move the batch to the end, so that a topic that rejects writes does not block the others.
            self._drop(batch)
            self.moves += batch
        try:
            self._write(batch[0].target or batch[0].delivery.subscription.topics.delayed, *(move.record for move in batch))
        except TaskTooLarge as error:
            if not any(move.record.value for move in batch):  # Tombstones and references cannot be made smaller.
                raise
            with self._mutex:
                for move in batch:
                    self._handle_too_large(move, error)
            return 0
        with self._mutex:
            self._drop(batch)
            for move in batch:
                self._on_stored(move)
            self._mutex.notify_all()
        return 0

    def _drop(self, moves: Iterable[_Move]) -> None:
        dropped = set(moves)
        self.moves = [move for move in self.moves if move not in dropped]

    def _handle_too_large(self, move: _Move, error: TaskTooLarge) -> None:
        """Dead-letter a task that its own queue rejects. In other topics, store a reference to the original record instead."""
        delivery, subscription = move.delivery, move.delivery.subscription
        if move.target is subscription.member.topic:
            self._drop([move])
            self.dead_letter(delivery, f"it cannot be written to its queue again: {error}")
        elif move.record.value:
            log.warning("Storing a reference in place of a task of queue %s: %s", subscription.queue, error)
            move.record = as_reference(move.record, subscription.level, delivery.position)

    def _on_stored(self, move: _Move) -> None:
        delivery = move.delivery
        if move.target is not None:
            delivery.subscription.member.settle(delivery.position, AcknowledgeType.ACCEPT)
            # Unless this move wrote the offloaded copy, that copy is now obsolete.
            if delivery.offload_key and move.record.key != delivery.offload_key:
                self.moves.append(_Move(delivery, None, Outgoing(delivery.offload_key)))
        move.then()

    def _long_running(self) -> list[Delivery]:
        with self._mutex:
            cutoff = time.monotonic() - LONG_S
            return [delivery for delivery in self.deliveries if delivery.since <= cutoff and not delivery.offload_key]

    def _offload(self) -> float:
        """Queue copies of the tasks that block a window. Like each step of `loop`, return the seconds until its next call."""
        if time.monotonic() < self._offload_at:
            return self._offload_at - time.monotonic()
        if not self.deliveries:
            return NEVER
        self._offload_at = time.monotonic() + LONG_S
        long_tasks = self._long_running()
        for subscription in {delivery.subscription for delivery in long_tasks}:
            blockers = self._blocking_tasks(
                subscription, [delivery for delivery in long_tasks if delivery.subscription is subscription]
            )
            with self._mutex:
                for delivery in blockers:
                    if delivery in self.deliveries:  # It may have ended while the brokers were queried.
                        delivery.offload_key = records.offload_key(self._lease_key)
                        until_ms = int((time.time() + OFFLOAD_LEASE_TTL_S) * 1000)
                        headers = records.headers(until=until_ms, level=subscription.priority, deliveries=delivery.count)
                        copy = Outgoing(delivery.offload_key, delivery.value, headers)
                        self.moves.append(_Move(delivery, subscription.topics.delayed, copy))
                        self.loop.wake()
        return LONG_S

    def _blocking_tasks(self, subscription: Subscription, held: list[Delivery]) -> list[Delivery]:
        """Return the tasks of `held` to offload: those in the older half of a partition's window, if the window is stuck.

        It is stuck if half of it is acknowledged, or if it is full while more tasks wait. `start` is the offset where it begins.
        """
        placement, window = self._cluster.place(subscription.member.topic), subscription.member.limits.window
        held = [delivery for delivery in held if delivery.position.topic_id == placement.id]  # topics can be recreated
        partitions = {delivery.position.partition for delivery in held}
        ends = {partition: offset_of(self._cluster, placement, LATEST, partition) for partition in partitions}
        # A task within half a window of the log's end blocks nothing. If all are, the group's progress need not be queried.
        held = [delivery for delivery in held if ends[delivery.position.partition] - delivery.position.offset > window // 2]
        blockers = []
        for partition, (start, end, unfinished) in enumerate(progress_of(self._cluster, placement) if held else []):
            finished = end - start - unfinished
            in_partition = [delivery for delivery in held if delivery.position.partition == partition]
            old_tasks = [delivery for delivery in in_partition if delivery.position.offset < start + window // 2]
            # Apache Kafka may report an outdated `start`, so a full window is assumed to begin after the finished tasks.
            front_tasks = [delivery for delivery in in_partition if delivery.position.offset < start + finished + window // 2]
            if old_tasks and finished >= window // 2:
                blockers += old_tasks
            elif front_tasks and end - start > window and finished + self._held_by_all(subscription.queue) >= FULL * window:
                self._warn_of_full_window(subscription)
                blockers += front_tasks
        return blockers

    def _warn_of_full_window(self, subscription: Subscription) -> None:
        if time.monotonic() >= self._warn_at:
            self._warn_at = time.monotonic() + LOG_EVERY_S
            log.warning(
                "The workers of queue %s have reached share.partition.max.record.locks=%d of group %s. Held tasks are parked so "
                "that more can be taken, which is slower. Lower worker_prefetch_multiplier, raise that setting or add partitions",
                *(subscription.queue, subscription.member.limits.window, subscription.member.topic.name),
            )

    def _renew_leases(self) -> float:
        """Write a lease record with the number of held tasks to each delayed topic, or delete it when there are none."""
        now = time.monotonic()
        if now < self._renew_at:
            return self._renew_at - now
        if not self.deliveries and not self._leases:
            return NEVER
        self._renew_at = now + LONG_S
        task_counts = Counter(delivery.subscription.topics.delayed for delivery in self._long_running())
        with self._mutex:
            offload_topics = {
                delivery.subscription.topics.delayed
                for delivery in (*self.deliveries, *(move.delivery for move in self.moves))
                if delivery.offload_key
            }
        for topic in {*task_counts, *offload_topics, *self._leases}:
            count = task_counts[topic]
            written_count, written_at = self._leases.get(topic, (-1, 0))  # -1 differs from any count, and forces a first write
            if not count and topic not in offload_topics:
                self._write(topic, Outgoing(self._lease_key))  # a tombstone
                del self._leases[topic]
            elif count != written_count or now >= written_at + RENEW_EVERY_S:
                due_ms = int((time.time() + (OFFLOAD_LEASE_TTL_S if topic in offload_topics else LEASE_TTL_S)) * 1000)
                self._write(topic, Outgoing(self._lease_key, b"", records.headers(due=due_ms, held=count)))
                self._leases[topic] = count, now
        return LONG_S
