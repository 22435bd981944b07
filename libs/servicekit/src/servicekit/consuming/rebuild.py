"""Reads the whole log into a projection (read model) of any store, and checks that the log was complete. A rebuild does both.

Unreadable records and events whose effect fails are left out, without retries. A republish is a service publishing its whole
state again, and special events (`marks`) tell whether a partition is complete. A position is a partition's next offset, stored
with the projection. A `Step` moves it by compare-and-set.
"""

import logging
import threading
import time
from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from confluent_kafka import KafkaException, Message, TopicPartition
from tinykraft_wire.client.closing import close_consumer, closing_consumer

from servicekit.consuming import marks
from servicekit.consuming.applying import STORE_ERRORS, log_failed_batch, write_batch
from servicekit.consuming.batches import TakesBatches, leading_batch, with_ends_last
from servicekit.consuming.failures import DEAD_IN_A_ROW_MAX
from servicekit.consuming.last_records import LastRecord
from servicekit.consuming.log_ends import is_end, log_ranges, reader
from servicekit.consuming.positions import DependencyDown, Partition, Positions, Projection, Step, step_to
from servicekit.consuming.records import decoder_of, partition_of
from servicekit.consuming.runner import POLL_SECONDS, read
from servicekit.envelope import BadEvent, Envelope, NewerVersion

log = logging.getLogger(__name__)
TIMEOUT_SECONDS = 30.0


class RebuildFailed(Exception):
    """The projection was not rebuilt, and the live one is unchanged. The message says why."""


@dataclass
class Rebuilt:
    """The result of a rebuild: how many records were read, and the address of each one that was left out, with the reason."""

    records: int = 0
    left_out: list[str] = field(default_factory=list)


class Rebuild(Protocol):
    """The signature of the function that the setting REBUILD names, and that `manage.py rebuild` calls.

    `is_republished` says that the log was just refilled, so it may end before the live positions. `progress` gets the number of
    records read and their total. It raises RebuildFailed, DependencyDown or KafkaException if it cannot finish.
    """

    def __call__(self, *, is_republished: bool, progress: Callable[[int, int], None]) -> Rebuilt: ...


def require_complete(
    bootstrap_servers: str, coverages: Mapping[Partition, marks.Coverage], live: Positions | None, replaced: Container[str] = ()
) -> None:
    """Raise RebuildFailed unless the log has the whole state, so that a rebuild loses nothing.

    The marks in each partition must say so, and no partition may end before the position that `live` has reached in it. Positions
    in `replaced` topics belong to the former topic, and are ignored.
    """
    topics = sorted({topic for topic, _ in coverages})
    # A replaced (recreated) topic needs a republish. Look for that only in partition 0: partitions added later have no marks.
    verdicts = (coverage.lack(is_replaced=topic in replaced and number == 0) for (topic, number), coverage in coverages.items())
    lacks = [lack for lack in verdicts if lack]
    # Read the positions before the ends. In a log that has lost nothing, no end can then be below its position.
    positions = live.positions([partition for partition in coverages if partition[0] not in replaced]) if live else {}
    with closing_consumer(reader(bootstrap_servers, "rebuild")) as consumer:
        ranges = log_ranges(consumer, topics, TIMEOUT_SECONDS)
    for (topic, number), position in positions.items():
        if (position or 0) > (end := ranges[topic, number].stop):
            lacks.append(f"{topic}-{number} ends at offset {end}, and the projection has read it up to {position}")
    if lacks:
        raise RebuildFailed(f"{lacks[0]}. The projection stays as it is; {marks.REMEDY}")


class Filling:
    """Reads the log into a projection without joining a group. Afterwards `coverages` says whether each partition is complete."""

    def __init__(
        self,
        projection: Projection,
        progress: Callable[[int, int], None],
        stop: threading.Event | None = None,
        keep_lock: Callable[[], object] = lambda: None,
    ) -> None:
        """`keep_lock` is called after each poll, so that the caller can extend its lock."""
        self._projection, self._progress, self._keep_lock = projection, progress, keep_lock
        self._decode = decoder_of(projection)
        self._takes_batches = isinstance(projection, TakesBatches)
        self._stop = stop or threading.Event()
        self.coverages: dict[Partition, marks.Coverage] = {}
        self._last_records: dict[Partition, LastRecord | None] = {}
        self._result = Rebuilt()
        self._failed_in_a_row = 0

    def run(self, bootstrap_servers: str, topics: Sequence[str]) -> Rebuilt:
        """Read up to the ends that the partitions have now. A second call continues from there.

        Raises RebuildFailed if it is stopped, times out, or too many events in a row fail, and TopicMissing if a topic does not
        exist. PositionMoved, DependencyDown, NewerVersion and KafkaException propagate.
        """
        consumer = reader(bootstrap_servers, "rebuild", tells_end=True)
        try:
            ranges = log_ranges(consumer, topics, TIMEOUT_SECONDS)
            positions = self._projection.store.begin(ranges)
            for partition, offsets in ranges.items():
                if partition not in self.coverages:  # No earlier call has read this partition, so begin at its log start offset.
                    self.coverages[partition] = marks.Coverage(partition, offsets.start)
                    self._projection.store.skip(Step(*partition, positions[partition], offsets.start))
                    positions[partition] = offsets.start
            consumer.assign([TopicPartition(*partition, offset) for partition, offset in positions.items()])
            unfinished = {partition for partition, offsets in ranges.items() if positions[partition] < offsets.stop}
            received_at = time.monotonic()
            while unfinished:
                if self._stop.is_set():
                    raise RebuildFailed("it was asked to stop")
                messages = read(consumer, POLL_SECONDS)
                if messages:
                    received_at = time.monotonic()
                elif time.monotonic() - received_at > TIMEOUT_SECONDS:
                    raise RebuildFailed(f"nothing came for {TIMEOUT_SECONDS} s; still missing: {sorted(unfinished)}")
                self._keep_lock()
                self._apply(messages, positions)
                unfinished = {partition for partition in unfinished if positions[partition] < ranges[partition].stop}
                self._progress(self._result.records, sum(map(len, ranges.values())))
            self._projection.store.mark_ends(ranges)
            return self._result
        finally:
            close_consumer(consumer)

    def _apply(self, messages: Sequence[Message], positions: dict[Partition, int]) -> None:
        """Apply messages from the client, and advance `positions`. Each is a record, the end of a partition, or an error."""
        pending = with_ends_last(messages)
        while pending:
            first, done = pending[0], 1
            partition, offset = partition_of(first), int(first.offset() or 0)
            if first.error() is None:
                done = self._apply_batch(pending if self._takes_batches else [first], positions)
            elif not is_end(first):
                raise KafkaException(first.error())
            elif offset != positions[partition]:  # The end of a partition may lie beyond transaction markers.
                self._skip(partition, offset, positions)
            del pending[:done]

    def _apply_batch(self, messages: Sequence[Message], positions: dict[Partition, int]) -> int:
        """Apply as many leading records as fit into one transaction, and return their number.

        A record that is unreadable, or whose effect fails, is left out. A record of another type may be a mark.
        """
        try:
            batch = leading_batch(messages, positions, self._decode)
        except BadEvent as bad:
            self._leave_out(messages[0], positions, str(bad))
            return 1
        except (DependencyDown, NewerVersion):
            raise
        except Exception as error:
            raise RebuildFailed(f"the decoder of {messages[0].topic()} failed: {error!r}") from error
        steps = [self._step(partition, last, positions) for partition, last in batch.last.items()]
        try:
            write_batch(self._projection, batch, steps)
        except STORE_ERRORS:
            raise
        except Exception as error:
            if len(batch) > 1:
                log_failed_batch(batch, error)
                for message in messages[: len(batch)]:
                    self._apply_batch([message], positions)
            elif batch.envelopes:
                self._count_failure(batch.envelopes[0], error)
                self._leave_out(messages[0], positions, f"it has no effect: {error!r}")
            else:
                raise
        else:
            self._advance(steps, positions)
            self._result.records += len(batch)
            for message, _ in batch.skipped:
                self.coverages[partition_of(message)].take(message)
            if batch.envelopes:
                self._failed_in_a_row = 0
        return len(batch)

    def _count_failure(self, envelope: Envelope, error: Exception) -> None:
        """Raise RebuildFailed if so many events in a row have failed that the handler is probably at fault."""
        log.error("event %s of type %s has no effect", envelope.id, envelope.type, exc_info=error)
        self._failed_in_a_row += 1
        if self._failed_in_a_row >= DEAD_IN_A_ROW_MAX:
            raise RebuildFailed(f"{DEAD_IN_A_ROW_MAX} events in a row had no effect, the last because of {error!r}") from error

    def _leave_out(self, message: Message, positions: dict[Partition, int], reason: str) -> None:
        partition, offset = partition_of(message), int(message.offset() or 0)
        self._result.records += 1
        self._result.left_out.append(f"{partition[0]}-{partition[1]} offset {offset}: {reason}")
        self._skip(partition, message, positions)

    def _step(self, partition: Partition, to: Message | int, positions: Mapping[Partition, int]) -> Step:
        return step_to(partition, positions[partition], self._last_records.get(partition), to)

    def _skip(self, partition: Partition, to: Message | int, positions: dict[Partition, int]) -> None:
        step = self._step(partition, to, positions)
        self._projection.store.skip(step)
        self._advance([step], positions)

    def _advance(self, steps: Sequence[Step], positions: dict[Partition, int]) -> None:
        for step in steps:
            positions[step.topic, step.partition] = step.next
            self._last_records[step.topic, step.partition] = step.last_record
