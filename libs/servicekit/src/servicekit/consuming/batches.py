"""Applies the records of a poll in one transaction, because each commit and each round trip is expensive.

A batch is only a fast path for ordinary records, and the caller handles any other message by itself. If a batch fails, the caller
handles its records one by one, so that only the one at fault becomes a dead letter. The order within a partition always holds.
A position is the next offset to read, stored with the data. A `Step` is a compare-and-set of one partition's position.
"""

import logging
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from confluent_kafka import Message

from servicekit.consuming.positions import BatchRefused, DependencyDown, NewerShape, Partition, PositionMoved, Step
from servicekit.consuming.records import open_record, partition_of
from servicekit.consuming.retries import RetryLater
from servicekit.envelope import BadEvent, Envelope, NewerVersion, UnknownType
from servicekit.runtime import crash_points
from servicekit.runtime.kafka_reader import is_end

log = logging.getLogger(__name__)
# The most bytes of values in a batch, unless it has only one record. The size of a poll limits the number of records.
_BYTES_MAX = 1024 * 1024


@runtime_checkable
class TakesBatches(Protocol):
    """An optional interface of a `Projection` that can apply several events in one transaction."""

    types: Container[str]  # The event types that the projection handles.

    def apply_all(self, steps: Sequence[Step], envelopes: Sequence[Envelope]) -> None:
        """Apply the events in order, and advance each partition, in one transaction. Raises as `Projection.apply` does."""


@dataclass
class Batch:
    """The leading records of a poll, the `positions` after them, and the `skipped` records, whose types have no handler."""

    positions: dict[Partition, int] = field(default_factory=dict)
    envelopes: list[Envelope] = field(default_factory=list)
    skipped: list[Message] = field(default_factory=list)
    failed_count: int = 0  # If the transaction has failed, the batch is empty, and this many records were in it.

    def __len__(self) -> int:
        return len(self.envelopes) + len(self.skipped)


def _apply_in_batches(messages: Sequence[Message], apply_leading: Callable[[Sequence[Message]], Batch]) -> Iterator[Message]:
    """Apply a poll with `apply_leading`, and yield each message that the caller has to handle before the next batch."""
    pending = _with_ends_last(messages)
    while pending:
        batch = apply_leading(pending)
        count = len(batch)
        if not batch:
            count = max(batch.failed_count, 1)
            yield from pending[:count]
        pending = pending[count:]


def _with_ends_last(messages: Sequence[Message]) -> list[Message]:
    """Move the end-of-partition notices behind the records, and drop those that the partition's next record has outdated.

    A consumer that keeps up gets a notice after the records of each partition, and each would end a batch.
    """
    ordered: list[Message] = []
    ends: dict[Partition, Message] = {}
    for message in messages:
        partition = partition_of(message)
        earlier_end = ends.pop(partition, None)
        if earlier_end is not None and earlier_end.offset() != message.offset():
            ordered.append(earlier_end)  # The offsets jump here, so the caller has to see both messages in their order.
        if is_end(message):
            ends[partition] = message
        else:
            ordered.append(message)
    return [*ordered, *ends.values()]


def apply_batch(projection: object, messages: Sequence[Message], positions: Mapping[Partition, int]) -> Batch:
    """Apply the leading records together, and return them. The batch is empty if batches are unsupported, or if it failed.

    Passes on PositionMoved (the stored position is not the expected one), DependencyDown (the store is down) and NewerShape.
    """
    if len(messages) < 2 or messages[0].error() is not None or not isinstance(projection, TakesBatches):
        return Batch()
    batch = _leading_valid_records(messages, positions, projection.types)
    if not batch:
        return batch
    if batch.envelopes:
        crash_points.reach("consumer.before-effect")
    try:
        projection.apply_all([Step(*key, positions[key], end) for key, end in batch.positions.items()], batch.envelopes)
    except (PositionMoved, DependencyDown, NewerShape):
        raise
    # These are no errors. A handler that has postponed its event does so again when the event is handled by itself.
    except (RetryLater, BatchRefused):
        return Batch(failed_count=len(batch))
    except Exception:
        log.exception("a batch of %d records has failed; they are taken one by one", len(batch))
        return Batch(failed_count=len(batch))
    return batch


def _leading_valid_records(messages: Sequence[Message], positions: Mapping[Partition, int], types: Container[str]) -> Batch:
    """Collect records up to the first message that is an error, has an unexpected offset, does not fit, or cannot be decoded."""
    batch = Batch()
    size = 0
    for message in messages:
        partition = partition_of(message)
        expected = batch.positions.get(partition, positions.get(partition))
        if message.error() is not None or expected is None or message.offset() != expected:
            break
        size += len(message.value() or b"")
        if size > _BYTES_MAX and batch:
            break
        try:
            batch.envelopes.append(open_record(message, types))
        except UnknownType:
            batch.skipped.append(message)
        except (BadEvent, NewerVersion):
            break
        batch.positions[partition] = expected + 1
    return batch
