"""Makes a consumer's Fetch as demanding as Apache Kafka's, for brokers with `request.strict.enable` (docs/adr/0028).

The records end at the size limit, even within a batch. The aborted transactions reach beyond those records, and only the bytes
within a partition's limit end a wait. Clients have had bugs in these cases, which a test broker must not hide.
Source: ``LogSegment.read``, ``LocalLog.addAbortedTransactions``, ``DelayedFetch``.
"""

from collections.abc import Sequence

from tinykraft.log.file_slice import FileSlice
from tinykraft.replication.follower_session import PartitionKey
from tinykraft.replication.partition import Partition
from tinykraft.server.fetching.fetch_readers import Found


class StrictFetch:
    """Applies Kafka's rules to the reads of one request."""

    def __init__(self, min_bytes: int, *, read_committed: bool) -> None:
        self._min_bytes = min_bytes
        self._read_committed = read_committed
        # The base offset of the segment in which each partition's fetch offset lay when the request arrived.
        self._first_segments: dict[PartitionKey, int] = {}
        # How many bytes each partition's last read counts towards min_bytes.
        self._counted_bytes: dict[PartitionKey, int] = {}

    def adjust(self, found: Found, partition: Partition, max_bytes: int) -> None:
        """Turn the whole batches that were just read with the limit `max_bytes` into Kafka's result. Raises KafkaError."""
        log = partition.log
        offset = found.wanted.fetch_offset
        end_offset = partition.last_stable_offset if self._read_committed else partition.high_watermark
        readable = log.readable(offset, end_offset)
        if readable is not None:
            # After a read error, the bytes that follow the batches may be the damaged ones.
            if isinstance(found.batches, FileSlice) and not readable.segment.suspect:
                found.size = max(found.size, min(max_bytes, readable.size))
                found.batches = found.batches.part(0, found.size)
            if found.aborted is not None:
                until_indexed = log.aborted_until_indexed(offset, readable, found.size)
                # An index is only a hint, so a damaged one must not shorten the list.
                found.aborted = max(found.aborted, until_indexed, key=len)

        first_segment = self._first_segments.setdefault(found.key, log.segment_base_offset(offset))
        is_in_older_segment = offset < end_offset and first_segment < log.segment_base_offset(end_offset)
        if is_in_older_segment or offset > end_offset:
            # Kafka ends the wait: an older segment cannot grow, and an offset past the end may mean a truncated log.
            self._counted_bytes[found.key] = self._min_bytes
        else:
            self._counted_bytes[found.key] = 0 if readable is None else min(readable.size, found.wanted.max_bytes)

    def has_enough(self, found: Sequence[Found], *, has_waited: bool) -> bool:
        """Whether min_bytes are available. A first batch that exceeds its limit counts in full only if it is there at once."""
        if not has_waited and sum(result.size for result in found) >= self._min_bytes:
            return True
        return sum(self._counted_bytes.values()) >= self._min_bytes
