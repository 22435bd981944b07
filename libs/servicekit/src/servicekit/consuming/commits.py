"""Commits a consumer's positions to Kafka as the offsets of its group, so that tools can show the lag.

No consumer of ours reads these offsets: the projection's store decides where reading continues. So they may follow late, and also
backwards, if the store was emptied, rebuilt or restored. They are committed at once after a quiet time, a seek or a rebalance,
and otherwise at an interval (ADR 0145). The metadata of each offset says which records the consumer has read.
"""

import logging
import math
import time
from collections.abc import Iterable, Mapping

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from servicekit.config.project import commit_interval_ms
from servicekit.consuming.last_records import LastRecord
from servicekit.consuming.positions import Partition
from servicekit.consuming.read_ranges import ReadRange
from servicekit.runtime.outages import is_kafka_outage

log = logging.getLogger(__name__)
# Timed work may run this much too early, because librdkafka counts whole milliseconds and so may end a poll before its timeout.
EARLY_SECONDS = 0.01


class OffsetCommits:
    """Knows which of `positions`, the next offsets of the assigned partitions, Kafka does not have yet."""

    def __init__(self, positions: Mapping[Partition, int], last_records: Mapping[Partition, LastRecord]) -> None:
        self._positions = positions
        self._last_records = last_records
        self._interval_seconds = commit_interval_ms() / 1000
        self._uncommitted: set[Partition] = set()
        # Only one asynchronous commit may be in flight. While the coordinator moves, librdkafka would queue the commits and send
        # them half a second apart, with outdated positions.
        self._is_in_flight = False
        self._commit_at = 0.0  # The earliest time of the next asynchronous commit.

    def reset(self) -> None:
        """Forget the commits of the previous client."""
        self._uncommitted.clear()
        self._is_in_flight = False

    def add(self, partition: Partition) -> None:
        """Note that the partition's position has changed."""
        self._uncommitted.add(partition)

    def add_urgent(self, partitions: Iterable[Partition]) -> None:
        """Have the next `commit` send these partitions without waiting for the interval.

        Call it after a seek too, even if the position is unchanged: a seek waits for the pending Fetch, and a commit makes our
        broker end that Fetch (ADR 0127).
        """
        self._uncommitted.update(partitions)
        self._commit_at = 0.0

    def forget(self, partition: Partition) -> None:
        self._uncommitted.discard(partition)

    def due_at(self) -> float:
        """Return the `time.monotonic` of the next commit, which is infinite if there is nothing to commit."""
        return self._commit_at if self._uncommitted else math.inf

    def commit(self, consumer: Consumer, partitions: Iterable[Partition] | None = None, *, asynchronous: bool = True) -> None:
        """Commit the changed positions of these partitions, or of all. An asynchronous commit does nothing until it is due."""
        pending = self._uncommitted & self._positions.keys()
        if partitions is not None:
            pending &= set(partitions)
        now = time.monotonic()
        is_due = not self._is_in_flight and now >= self._commit_at - EARLY_SECONDS
        if not pending or (asynchronous and not is_due):
            return
        # The intervals of all groups on a machine end together, so that their commits wake the brokers only once.
        intervals_passed = (now + EARLY_SECONDS) // self._interval_seconds
        self._commit_at = (intervals_passed + 1) * self._interval_seconds
        offsets = [self._offset_of(partition) for partition in sorted(pending)]
        self._uncommitted -= pending
        try:
            if asynchronous:
                self._is_in_flight = True
                consumer.commit(offsets=offsets, asynchronous=True)
            else:
                consumer.commit(offsets=offsets, asynchronous=False)
        except KafkaException as error:
            self.on_commit(error.args[0], offsets)

    def _offset_of(self, partition: Partition) -> TopicPartition:
        position, last = self._positions[partition], self._last_records.get(partition)
        if last is None or last.position != position:
            return TopicPartition(*partition, position)
        return TopicPartition(*partition, position, ReadRange(last.origin, position, last.seen_ms).to_metadata())

    def on_commit(self, error: KafkaError | None, partitions: list[TopicPartition]) -> None:
        """The client's callback with the result of a commit. Partitions whose commit has failed are committed again."""
        self._is_in_flight = False
        failed = {(p.topic, p.partition): cause for p in partitions if (cause := error or p.error) is not None}
        if failed:
            cause = next(iter(failed.values()))
            log.log(logging.WARNING if is_kafka_outage(cause) else logging.ERROR, "the offsets were not committed: %s", cause)
            self.add_urgent(failed.keys() & self._positions.keys())
