"""Reads a Kafka topic without a consumer group: its first and last offsets, its records, or the last record of each key."""

import math
import time
from collections.abc import Callable, Iterator
from typing import Generic, TypeVar

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData
from tinykraft_wire.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)
from tinykraft_wire.protocol.types import UUID, Records
from tinykraft_wire.record.batch import BatchHeader, iter_batches
from tinykraft_wire.record.records import Record, iter_records

from tinykraft_celery.cluster import Cluster, Placement
from tinykraft_celery.errors import Unavailable, check
from tinykraft_celery.link import Link
from tinykraft_celery.topics import Topic

EARLIEST, LATEST = -2, -1  # The special timestamps of a ListOffsets request.
FETCH_BYTES = 256 << 10  # A soft limit: a broker still returns a single batch that is larger.
LOOKUP_BYTES = 16 << 10
PAUSE_MAX_S = 1.0  # After a longer pause between two reads, the leader may have been away without a request noticing it.
T = TypeVar("T")


def offset_of(cluster: Cluster, placement: Placement, which: int, partition: int = 0) -> int:
    """Return a partition's log start offset if `which` is EARLIEST, or its end offset if it is LATEST.

    Any other value is a timestamp, for which it returns the first offset that is not older, or -1.
    """
    topic = ListOffsetsTopic(name=placement.name, partitions=[ListOffsetsPartition(partition_index=partition, timestamp=which)])
    request = ListOffsetsRequest(replica_id=-1, topics=[topic])
    result = cluster.ask(placement.leader(partition), request, ListOffsetsResponse).topics[0].partitions[0]
    check(result.error_code, "Describe", f"topic {placement.name}")
    return result.offset


def batches_in(records: Records | None) -> Iterator[tuple[BatchHeader, memoryview]]:
    assert records is None or isinstance(records, bytes | bytearray | memoryview), "a response is read into one buffer"
    return iter_batches(records or b"")


class Reader:
    """Reads partition 0 of a topic from its start. It is not thread-safe. Long polls use a connection outside the pool."""

    def __init__(self, cluster: Cluster, topic: Topic) -> None:
        self._cluster = cluster
        self.topic = topic
        self._topic_id: UUID | None = None  # If the topic has another id, the next `read` starts from its beginning.
        self._link: Link | None = None
        self._interrupted = False
        self._history_ms: int | None = None  # Set by `skip_to_end`. Records up to this timestamp are not read again.
        self._last: Record | None = None  # The record before the position.
        self._read_at = -math.inf  # When the last `read` ended, if it succeeded.
        self._placement: Placement | None = None  # The one that it used.
        self.position = 0
        self.at_end = False  # Whether the last `read` came to the end.

    def skip_to_end(self) -> None:
        placement = self._cluster.place(self.topic)
        self._topic_id, self.position = placement.id, offset_of(self._cluster, placement, LATEST)
        self._last = next(self.look_up([self.position - 1]), None) if self.position else None
        self._history_ms = max(int(time.time() * 1000), self._last.timestamp if self._last else 0)

    def rewind(self) -> None:
        self._topic_id = None

    def read(self, wait_s: float = 0) -> list[Record]:
        """Return the next records, waiting up to `wait_s`. If the topic is new or the position invalid, reset and return none.

        A log that went back may have reused offsets since, so after a failure or a pause the last record must still be there.
        """
        self.at_end = False
        read_at, self._read_at = self._read_at, -math.inf
        placement = self._cluster.place(self.topic)
        # Another thread's request may have met the broken connection, which has made the cluster look up the topic again.
        was_away = time.time() - read_at > PAUSE_MAX_S or placement != self._placement
        if was_away and self.position and (self._last is None or self._last not in self.look_up([self._last.offset])):
            self._go_back(placement)  # Compaction and retention can cause this too, which only costs time.
        records = self._read(placement, wait_s)
        if records:
            self._last = records[-1]
            if self._history_ms is not None:
                self._history_ms = max(self._history_ms, *(record.timestamp for record in records))
        self._read_at, self._placement = time.time(), placement
        return records

    def _go_back(self, placement: Placement) -> None:
        """Return to the start, or after `skip_to_end` to the first new record, so as not to replay old control commands."""
        if self._history_ms is None:
            self.rewind()
            return
        offsets = [offset_of(self._cluster, placement, which) for which in (LATEST, self._history_ms + 1)]
        self.position, self._last = min(offset for offset in (self.position, *offsets) if offset >= 0), None

    def _read(self, placement: Placement, wait_s: float) -> list[Record]:
        result = self._fetch(placement, self.position, FETCH_BYTES, wait_s) if placement.id == self._topic_id else None
        if result is None or result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
            start = offset_of(self._cluster, placement, EARLIEST)
            if result is not None and start <= self.position and self._history_ms is not None:
                self._go_back(placement)  # The position is beyond the end of a truncated log.
            else:
                self._topic_id, self.position, self._last = placement.id, start, None
            self.begin_again()
            return []
        check(result.error_code, "Read", f"topic {placement.name}")
        records = []
        for header, batch in batches_in(result.records):
            if not header.is_control:
                records += [record for record in iter_records(batch, header) if record.offset >= self.position]
            self.position = max(self.position, header.next_offset)
        self.at_end = self.position >= result.high_watermark or not result.records
        return records

    def begin_again(self) -> None:
        """A hook that is called when the position is reset, because the topic is new or the offset was out of range."""

    def look_up(self, offsets: list[int], partition: int = 0) -> Iterator[Record]:
        """Yield the records at these offsets in the order of the log, skipping those that have been deleted."""
        placement = self._cluster.place(self.topic)
        wanted_offsets, next_offset = set(offsets), 0
        for offset in sorted(wanted_offsets):
            if offset < next_offset:  # An earlier fetch has already covered this offset.
                continue
            result = self._fetch(placement, offset, LOOKUP_BYTES, 0, partition)
            if result.error_code != ErrorCode.OFFSET_OUT_OF_RANGE:
                check(result.error_code, "Read", f"topic {placement.name}")
            for header, batch in batches_in(result.records):
                yield from (record for record in iter_records(batch, header) if record.offset in wanted_offsets)
                next_offset = header.next_offset

    def _fetch(self, placement: Placement, offset: int, max_bytes: int, wait_s: float, partition: int = 0) -> PartitionData:
        partitions = [FetchPartition(partition=partition, fetch_offset=offset, partition_max_bytes=max_bytes)]
        topics = [FetchTopic(topic=placement.name, topic_id=placement.id, partitions=partitions)]
        request = FetchRequest(max_wait_ms=int(wait_s * 1000), min_bytes=1, max_bytes=max_bytes, topics=topics)
        if wait_s <= 0:
            response = self._cluster.ask(placement.leader(partition), request, FetchResponse)
        else:
            if self._link is None or self._link.address != placement.leader():
                self.close()
                self._link = self._cluster.link(placement.leader())
            if self._interrupted:  # `interrupt` may have run before this connection existed.
                self._link.interrupt()
            response = self._link.ask(request, FetchResponse, wait_s=wait_s)
        check(response.error_code, "Read", f"topic {placement.name}")
        if not response.responses:
            raise Unavailable(f"the broker throttles reading topic {placement.name}")
        return response.responses[0].partitions[0]

    def interrupt(self) -> None:
        """Abort the current long poll and all later ones. Any thread may call this."""
        self._interrupted = True
        if link := self._link:
            link.interrupt()

    def close(self) -> None:
        if self._link is not None:
            self._link.close()


class Table(Reader, Generic[T]):
    """A compacted topic as a dictionary `rows`, which maps each key to the result of `summarize` for its last record."""

    def __init__(self, cluster: Cluster, topic: Topic, summarize: Callable[[Record], T]) -> None:
        super().__init__(cluster, topic)
        self._summarize = summarize
        self.rows: dict[bytes, T] = {}

    def read(self, wait_s: float = 0) -> list[Record]:
        records = super().read(wait_s)
        for record in records:
            if record.value is None:
                self.rows.pop(record.key or b"", None)
            else:
                self.rows[record.key or b""] = self._summarize(record)
        return records

    def begin_again(self) -> None:
        self.rows.clear()
