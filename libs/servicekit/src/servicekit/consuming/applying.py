"""Applies the messages of one poll to a projection, in the order of each partition.

A record is done when its effect, or its dead letter, is stored together with the new position. A `Step` is a compare-and-set of
one position, and `store.skip` makes one without an effect. `crash_points.reach` does nothing, except in tests that kill the
process there.
"""

import logging
import threading
import time
from collections.abc import Sequence
from itertools import groupby

from confluent_kafka import Consumer, KafkaError, KafkaException, Message

from servicekit.consuming.assignment import Assignment
from servicekit.consuming.batches import Batch, _apply_in_batches, apply_batch
from servicekit.consuming.continuity import offsets_of
from servicekit.consuming.failures import FailedRecords
from servicekit.consuming.log_ends import is_end
from servicekit.consuming.positions import DependencyDown, PositionMoved, Projection, Step
from servicekit.consuming.progress import ReadingProgress
from servicekit.consuming.records import open_record, partition_of
from servicekit.consuming.redundant import RedundantRecords, header_of
from servicekit.correlation import correlated
from servicekit.envelope import BadEvent, UnknownType
from servicekit.runtime import crash_points
from servicekit.telemetry.events import processed_batch, processing

log = logging.getLogger("servicekit.consuming.runner")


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
        redundant: RedundantRecords | None,
    ) -> None:
        self._group, self._projection = group, projection
        self._assignment, self._progress, self._failed, self._redundant = assignment, progress, failed, redundant
        self.skipped_unknown = 0  # Counts the records whose type has no handler.

    def process(self, consumer: Consumer, messages: Sequence[Message], stop: threading.Event) -> None:
        """Process the messages. Each run of redundant records (republished copies of applied ones) is skipped in one write."""
        if self._redundant is None or not any(map(header_of, messages)):
            self._process_all(consumer, messages, stop)
            return
        positions = self._assignment.positions
        for (partition, header), group in groupby(messages, lambda message: (partition_of(message), header_of(message))):
            if stop.is_set():
                return
            run = list(group)
            is_ready = partition in positions and not self._failed.is_waiting(partition)
            if header and is_ready and (step := self._redundant.step_over(partition, positions[partition], run)):
                self._projection.store.skip(step)
                self._assignment.advance(partition, step.next)
                self._progress.left_end(partition)
            else:
                self._process_all(consumer, run, stop)

    def retry_due(self, consumer: Consumer, stop: threading.Event) -> None:
        """Process the failed records whose next try is due."""
        for partition in self._failed.due_partitions():
            if stop.is_set():
                return
            self._process_one(self._failed.take(consumer, partition))

    def _process_all(self, consumer: Consumer, messages: Sequence[Message], stop: threading.Event) -> None:
        for message in _apply_in_batches(messages, self._process_batch):
            if stop.is_set():
                return
            # Drop the records after one that waits for a retry. They are fetched again when that one is done.
            if not self._failed.is_waiting(partition_of(message)):
                self._assignment.check_range(consumer, message)
                self._pass_markers(consumer, message)
                self._process_one(message)

    def _process_batch(self, messages: Sequence[Message]) -> Batch:
        """Apply the leading records in one transaction if the projection supports that, and return them."""
        positions = {key: offset for key, offset in self._assignment.positions.items() if not self._failed.is_waiting(key)}
        first_partition = partition_of(messages[0])
        if messages[0].error() is None and messages[0].offset() == positions.get(first_partition):
            self._progress.stalls.trying(first_partition, positions[first_partition])  # /readyz names it if the batch hangs.
        start_ns = time.time_ns()
        batch = apply_batch(self._projection, messages, positions)
        if batch:
            for partition, position in batch.positions.items():
                self._assignment.advance(partition, position)
                self._progress.left_end(partition)
            self.skipped_unknown += len(batch.skipped)
            if batch.envelopes:
                processed_batch(self._group, batch.envelopes, start_ns)  # Tracing and metrics.
                self._failed.note_success()
            crash_points.reach("consumer.after-effect-before-commit")
        return batch

    def _pass_markers(self, consumer: Consumer, message: Message) -> None:
        """At the end of a partition, advance the position past transaction markers and aborted records.

        They take up offsets but are never delivered, so the position would otherwise stay below the end and look like lag.
        """
        if not is_end(message):
            return
        partition, end = partition_of(message), int(message.offset() or 0)
        position = self._assignment.positions.get(partition, end)
        # If the log begins after the position, the gap has deleted records, which must not be passed as markers.
        if position < end and offsets_of(consumer, partition).start <= position:
            self._assignment.check_gap(partition, end)
            self._assignment.forget_gap(partition)
            self._projection.store.skip(Step(*partition, position, end))
            self._assignment.advance(partition, end)

    def _process_one(self, message: Message) -> None:
        """Process one message from the client, which is a record, the end of a partition, or an error."""
        error = message.error()
        if error is not None and error.code() != KafkaError._PARTITION_EOF:
            raise KafkaException(error)
        partition, offset = partition_of(message), int(message.offset() or 0)
        position = self._assignment.positions.get(partition)
        if position is None:  # The partition was revoked after this message was fetched.
            return
        if error is not None:
            self._progress.reached_end(partition)
            return
        self._progress.left_end(partition)
        self._assignment.check_gap(partition, offset)
        self._progress.stalls.trying(partition, position)
        self._apply(message, Step(*partition, position, offset + 1))
        if not self._failed.is_waiting(partition):
            self._assignment.advance(partition, offset + 1)
            crash_points.reach("consumer.after-effect-before-commit")

    def _apply(self, message: Message, step: Step) -> None:
        """Apply one record, schedule its retry, or send its dead letter."""
        try:
            envelope = open_record(message, self._projection.types)
        except UnknownType as unknown:
            self.skipped_unknown += 1
            log.debug("skipped: %s", unknown)
            self._projection.store.skip(step)
            return
        except BadEvent as bad:
            self._failed.dead_letter(message, step, str(bad))
            return
        with correlated(envelope.correlationid):
            crash_points.reach("consumer.before-effect")
            try:
                with processing(self._group, envelope):  # Tracing and metrics.
                    self._projection.apply(step, envelope)
            except (PositionMoved, DependencyDown):
                raise
            except Exception as error:  # noqa: BLE001 - it is logged with the time of its retry
                self._failed.retry_or_dead_letter(message, step, envelope, error)
            else:
                self._failed.note_success()
