"""Cuts the messages of a poll into batches. A batch is what one transaction applies, and a single record is a batch of one.

Batches save time, because each commit and each round trip is expensive. Nothing here writes; `applying` does that. A position is
a partition's next offset to read, stored with the data.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from confluent_kafka import Message

from servicekit.consuming.positions import Partition, Step
from servicekit.consuming.records import Record, partition_of
from servicekit.envelope import Envelope, UnknownType
from servicekit.worker.kafka_reader import is_end

# The most bytes of values in a batch, unless it has only one record. The size of a poll limits the number of records.
_BYTES_MAX = 1024 * 1024
# Takes a partition, a position in it and a record's offset, and returns whether that record is the next one to apply.
IsNext = Callable[[Partition, int, int], bool]


@runtime_checkable
class TakesBatches(Protocol):
    """An optional interface of a `Projection` that can apply several events in one transaction."""

    types: Container[str]  # The event types that the projection handles.

    def apply_all(self, steps: Sequence[Step], envelopes: Sequence[Envelope]) -> None:
        """Apply the events in order, and advance each partition, in one transaction. Raises as `Projection.apply` does."""


@dataclass
class Batch:
    """The leading records of a poll, the `last` one of each partition, and the `skipped` ones with their types."""

    last: dict[Partition, Message] = field(default_factory=dict)
    envelopes: list[Envelope] = field(default_factory=list)
    skipped: list[tuple[Message, str]] = field(default_factory=list)  # No handler takes these types.

    def __len__(self) -> int:
        return len(self.envelopes) + len(self.skipped)


def leading_batch(
    messages: Sequence[Message],
    positions: Mapping[Partition, int],
    decode: Callable[[Record], Envelope],
    is_next: IsNext = lambda partition, position, offset: offset >= position,
) -> Batch:
    """Decode the first record, whose offset the caller has checked, and as many of the following ones as may join it.

    The batch ends before a message that is no record, is not the next one of a partition in `positions`, does not fit, or cannot
    be decoded. That message then leads the next batch. If the first record cannot be decoded, the error of `decode` propagates.
    """
    batch = Batch()
    size = 0
    for message in messages:
        if message.error() is not None:
            break
        record = Record.of(message)
        partition = (record.topic, record.partition)
        previous = batch.last.get(partition)
        position = positions.get(partition) if previous is None else (previous.offset() or 0) + 1
        size += len(record.value or b"")
        is_first = not batch.last
        if not is_first and (position is None or not is_next(partition, position, record.offset) or size > _BYTES_MAX):
            break
        try:
            batch.envelopes.append(decode(record))
        except UnknownType as unknown:
            batch.skipped.append((message, unknown.type))
        except Exception:
            if is_first:
                raise
            break
        batch.last[partition] = message
    return batch


def with_ends_last(messages: Sequence[Message]) -> list[Message]:
    """Move the end-of-partition notices behind the records, and drop those that the partition's next record has outdated.

    A consumer that keeps up gets a notice after the records of each partition, and each would end a batch.
    """
    ordered: list[Message] = []
    ends: dict[Partition, Message] = {}
    for message in messages:
        partition = partition_of(message)
        earlier_end = ends.pop(partition, None)
        if earlier_end is not None and (earlier_end.offset() or 0) > (message.offset() or 0):
            ordered.append(earlier_end)  # The offsets jump back here, so the caller has to see both messages in their order.
        if is_end(message):
            ends[partition] = message
        else:
            ordered.append(message)
    return [*ordered, *ends.values()]
