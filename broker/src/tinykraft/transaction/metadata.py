"""Defines the coordinator's immutable state of one transactional id, and its transitions.

The module `decisions` chooses the transition for a request. Source: Kafka's ``TransactionMetadata`` and ``TransactionState``.
"""

from collections.abc import Iterable
from enum import IntEnum
from typing import NamedTuple

from tinykraft_wire.record.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID

TopicPartition = tuple[str, int]
NO_PARTITIONS: frozenset[TopicPartition] = frozenset()
NO_TIMESTAMP = -1
# No producer gets the highest epoch, so that there is always one left to fence it with.
EPOCH_MAX = 32767
LAST_CLIENT_EPOCH = EPOCH_MAX - 1
# The two protocols: in version 2 every transaction ends with a new epoch (KIP-890).
VERSION_0, VERSION_2 = 0, 2
# A transaction with this time-out is decided outside the cluster, and never times out (KIP-939).
TWO_PHASE_TIMEOUT_MS = 2**31 - 1


class State(IntEnum):
    """A transaction's state, numbered as in `__transaction_state`. The last two are Kafka's in-memory states, and unused."""

    EMPTY = 0
    ONGOING = 1
    PREPARE_COMMIT = 2
    PREPARE_ABORT = 3
    COMPLETE_COMMIT = 4
    COMPLETE_ABORT = 5
    DEAD = 6
    PREPARE_EPOCH_FENCE = 7


# As DescribeTransactions and ListTransactions spell them.
STATE_NAMES = {state: state.name.title().replace("_", "") for state in State}
PREPARED = (State.PREPARE_COMMIT, State.PREPARE_ABORT)
COMPLETE = (State.COMPLETE_COMMIT, State.COMPLETE_ABORT)


class Producer(NamedTuple):
    producer_id: int
    epoch: int


NO_PRODUCER = Producer(NO_PRODUCER_ID, NO_PRODUCER_EPOCH)


class TransactionMetadata(NamedTuple):
    """The state of one transactional id. Times are wall times. A new id has `NO_PRODUCER_EPOCH`, which is never written."""

    producer_id: int
    producer_epoch: int = NO_PRODUCER_EPOCH
    timeout_ms: int = 0
    state: State = State.EMPTY
    partitions: frozenset[TopicPartition] = NO_PARTITIONS
    started_ms: int = NO_TIMESTAMP
    updated_ms: int = NO_TIMESTAMP
    client_version: int = VERSION_0  # The transaction protocol that the producer uses.
    previous_producer_id: int = NO_PRODUCER_ID  # The producer id before the last transition.
    next_producer_id: int = NO_PRODUCER_ID  # Replaces a producer id whose epochs are exhausted, when the transaction completes.
    # The epoch before the last bump, by which a retried request is recognised (KIP-360).
    last_epoch: int = NO_PRODUCER_EPOCH

    @property
    def is_exhausted(self) -> bool:
        return self.producer_epoch >= LAST_CLIENT_EPOCH

    @property
    def bumped_epoch(self) -> int:
        return min(self.producer_epoch + 1, EPOCH_MAX)

    def has_timed_out(self, now_ms: int) -> bool:
        limited = self.state is State.ONGOING and self.timeout_ms != TWO_PHASE_TIMEOUT_MS
        return limited and self.started_ms + self.timeout_ms < now_ms

    def is_idle_since(self, then_ms: int) -> bool:
        return (self.state is State.EMPTY or self.state in COMPLETE) and self.updated_ms <= then_ms

    def initialised(self, producer_id: int, epoch: int, last_epoch: int, timeout_ms: int, now_ms: int) -> "TransactionMetadata":
        # A retry keeps the replaced producer id, by which the next retry is recognised.
        is_retry = (producer_id, epoch) == (self.producer_id, self.producer_epoch)
        return TransactionMetadata(
            producer_id,
            epoch,
            timeout_ms,
            updated_ms=now_ms,
            client_version=self.client_version,
            previous_producer_id=self.previous_producer_id if is_retry else self.producer_id,
            last_epoch=last_epoch,
        )

    def with_partitions(self, added: frozenset[TopicPartition], client_version: int, now_ms: int) -> "TransactionMetadata":
        """Add partitions. The first ones begin the transaction."""
        return self._replace(
            state=State.ONGOING,
            partitions=self.partitions | added,
            started_ms=self.started_ms if self.state is State.ONGOING else now_ms,
            updated_ms=now_ms,
            client_version=client_version,
            previous_producer_id=self.producer_id,
        )

    def prepared(self, client_version: int, next_producer_id: int, now_ms: int, *, commit: bool) -> "TransactionMetadata":
        """Return the state once commit or abort is decided. Version 2 bumps the epoch, which fences late requests."""
        bumps = client_version >= VERSION_2
        return self._replace(
            state=State.PREPARE_COMMIT if commit else State.PREPARE_ABORT,
            producer_epoch=self.bumped_epoch if bumps else self.producer_epoch,
            last_epoch=self.producer_epoch if bumps else self.last_epoch,
            started_ms=self.started_ms if self.state is State.ONGOING else now_ms,
            updated_ms=now_ms,
            client_version=client_version,
            previous_producer_id=self.producer_id,
            next_producer_id=next_producer_id,
        )

    @property
    def next_producer(self) -> Producer:
        """The producer id and epoch of the transaction after a prepared one."""
        if self.client_version >= VERSION_2 and self.next_producer_id != NO_PRODUCER_ID:
            return Producer(self.next_producer_id, 0)
        return Producer(self.producer_id, self.producer_epoch)

    def completed(self, now_ms: int) -> "TransactionMetadata":
        """Complete the transaction, once every partition has its marker."""
        producer_id, epoch = self.next_producer
        return self._replace(
            state=State.COMPLETE_COMMIT if self.state is State.PREPARE_COMMIT else State.COMPLETE_ABORT,
            producer_id=producer_id,
            producer_epoch=epoch,
            partitions=NO_PARTITIONS,
            updated_ms=now_ms,
            previous_producer_id=self.producer_id,
            next_producer_id=NO_PRODUCER_ID,
        )


def by_topic(partitions: Iterable[TopicPartition]) -> dict[str, list[int]]:
    """Group partitions by topic, sorted, as messages and records list them."""
    topics: dict[str, list[int]] = {}
    for topic, index in sorted(partitions):
        topics.setdefault(topic, []).append(index)
    return topics
