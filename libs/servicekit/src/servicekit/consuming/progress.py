"""Tracks which partitions a consumer has read to their end, and reports that about once a second.

The report goes to the projection's store, where readers learn how current their data is, and to the stall detector of /readyz.
"""

import time
from collections.abc import Iterable, Mapping, Sequence

from confluent_kafka import Consumer, Message, TopicPartition

from servicekit.config.project import consumer_stall_seconds
from servicekit.consuming.commits import EARLY_SECONDS, OffsetCommits
from servicekit.consuming.overlap import Overlap
from servicekit.consuming.positions import KeepsProgress, Partition, PositionMoved, Progress, Projection
from servicekit.consuming.records import partition_of
from servicekit.consuming.stalls import StallWatch

# How often the consumer reports its progress and, when idle, compares its positions with the stored ones.
CHECK_SECONDS = 1.0
FROZEN_SECONDS = 5.0  # A longer gap between two reports means that the consumer was frozen or blocked.


def known_ends(consumer: Consumer, messages: Sequence[Message]) -> dict[Partition, int]:
    """Return the end offsets of these records' partitions, as the client has cached them from its last fetch."""
    return _cached_ends(consumer, {partition_of(message) for message in messages if message.error() is None})


def _cached_ends(consumer: Consumer, partitions: Iterable[Partition]) -> dict[Partition, int]:
    """The client reports an end that it does not know as a negative offset."""
    return {partition: consumer.get_watermark_offsets(TopicPartition(*partition), cached=True)[1] for partition in partitions}


class ReadingProgress:
    """Compares `positions`, the next offsets of the assigned partitions, with the ends of their logs."""

    def __init__(
        self, projection: Projection, positions: Mapping[Partition, int], overlap: Overlap, commits: OffsetCommits
    ) -> None:
        self._projection, self._positions, self._overlap, self._commits = projection, positions, overlap, commits
        self.stalls = StallWatch(consumer_stall_seconds())
        self._reported_at = 0.0
        self._at_end: set[Partition] = set()
        # Under steady traffic a partition is rarely at its end. These have been there at least once since the last report.
        self._caught_up: set[Partition] = set()

    def reset(self) -> None:
        """Forget all ends, because the consumer reads from other positions now."""
        self._at_end.clear()
        self._caught_up.clear()

    def reached_end(self, partition: Partition) -> None:
        self._at_end.add(partition)

    def left_end(self, partition: Partition) -> None:
        """Note that the partition has a new record, or is no longer assigned."""
        self._at_end.discard(partition)

    def compare_with(self, ends: Mapping[Partition, int]) -> None:
        """Note which of these `known_ends` were reached. The client would say so only after its next fetch, which may be long."""
        reached = {partition for partition, end in ends.items() if 0 <= end <= self._positions.get(partition, -1)}
        self._caught_up |= reached
        self._at_end |= reached

    def due_at(self) -> float:
        """Return the `time.monotonic` of the next report."""
        return self._reported_at + CHECK_SECONDS

    def report_if_due(self, consumer: Consumer, *, is_idle: bool, is_joining: bool) -> None:
        """Report to the store and to the stall detector. Raises PositionMoved if an idle consumer's store has other positions."""
        if time.monotonic() < self.due_at() - EARLY_SECONDS:
            return
        if self._reported_at and time.monotonic() - self._reported_at > FROZEN_SECONDS:
            # The ends that it reached before the gap must not be reported with the current time.
            self._ask_for_ends_again(consumer)
            self._caught_up.clear()
        self._reported_at = time.monotonic()
        if is_idle:
            self._check_stored_positions()
        store = self._projection.store
        finished = self._at_end | (self._caught_up & self._positions.keys())
        store.mark_ends(finished)
        ends = _cached_ends(consumer, self._positions)
        if not is_joining:  # Time spent on joining the group counts towards a stall.
            # A partition that was read to its end has no lag, even if an open transaction keeps its log end further on.
            lagging = {key for key, offset in self._positions.items() if offset < ends[key]} - self._at_end
            self.stalls.observe(self._positions, has_lag=bool(lagging))
        if isinstance(store, KeepsProgress):
            store.note_progress(
                {key: Progress(offset, max(offset, ends[key]), key in finished) for key, offset in self._positions.items()}
            )
        self._caught_up.clear()

    def _check_stored_positions(self) -> None:
        """An idle consumer writes no position, so only this check tells it that its store was emptied or swapped."""
        for (topic, number), stored in self._projection.store.positions(list(self._positions)).items():
            expected = self._positions[topic, number]
            if stored != expected:
                raise PositionMoved(f"{topic}-{number}: stored {stored}, expected {expected}")

    def _ask_for_ends_again(self, consumer: Consumer) -> None:
        """librdkafka reports an end only once, but a seek makes it report the end again as soon as the leader responds."""
        self._overlap.seek(consumer, self._at_end)
        self._commits.add_urgent(self._at_end)
        self._at_end.clear()
