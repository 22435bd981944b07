"""Several records in one transaction, for projections whose transactions are costly: those in a database.

A batch is only a short cut. It has the ordinary records at the beginning of what was read; the caller takes the others one by
one, and all of them when the batch fails, so that only the record at fault becomes a dead letter.
"""

import logging
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from confluent_kafka import Message

from servicekit.consuming.positions import DependencyDown, Partition, PositionMoved, Step
from servicekit.consuming.records import open_record
from servicekit.consuming.retries import RetryLater
from servicekit.envelope import BadEvent, Envelope, NewerVersion, UnknownType

log = logging.getLogger(__name__)


@runtime_checkable
class TakesBatches(Protocol):
    """A `servicekit.consuming.runner.Projection` that can do more in one transaction."""

    types: Container[str]

    def apply_all(self, steps: Sequence[Step], envelopes: Sequence[Envelope]) -> None:
        """Apply the events in their order, and take one step in each partition: all or nothing. PositionMoved, DependencyDown."""


@dataclass
class Batch:
    """The first records of a read. `positions`: behind them. `skipped`: those of types that the projection does not handle."""

    positions: dict[Partition, int] = field(default_factory=dict)
    envelopes: list[Envelope] = field(default_factory=list)
    skipped: list[Message] = field(default_factory=list)

    def __len__(self) -> int:
        return len(self.envelopes) + len(self.skipped)


def apply_batch(projection: object, messages: Sequence[Message], positions: Mapping[Partition, int]) -> Batch:
    """What has taken effect; nothing unless the projection `TakesBatches`. PositionMoved, DependencyDown."""
    if len(messages) < 2 or not isinstance(projection, TakesBatches):
        return Batch()
    batch = _ordinary(messages, positions, projection.types)
    if not batch:
        return batch
    try:
        projection.apply_all([Step(*key, positions[key], end) for key, end in batch.positions.items()], batch.envelopes)
    except (PositionMoved, DependencyDown):
        raise
    except RetryLater:
        return Batch()
    except Exception:
        log.exception("a batch of %d records has failed; they are taken one by one", len(batch))
        return Batch()
    return batch


def _ordinary(messages: Sequence[Message], positions: Mapping[Partition, int], types: Container[str]) -> Batch:
    """Up to the first that is no record, is not at the expected offset, or cannot be read."""
    batch = Batch()
    for message in messages:
        partition = (str(message.topic()), int(message.partition() or 0))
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
