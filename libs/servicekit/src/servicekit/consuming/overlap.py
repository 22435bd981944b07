"""Notices that the log below a consumer's position has changed, and moves the position back so that no event is missed.

A log goes back when a cluster loses its tail, or an old copy of it is restored. New records then get offsets that the consumer
has already passed. So reading always resumes one record early, and that record must still be the `LastRecord` that was stored
with the position. This takes no request of its own. A log can only go back while its leader is away, so a running consumer
resumes in this way after each connection error, too.

Leader epochs (KIP-320) alone would not do, because a single broker or a restored copy can write in the same epoch again. Where
they do tell, librdkafka seeks back by itself, and the consumer resumes when it sees the offsets jump back.
"""

import logging
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime

from confluent_kafka import Consumer, KafkaException, Message, TopicPartition

from servicekit.consuming.continuity import StartsOver, TopicChanged
from servicekit.consuming.last_records import LastRecord, digest_of
from servicekit.consuming.positions import (
    DependencyDown,
    KeepsLastRecords,
    Partition,
    PositionMoved,
    Positions,
    Rewinds,
    Step,
    step_to,
)
from servicekit.consuming.records import partition_of
from servicekit.consuming.topics import Topics
from servicekit.worker.kafka_reader import is_end

log = logging.getLogger(__name__)
SILENCE_SECONDS = 10.0  # How long a resumed partition may send nothing before a new client asks whether it has a leader.
RECONNECT_SECONDS = 3.0  # How much longer the consumer's own client then gets to reach that leader.


class Overlap:
    """Makes every seek of one consumer, and checks what it reads first. `positions` has the assigned partitions."""

    def __init__(self, bootstrap_servers: str, group: str, store: Positions, positions: Mapping[Partition, int]) -> None:
        self._bootstrap_servers, self._group, self._store, self._positions = bootstrap_servers, group, store, positions
        self.last_records: dict[Partition, LastRecord] = {}
        # The partitions that have not reached their positions since their last seek, and whether each has shown its last record.
        self._resuming: dict[Partition, bool] = {}
        self._ask_at = 0.0  # When `is_stuck` may ask the cluster.
        self._had_leaders = False  # What the cluster said the last time.

    def load(self, positions: Mapping[Partition, int]) -> None:
        """Take the last records of these positions from the store. Raises DependencyDown if it is not available."""
        # For a store that keeps none, those in memory still protect a consumer that keeps running.
        known = self._store.last_records(list(positions)) if isinstance(self._store, KeepsLastRecords) else self.last_records
        for partition, position in positions.items():
            last = known.get(partition)
            # A command, or a worker of an earlier release, moves a position and leaves the former one's last record in place.
            if last is not None and last.position == position:
                self.last_records[partition] = last
            else:
                self.last_records.pop(partition, None)

    def resume(self, positions: Mapping[Partition, int]) -> dict[Partition, int]:
        """Return the offsets from which the caller must have the client read, for these positions."""
        self._resuming = {partition: seen for partition, seen in self._resuming.items() if partition in self._positions}
        if not self._resuming:
            self._ask_at, self._had_leaders = time.monotonic() + SILENCE_SECONDS, False
        self._resuming |= dict.fromkeys(positions, False)
        lasts = {key: self.last_records.get(key) or LastRecord.unread(position) for key, position in positions.items()}
        return {partition: max(0, last.offset) for partition, last in lasts.items()}

    def seek(self, consumer: Consumer, partitions: Iterable[Partition]) -> None:
        """Have the client discard what it has fetched from these partitions, and resume them."""
        for partition, offset in self.resume({partition: self._positions[partition] for partition in partitions}).items():
            consumer.seek(TopicPartition(*partition, offset))

    def awaits_first(self, partition: Partition) -> bool:
        """Return whether nothing of this partition has been relied on since its last seek."""
        return self._resuming.get(partition) is False

    def check(self, consumer: Consumer, messages: list[Message]) -> list[Message]:
        """Return a poll's messages without the overlap.

        If a log has changed, it moves the position back and raises PositionMoved, or TopicChanged if the store starts over.
        Raises DependencyDown if the cluster or the store does not respond.
        """
        if not self._resuming:
            return messages
        return [message for message in messages if not self._is_overlap(consumer, message)]

    def _is_overlap(self, consumer: Consumer, message: Message) -> bool:
        partition, offset = partition_of(message), message.offset() or 0
        position = self._positions.get(partition)
        if partition not in self._resuming or position is None or (message.error() is not None and not is_end(message)):
            return False
        if offset >= position:
            if not self._resuming.pop(partition) and position > 0:
                self._check_absence(consumer, partition)
            return False
        if not is_end(message):
            self._check_record(partition, message)
            self._resuming[partition] = True
            return True
        # The high watermark of a new leader can lag for a moment. It answers no ListOffsets until then (KIP-207).
        with self._cluster() as topics:
            end = topics.offsets(*partition).stop
        if end < position:
            self._go_back(partition, f"it ends at offset {end}")
        return True

    def _check_record(self, partition: Partition, message: Message) -> None:
        """Check a record below the position. The client returns one before the last record if the log ended before that."""
        position, last = self._positions[partition], self.last_records.get(partition)
        if last is None and message.offset() == position - 1:
            self._adopt(partition, LastRecord.unread(position).after(message))
        elif last is None or message.offset() != last.offset or digest_of(message) != last.digest:
            self._go_back(partition, "the record that was read last is gone")

    def _check_absence(self, consumer: Consumer, partition: Partition) -> None:
        """Check a log that has no record where the last one was.

        Compaction or retention may have removed it, or its offset now belongs to a transaction marker or an aborted record.
        In the latter cases, something up to that offset is younger than the consumer's reading of it.
        """
        last = self.last_records.get(partition)
        if last is None:
            self._adopt(partition, LastRecord.unread(self._positions[partition]))
            return
        start, _ = consumer.get_watermark_offsets(TopicPartition(*partition), cached=True)
        if start > last.offset:  # The log has nothing up to that offset, as after a purge, so there is nothing to ask.
            return
        with self._cluster() as topics:
            younger = topics.offsets_at([partition], datetime.fromtimestamp((last.seen_ms + 2) / 1000, UTC)).get(partition)
        if younger is not None and younger <= last.offset:
            self._go_back(partition, f"offset {younger} was written after the consumer had passed it")

    def _adopt(self, partition: Partition, last: LastRecord) -> None:
        """Trust the log as it is now, for a position that has no last record yet."""
        if isinstance(self._store, KeepsLastRecords):
            self._store.skip(Step(*partition, last.position, last.position, last_record=last))
        self.last_records[partition] = last

    def _go_back(self, partition: Partition, evidence: str) -> None:
        position, store = self._positions[partition], self._store
        change = f"the log of {partition[0]}-{partition[1]} has changed below the position {position}: {evidence}"
        if isinstance(store, StartsOver):
            store.start_over()
            raise TopicChanged(f"{change}; everything is read again")
        with self._cluster() as topics:
            offsets = topics.offsets(*partition)
            offset = offsets.start
            if isinstance(store, Rewinds):
                offset = store.prepare_rewind(
                    self.last_records.get(partition), lambda time: topics.offsets_at([partition], time).get(partition, position)
                )
        offset = max(offsets.start, min(offset, position, offsets.stop))
        store.skip(Step(*partition, position, offset))
        self.last_records.pop(partition, None)
        log.error("%s. It is read again from offset %d", change, offset)
        raise PositionMoved(f"{partition[0]}-{partition[1]} continues at {offset}")

    def step(self, partition: Partition, to: Message | int) -> Step:
        """Return the step from the partition's position past a record, or over offsets that have none."""
        return step_to(partition, self._positions[partition], self.last_records.get(partition), to)

    def is_stuck(self, paused: Collection[Partition]) -> bool:
        """Return whether the client gets nothing from partitions that have leaders. Call it only when its queue is empty.

        A restored copy can have a lower leader epoch than the client has seen. The client then takes all metadata for outdated,
        and the broker refuses its fetches, so only a new client helps.
        """
        silent = [partition for partition in self._resuming if partition in self._positions and partition not in paused]
        if not silent or time.monotonic() < self._ask_at:
            return False
        had_leaders = self._had_leaders
        try:
            with self._cluster() as topics:
                topics.committed_ranges(silent)
        except DependencyDown:
            self._ask_at, self._had_leaders = time.monotonic() + SILENCE_SECONDS, False
            return False
        self._ask_at, self._had_leaders = time.monotonic() + RECONNECT_SECONDS, True
        return had_leaders

    @contextmanager
    def _cluster(self) -> Iterator[Topics]:
        """Yield a new admin client. It is rarely needed, and an older one may know leader epochs that no longer exist."""
        try:
            yield Topics(self._bootstrap_servers, self._group)
        except KafkaException as error:
            raise DependencyDown(f"no broker tells the offsets below the positions: {error.args[0].str()}") from error
