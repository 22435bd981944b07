"""Applies the messages of one poll to a projection, batch by batch, in the order of each partition.

A record is done when its effect, or its dead letter, is stored together with the new position. If a batch of several records
fails, each of them is taken again as a batch of one, so that only the record at fault is retried. A `Step` is a compare-and-set
of one position, and `store.skip` makes one without an effect. `crash_points.reach` does nothing, except in tests that kill the
process there.
"""

import logging
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import groupby

from confluent_kafka import Consumer, KafkaException, Message

from servicekit.consuming.assignment import Assignment
from servicekit.consuming.batches import Batch, TakesBatches, leading_batch, with_ends_last
from servicekit.consuming.failures import FailedRecords
from servicekit.consuming.overlap import Overlap
from servicekit.consuming.positions import (
    BatchRefused,
    DependencyDown,
    NewerShape,
    Partition,
    PositionMoved,
    Projection,
    Step,
    StoreBroken,
)
from servicekit.consuming.progress import ReadingProgress
from servicekit.consuming.records import decoder_of, partition_of
from servicekit.consuming.redundant import RedundantRecords, header_of
from servicekit.consuming.retries import RetryLater
from servicekit.consuming.skipped_types import SkippedTypes
from servicekit.correlation import correlated
from servicekit.envelope import BadEvent, Envelope, NewerVersion
from servicekit.runtime import crash_points
from servicekit.telemetry.events import processed_batch, processing
from servicekit.worker.kafka_reader import is_end

log = logging.getLogger(__name__)
# No record is at fault for these errors, so they count against no retries, and the consumer's loop deals with them.
STORE_ERRORS = (PositionMoved, DependencyDown, NewerShape, StoreBroken)


def write_batch(projection: Projection, batch: Batch, steps: Sequence[Step]) -> None:
    """Run the handlers of a batch, and make the step of each of its partitions, in one transaction of the projection."""
    if batch.envelopes:
        crash_points.reach("consumer.before-effect")
    if len(batch) > 1:
        projection.apply_all(steps, batch.envelopes)  # type: ignore[attr-defined]  # Only `TakesBatches` gets several records.
    elif batch.envelopes:
        projection.apply(steps[0], batch.envelopes[0])
    else:
        projection.store.skip(steps[0])


def log_failed_batch(batch: Batch, error: Exception) -> None:
    """Log why the records of a batch are taken one by one, unless a handler or the store has asked for that."""
    if not isinstance(error, RetryLater | BatchRefused):
        log.error("a batch of %d records has failed; they are taken one by one", len(batch), exc_info=error)


class RecordProcessor:
    """Its methods raise PositionMoved if the store has another position than expected, and DependencyDown if it is down."""

    def __init__(
        self,
        group: str,
        projection: Projection,
        assignment: Assignment,
        progress: ReadingProgress,
        failed: FailedRecords,
        *,
        overlap: Overlap,
        redundant: RedundantRecords | None,
    ) -> None:
        self._group, self._projection, self._overlap = group, projection, overlap
        self._assignment, self._progress, self._failed, self._redundant = assignment, progress, failed, redundant
        self._decode = decoder_of(projection)
        self._takes_batches = isinstance(projection, TakesBatches)
        self._skipped = SkippedTypes(group)

    def process(self, consumer: Consumer, messages: Sequence[Message], stop: threading.Event) -> None:
        """Process the messages. Each run of redundant records (republished copies of applied ones) is skipped in one write."""
        if self._redundant is None or not any(map(header_of, messages)):
            self._process(consumer, messages, stop)
            return
        for (partition, header), group in groupby(messages, lambda message: (partition_of(message), header_of(message))):
            if stop.is_set():
                return
            run = list(group)
            position = self._ready_positions().get(partition)
            if header and position is not None and self._redundant.can_skip(partition, position, run):
                step = self._overlap.step(partition, run[-1])
                self._projection.store.skip(step)
                self._advance([step])
            else:
                self._process(consumer, run, stop)

    def retry_due(self, consumer: Consumer, stop: threading.Event) -> None:
        """Process the failed records whose next try is due."""
        for partition in self._failed.due_partitions():
            if stop.is_set():
                return
            self._process(consumer, [self._failed.take(consumer, partition)], stop)

    def _process(self, consumer: Consumer, messages: Sequence[Message], stop: threading.Event) -> None:
        """Process messages from the client. Each is a record, the end of a partition, or an error."""
        pending = with_ends_last(messages)
        while pending and not stop.is_set():
            first, done = pending[0], 1
            partition = partition_of(first)
            if self._failed.is_waiting(partition):
                pass  # The records behind one that waits for a retry are fetched again when that one is done.
            elif first.error() is not None and not is_end(first):
                raise KafkaException(first.error())
            elif partition not in self._assignment.positions:
                pass  # The partition was revoked after this message was fetched.
            elif is_end(first):
                self._reach_end(consumer, first)
            else:
                done = self._apply_batch(consumer, pending if self._takes_batches else [first], stop)
            del pending[:done]

    def _apply_batch(self, consumer: Consumer, messages: Sequence[Message], stop: threading.Event) -> int:
        """Apply as many leading records as fit into one transaction, and return their number."""
        first = messages[0]
        partition = partition_of(first)
        self._assignment.check_offset(consumer, first)
        self._progress.left_end(partition)
        self._progress.stalls.trying(partition, self._assignment.positions[partition])  # /readyz names it if the batch hangs.
        positions = self._ready_positions()
        try:
            batch = leading_batch(messages, positions, self._decode, partial(self._assignment.is_next, consumer))
        except (DependencyDown, NewerVersion):
            raise
        except Exception as error:  # noqa: BLE001 - the record is retried or becomes a dead letter
            self._fail(first, None, error)
            return 1
        steps = [self._overlap.step(*last) for last in batch.last.items()]
        try:
            with self._traced(batch):
                write_batch(self._projection, batch, steps)
        except STORE_ERRORS:
            raise
        except Exception as error:
            if len(batch) > 1:
                log_failed_batch(batch, error)
                for message in messages[: len(batch)]:
                    self._process(consumer, [message], stop)
            elif batch.envelopes:
                with correlated(batch.envelopes[0].correlationid):
                    self._fail(first, batch.envelopes[0], error)
            else:
                raise
        else:
            self._skipped.note(batch.skipped)
            if batch.envelopes:
                self._failed.note_success()
            self._advance(steps)
        return len(batch)

    def _fail(self, message: Message, envelope: Envelope | None, error: Exception) -> None:
        """Schedule the record's retry, or send its dead letter. Without an `envelope`, the record could not be decoded."""
        partition = partition_of(message)
        step = self._overlap.step(partition, message)
        if envelope is None and isinstance(error, BadEvent):
            self._failed.reject(message, step, error)
        else:
            self._failed.retry_or_dead_letter(message, step, envelope, error)
        if not self._failed.is_waiting(partition):
            self._advance([step])

    def _advance(self, steps: Sequence[Step]) -> None:
        """Note that the store has made these steps."""
        for step in steps:
            self._assignment.advance(step)
            self._progress.left_end((step.topic, step.partition))
        crash_points.reach("consumer.after-effect-before-commit")

    def _reach_end(self, consumer: Consumer, notice: Message) -> None:
        """Note the end of a partition, and advance its position past trailing transaction markers and aborted records.

        They take up offsets but are never delivered, so the position would otherwise stay below the end and look like lag.
        """
        self._assignment.check_offset(consumer, notice)
        partition, end = partition_of(notice), int(notice.offset() or 0)
        position = self._assignment.positions[partition]
        if end > position and self._assignment.is_next(consumer, partition, position, end):
            step = self._overlap.step(partition, end)
            self._projection.store.skip(step)
            self._assignment.advance(step)
        self._progress.reached_end(partition)

    def _ready_positions(self) -> dict[Partition, int]:
        """Return the positions of the assigned partitions in which no record waits for a retry."""
        return {key: offset for key, offset in self._assignment.positions.items() if not self._failed.is_waiting(key)}

    @contextmanager
    def _traced(self, batch: Batch) -> Iterator[None]:
        """Trace and count the batch's events. Only a single event can be the parent of the spans that its handler starts."""
        if len(batch) == 1 and batch.envelopes:
            (envelope,) = batch.envelopes
            with correlated(envelope.correlationid), processing(self._group, envelope):
                yield
            return
        start_ns = time.time_ns()
        yield
        if batch.envelopes:
            processed_batch(self._group, batch.envelopes, start_ns)
