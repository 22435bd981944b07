"""Applies several records in one transaction, for projections in a database, where each commit is expensive.

A batch is only a fast path. It covers the ordinary records at the beginning of a poll, and the caller handles the rest one by
one. If the batch fails, the caller handles all records one by one, so that only the one at fault becomes a dead letter.
A position is the next offset to read, stored with the data. A `Step` is a compare-and-set of one partition's position.
"""

import logging
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from confluent_kafka import Message

from servicekit.consuming.positions import DependencyDown, Partition, PositionMoved, Step
from servicekit.consuming.records import open_record, partition_of
from servicekit.consuming.retries import RetryLater
from servicekit.envelope import BadEvent, Envelope, NewerVersion, UnknownType

log = logging.getLogger(__name__)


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

    def __len__(self) -> int:
        return len(self.envelopes) + len(self.skipped)


def apply_batch(projection: object, messages: Sequence[Message], positions: Mapping[Partition, int]) -> Batch:
    """Apply the leading records together, and return them. The batch is empty if batches are unsupported, or if it failed.

    Passes on PositionMoved (the stored position is not the expected one) and DependencyDown (the store is unavailable).
    """
    if len(messages) < 2 or not isinstance(projection, TakesBatches):
        return Batch()
    batch = _leading_valid_records(messages, positions, projection.types)
    if not batch:
        return batch
    try:
        projection.apply_all([Step(*key, positions[key], end) for key, end in batch.positions.items()], batch.envelopes)
    except (PositionMoved, DependencyDown):
        raise
    # A handler has postponed its event. That is no error, and happens again when the event is handled by itself.
    except RetryLater:
        return Batch()
    except Exception:
        log.exception("a batch of %d records has failed; they are taken one by one", len(batch))
        return Batch()
    return batch


def _leading_valid_records(messages: Sequence[Message], positions: Mapping[Partition, int], types: Container[str]) -> Batch:
    """Collect records up to the first message that is an error, has an unexpected offset, or cannot be decoded."""
    batch = Batch()
    for message in messages:
        partition = partition_of(message)
        expected = batch.positions.get(partition, positions.get(partition))
        if message.error() is not None or expected is None or message.offset() != expected:
            break
        try:
            batch.envelopes.append(open_record(message, types))
        except UnknownType:
            batch.skipped.append(message)
        except (BadEvent, NewerVersion):
            break
        batch.positions[partition] = expected + 1
    return batch
