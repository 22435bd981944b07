"""Fetches records from partition leaders for the console consumer, in offset order within each partition.

A partition's position is the offset after the last record that was returned or skipped. Control batches are skipped, and so are
aborted transactions with read_committed.
"""

import time
from collections import deque
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from tinykraft_wire.client.aborted import AbortedBatches
from tinykraft_wire.client.retriable import STALE_METADATA, error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData
from tinykraft_wire.record.batch import TimestampType, check_crc, iter_batches
from tinykraft_wire.record.records import Record, iter_records

from tinykraft.cli.client import offsets
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.offsets import TopicPartition, by_leader, list_offsets
from tinykraft.cli.client.retrying import PAUSE_S
from tinykraft.cli.failures import Unavailable, check

# The newest Fetch version that uses topic names instead of topic ids.
FETCH_VERSION = 12
# Added to the fetch's maximum wait to get the request timeout.
RESPONSE_MARGIN_S = 30.0
# How long to retry while leaders are unavailable.
UNAVAILABLE_S = 60.0
RESETS = {"earliest": offsets.EARLIEST, "latest": offsets.LATEST}


class Consumed(NamedTuple):
    topic: str
    partition: int
    timestamp_type: TimestampType
    record: Record
    delivery_count: int | None = None  # Only a share group counts deliveries.


class FetcherSettings(NamedTuple):
    """The fetch settings of Kafka's consumer. `auto_offset_reset` is earliest, latest or none."""

    auto_offset_reset: str = "latest"
    min_bytes: int = 1
    max_bytes: int = 50 << 20
    partition_max_bytes: int = 1 << 20
    max_wait_ms: int = 500
    read_committed: bool = False


class Fetcher:
    """Fetches records from the leaders of partitions, in offset order for each partition."""

    def __init__(self, cluster: Cluster, settings: FetcherSettings) -> None:
        self._cluster, self._settings = cluster, settings
        self._isolation = offsets.READ_COMMITTED if settings.read_committed else offsets.READ_UNCOMMITTED
        self._leaders: dict[str, dict[int, int]] = {}  # The leader's broker id, by topic and partition.
        self._ready: deque[Iterator[Consumed]] = deque()  # Fetched records not yet returned, one iterator per partition.
        self._unavailable_since: float | None = None
        self.positions: dict[TopicPartition, int] = {}

    def assign(self, positions: dict[TopicPartition, int | None]) -> None:
        """Replace the assigned partitions and discard fetched records. A position of None applies auto.offset.reset."""
        self._ready.clear()
        self.positions = {partition: offset for partition, offset in positions.items() if offset is not None}
        self.reset([partition for partition, offset in positions.items() if offset is None])

    def reset(self, partitions: Iterable[TopicPartition]) -> None:
        """Move these partitions to the position that auto.offset.reset chooses. Raises KafkaError if it is `none`."""
        wanted = list(partitions)
        if not wanted:
            return
        time_wanted = RESETS.get(self._settings.auto_offset_reset)
        if time_wanted is None:
            names = ", ".join(f"{topic}-{index}" for topic, index in wanted)
            raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, f"no committed offset for {names}, and auto.offset.reset=none")
        self.positions |= list_offsets(self._cluster, wanted, time_wanted, self._isolation)

    def poll(self, max_wait_ms: int) -> Iterator[Consumed]:
        """Yield the records that arrive within the wait, if any. Positions advance as the iterator is consumed."""
        if not self._ready:
            self._fetch(min(max_wait_ms, self._settings.max_wait_ms))
        while self._ready:
            for consumed in self._ready[0]:
                self.positions[consumed.topic, consumed.partition] = consumed.record.offset + 1
                yield consumed
            self._ready.popleft()

    def _fetch(self, max_wait_ms: int) -> None:
        """Fetch from all leaders in parallel. If one has moved or is down, refresh the leaders, for up to UNAVAILABLE_S."""
        try:
            self._ask_leaders(max_wait_ms)
        except (Unavailable, KafkaError) as error:
            if isinstance(error, KafkaError) and error.code not in STALE_METADATA:
                raise
            now = time.monotonic()
            self._unavailable_since = self._unavailable_since or now
            if now - self._unavailable_since > UNAVAILABLE_S:
                raise
            self._leaders.clear()
            time.sleep(PAUSE_S)
        else:
            self._unavailable_since = None

    def _ask_leaders(self, max_wait_ms: int) -> None:
        if not self.positions:
            time.sleep(max_wait_ms / 1000)
            return
        for topic in {topic for topic, _ in self.positions} - self._leaders.keys():
            self._leaders[topic] = self._cluster.leaders(topic)
        pending = []
        for leader, topics in by_leader(sorted(self.positions), self._leaders).items():
            connection = self._cluster.node(leader)
            request = self._request(topics, max_wait_ms)
            timeout_s = max_wait_ms / 1000 + RESPONSE_MARGIN_S
            pending.append((connection, connection.begin(request, timeout_s=timeout_s, version_max=FETCH_VERSION)))
        failed: KafkaError | Unavailable | None = None
        for connection, sent in pending:
            try:
                response = connection.wait(sent, FetchResponse)
                check(response.error_code, f"fetching from {connection.address}")
                for result in response.responses:
                    for data in result.partitions:
                        self._take(result.topic, data)
            except (KafkaError, Unavailable) as error:
                failed = error
        if failed is not None:
            raise failed

    def _request(self, topics: dict[str, list[int]], max_wait_ms: int) -> FetchRequest:
        return FetchRequest(
            max_wait_ms=max_wait_ms,
            min_bytes=self._settings.min_bytes,
            max_bytes=self._settings.max_bytes,
            isolation_level=self._isolation,
            topics=[
                FetchTopic(
                    topic=topic,
                    partitions=[
                        FetchPartition(
                            partition=index,
                            fetch_offset=self.positions[topic, index],
                            partition_max_bytes=self._settings.partition_max_bytes,
                        )
                        for index in indexes
                    ],
                )
                for topic, indexes in topics.items()
            ],
        )

    def _take(self, topic: str, data: PartitionData) -> None:
        """Queue one partition's fetched records for `poll`, or reset its position if that is out of range."""
        partition = (topic, data.partition_index)
        code = error_of(data.error_code)
        if code is ErrorCode.OFFSET_OUT_OF_RANGE:
            self.reset([partition])
            return
        check(code, f"{topic}-{data.partition_index}")
        if data.records:
            assert isinstance(data.records, memoryview), "records are a view of the frame they came in"
            aborted = AbortedBatches(data.aborted_transactions if self._settings.read_committed else None)
            self._ready.append(self._records(partition, data.records, aborted))

    def _records(self, partition: TopicPartition, data: memoryview, aborted: AbortedBatches) -> Iterator[Consumed]:
        """Yield the records at and after the partition's position."""
        for header, batch in iter_batches(data):
            check_crc(batch, header)
            is_aborted = aborted.is_aborted(header, batch)  # Called for every batch, since it tracks transactions.
            if header.next_offset <= self.positions[partition]:
                continue
            if not (header.is_control or is_aborted):
                for record in iter_records(batch, header):
                    if record.offset >= self.positions[partition]:
                        yield Consumed(*partition, header.timestamp_type, record)
            # Advance past skipped records too.
            self.positions[partition] = header.next_offset
