"""Decides what a request does to one transactional id, as pure functions from its metadata to a response and new metadata.

They reject a request with KafkaError, and check in Kafka's order, since the error code tells a client whether to retry, abort or
stop. The module `shard` stores the new metadata, and sends the commit or abort markers while the state is PREPARED. "Version" is
the transaction protocol: 0 is the classic one, and 2 bumps the epoch with each transaction (KIP-890). A producer id is
"exhausted" when its 16-bit epoch has run out, and is then replaced. Source: Kafka's ``TransactionCoordinator``.
"""

from collections.abc import Callable
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID

from tinykraft.core import Result
from tinykraft.transaction.metadata import (
    COMPLETE,
    LAST_CLIENT_EPOCH,
    NO_PARTITIONS,
    NO_PRODUCER,
    PREPARED,
    VERSION_0,
    VERSION_2,
    Producer,
    State,
    TopicPartition,
    TransactionMetadata,
)


class ResponseData(NamedTuple):
    """The content of a response, independent of its API."""

    error: ErrorCode = ErrorCode.NONE
    # The producer id and epoch to continue with, for the requests that return one.
    producer: Producer = NO_PRODUCER
    # The partitions of a verification that are not part of the transaction.
    missing: frozenset[TopicPartition] = NO_PARTITIONS


Decision = Result[TransactionMetadata, ResponseData]


class NeedsProducerId(Exception):
    """The decision must be repeated with a `spare_producer_id`, which may have to come from the controller."""


class StillEnding(Exception):
    """The decision must be repeated when the previous transaction is complete, or fail with CONCURRENT_TRANSACTIONS."""


class Situation(NamedTuple):
    """All that a decision depends on, beside its request."""

    current: TransactionMetadata | None  # None for an id that is not known.
    now_ms: int
    level: int  # The cluster's `transaction.version`.
    spare_producer_id: int = NO_PRODUCER_ID

    def new_producer_id(self) -> int:
        if self.spare_producer_id == NO_PRODUCER_ID:
            raise NeedsProducerId
        return self.spare_producer_id

    def known(self) -> TransactionMetadata:
        if self.current is None:
            raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
        return self.current

    def settled(self) -> TransactionMetadata:
        """Like `known`, but raise StillEnding until the markers are written, since the producer may already have its next id."""
        current = self.known()
        if current.state in PREPARED:
            raise StillEnding
        return current


Decide = Callable[[Situation], Decision]
OnResponse = Callable[[ResponseData], None]


def init_producer_id(situation: Situation, timeout_ms: int, expected: Producer) -> Decision:
    """Decide InitProducerId. `expected` is the caller's id and epoch, or NO_PRODUCER for a new one, which fences the old."""
    if situation.current is None:
        current = TransactionMetadata(situation.new_producer_id())
    else:
        current = situation.settled()
        was_replaced = expected.producer_id == current.previous_producer_id and expected.epoch >= LAST_CLIENT_EPOCH
        if expected != NO_PRODUCER and expected.producer_id != current.producer_id and not was_replaced:
            raise KafkaError(ErrorCode.PRODUCER_FENCED)
    if current.state is State.ONGOING:
        # Abort the open transaction first. The producer retries, and gets its epoch once the abort markers are written.
        return Result(ResponseData(ErrorCode.CONCURRENT_TRANSACTIONS), [_fenced(situation, current)])
    producer_id, epoch, last_epoch = current.producer_id, current.producer_epoch, current.last_epoch
    if expected == NO_PRODUCER or epoch in (NO_PRODUCER_EPOCH, expected.epoch):
        last_epoch = NO_PRODUCER_EPOCH if expected == NO_PRODUCER else epoch
        producer_id, epoch = (situation.new_producer_id(), 0) if current.is_exhausted else (producer_id, epoch + 1)
    elif expected.epoch != last_epoch:  # If they are equal, this is a retry, which gets the same response again.
        raise KafkaError(ErrorCode.PRODUCER_FENCED)
    initialised = current.initialised(producer_id, epoch, last_epoch, timeout_ms, situation.now_ms)
    return Result(ResponseData(producer=Producer(producer_id, epoch)), [initialised])


def add_partitions(situation: Situation, producer: Producer, partitions: frozenset[TopicPartition], version: int) -> Decision:
    current = situation.settled()
    _check_producer(current, producer)
    if current.state is State.ONGOING and partitions <= current.partitions:
        return Result(ResponseData())
    return Result(ResponseData(), [current.with_partitions(partitions, version, situation.now_ms)])


def verify_partitions(situation: Situation, producer: Producer, partitions: frozenset[TopicPartition]) -> Decision:
    """Tell a leader which partitions are not in the transaction. A batch there would get no marker and stay open (KIP-890)."""
    current = situation.known()
    _check_producer(current, producer)
    if current.state in PREPARED:
        raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS)
    return Result(ResponseData(missing=partitions - current.partitions))


def end_in_version_0(situation: Situation, producer: Producer, *, commit: bool) -> Decision:
    """Decide EndTxn in version 0. The epoch stays the same, so a retry is recognised only by asking for the same outcome."""
    current = situation.known()
    _check_producer(current, producer)
    if current.state is State.ONGOING:
        return Result(ResponseData(), [current.prepared(VERSION_0, NO_PRODUCER_ID, situation.now_ms, commit=commit)])
    if current.state in PREPARED:
        # Not `StillEnding`: a retry that waited could run after the next transaction has begun, and would end that transaction.
        raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS)
    _check_outcome(current, commit=commit)
    return Result(ResponseData())


def end_in_version_2(situation: Situation, producer: Producer, *, commit: bool) -> Decision:
    """Decide EndTxn where each transaction has its own epoch. A producer may always abort, even if none has begun."""
    current = situation.settled()
    if is_retry(current, producer):
        # A commit cannot be the retry of an abort, so the coordinator has aborted, as after a timeout. Clients recover from
        # being fenced, while INVALID_TXN_STATE is fatal (KAFKA-20785).
        if current.state not in COMPLETE or (commit and current.state is State.COMPLETE_ABORT):
            raise KafkaError(ErrorCode.PRODUCER_FENCED)
        _check_outcome(current, commit=commit)
        return Result(ResponseData(producer=Producer(current.producer_id, current.producer_epoch)))
    _check_producer(current, producer)
    if commit and current.state is not State.ONGOING:
        raise KafkaError(ErrorCode.INVALID_TXN_STATE)
    prepared = _prepared_in_version_2(situation, current, commit=commit)
    return Result(ResponseData(producer=prepared.next_producer), [prepared])


def is_retry(current: TransactionMetadata, producer: Producer) -> bool:
    """Return whether an EndTxn of version 2 is for the previous transaction. A delayed one must not end the next."""
    if producer.producer_id == current.producer_id:
        return producer.epoch + 1 == current.producer_epoch
    return producer == (current.previous_producer_id, LAST_CLIENT_EPOCH) and current.producer_epoch == 0


def abort_if_timed_out(situation: Situation) -> Decision:
    current = situation.known()
    return Result(ResponseData(), [_fenced(situation, current)] if current.has_timed_out(situation.now_ms) else [])


def _fenced(situation: Situation, current: TransactionMetadata) -> TransactionMetadata:
    """Abort with a new epoch in either protocol version, because the producer does not know and may keep writing."""
    if situation.level >= VERSION_2:
        return _prepared_in_version_2(situation, current, commit=False)
    bumped = current._replace(producer_epoch=current.bumped_epoch, last_epoch=NO_PRODUCER_EPOCH)
    return bumped.prepared(VERSION_0, NO_PRODUCER_ID, situation.now_ms, commit=False)


def _prepared_in_version_2(situation: Situation, current: TransactionMetadata, *, commit: bool) -> TransactionMetadata:
    next_producer_id = situation.new_producer_id() if current.is_exhausted else NO_PRODUCER_ID
    return current.prepared(VERSION_2, next_producer_id, situation.now_ms, commit=commit)


def _check_producer(current: TransactionMetadata, producer: Producer) -> None:
    if producer.producer_id != current.producer_id:
        raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    if producer.epoch != current.producer_epoch:
        raise KafkaError(ErrorCode.PRODUCER_FENCED)


def _check_outcome(current: TransactionMetadata, *, commit: bool) -> None:
    if current.state is not (State.COMPLETE_COMMIT if commit else State.COMPLETE_ABORT):
        raise KafkaError(ErrorCode.INVALID_TXN_STATE)
