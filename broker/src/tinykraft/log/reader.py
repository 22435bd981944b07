"""Searches one log: for batches by offset, for records by timestamp, and for the aborted transactions in a range of offsets.

A slice is a byte range of whole batches in one segment file. The positions at which recent slices ended are cached, so a consumer
that continues there needs no index lookup. `replication` decides what a reader may see, `local_log` handles disk errors, and
`file_slice` reads the batches. This corresponds to Kafka's ``LocalLog.read`` and ``UnifiedLog.fetchOffsetByTimestamp``.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import islice
from typing import NamedTuple

from tinykraft_wire.record.batch import BatchHeader, CorruptBatch

from tinykraft.clock.slices import Steps
from tinykraft.log.decoding import decompressed
from tinykraft.log.file_slice import Batches, FileSlice
from tinykraft.log.record_scan import list_records, timestamp_of
from tinykraft.log.scan import scan_headers
from tinykraft.log.segment import Segment
from tinykraft.log.transactions import AbortedTransaction

ENDS_MAX = 16  # How many end positions of slices are cached.
SKIPPED_MAX = 2_000  # The most empty batches that one read skips.


class Readable(NamedTuple):
    """The bytes that a read without a size limit would return, and the offset at which their segment ends."""

    segment: Segment
    position: int
    size: int
    segment_end_offset: int


class TimestampOffset(NamedTuple):
    timestamp: int
    offset: int
    leader_epoch: int


# A generator that decodes batches which are already read, yielding to the event loop, and returns the record that it finds.
Search = Steps[TimestampOffset | None]


class LogReader:
    """Searches the log's live `segments`, and may raise OSError. `on_slice_failed` reports a slice's later read error."""

    def __init__(self, segments: Sequence[Segment], on_slice_failed: Callable[[Segment, int, OSError], None]) -> None:
        self._segments = segments
        self._on_slice_failed = on_slice_failed
        self._ends: dict[int, tuple[Segment, int]] = {}  # The cached ends of slices: next offset -> (segment, position).
        self.sliced = range(0)  # The offsets of the last slice.

    def forget(self) -> None:
        """Clear the cached positions, because segments were truncated, removed or replaced."""
        self._ends.clear()

    def slice(self, offset: int, max_bytes: int, upper_offset: int, log_end_offset: int, *, at_least_one: bool) -> Batches | None:
        """Return whole batches of one segment, from the one that holds `offset` and below `upper_offset`, or None.

        They fit into `max_bytes`, except that `at_least_one` allows one larger batch. Normally the result is a `FileSlice`, which
        is not read yet. In a range that had a read error, one batch is read now and returned as bytes.
        """
        if offset >= upper_offset or (max_bytes <= 0 and not at_least_one):
            return None
        found = self._locate(offset)
        if found is None:
            return None
        segment, position = found
        end, next_offset = self._end_position(segment, upper_offset, log_end_offset)
        limit = min(end, position + max(0, max_bytes))
        if segment.suspect and segment.is_suspect(position, limit):  # Stop in front of bytes that had a read error before.
            limit = max(position, segment.suspect.start)
        if limit < end:
            # Not everything fits: end at the last batch boundary within the limit.
            end, header = segment.last_boundary(position, limit)
            next_offset = header.base_offset
            if end == position:  # Not even the first batch fits.
                if header.size > max_bytes and not at_least_one:
                    return None
                end, next_offset = position + header.size, header.next_offset
        if end == position:
            return None
        self._cache_end(next_offset, segment, end)
        self.sliced = range(offset, next_offset)
        if segment.suspect and segment.is_suspect(position, end):
            return segment.read_suspect(position, end)
        return FileSlice(segment.log, position, end - position, partial(self._on_slice_failed, segment))

    def readable(self, offset: int, upper_offset: int, log_end_offset: int) -> Readable | None:
        """Return where the batches from `offset` to `upper_offset` or the end of their segment lie, or None."""
        found = self._locate(offset) if offset < upper_offset else None
        if found is None:
            return None
        segment, position = found
        end, _ = self._end_position(segment, upper_offset, log_end_offset)
        _, segment_end_offset = self._end_position(segment, log_end_offset, log_end_offset)
        return Readable(segment, position, end - position, segment_end_offset)

    def segment_number(self, offset: int) -> int:
        """Return the number of the last segment that begins at or before `offset`, or 0."""
        return max(bisect_right(self._segments, offset, key=lambda segment: segment.base_offset) - 1, 0)

    def headers_in_slice(self, batches: Batches, end_offset: int, max_bytes: int, max_count: int) -> list[BatchHeader]:
        """Return the first headers of the last slice, up to `end_offset` or a limit, and cache the position after them."""
        segment, end = self._ends[self.sliced.stop]
        headers: list[BatchHeader] = []
        size, begin = 0, end - len(batches)
        for _, header in scan_headers(segment.log, begin, end):
            if headers and size + header.size > max_bytes:
                break
            headers.append(header)
            size += header.size
            if header.next_offset >= end_offset or len(headers) >= max_count:
                break
        if not headers:
            raise CorruptBatch(f"{segment.log.path} has no batch at {begin}")
        self._cache_end(headers[-1].next_offset, segment, begin + size)
        return headers

    def aborted_among(self, offsets: range) -> list[AbortedTransaction]:
        """Return the aborted transactions that overlap `offsets`, ordered by their markers, which may be in later segments."""
        found: list[AbortedTransaction] = []
        first = self.segment_number(offsets.start)
        for segment in islice(self._segments, first, None):
            if segment.aborted is not None and segment.aborted.collect(offsets.start, offsets.stop, found):
                break
        return found

    def skip_empty(self, offset: int, upper_offset: int) -> int:
        """Return where a consumer's read from `offset` should begin: past emptied batches, but at most at the last batch.

        Compaction can leave a whole slice without records, and kafkajs and kafka-go never get past such a response.
        """
        for header in islice(self._headers_from(offset), SKIPPED_MAX):
            if header.base_offset >= upper_offset:
                break
            offset = max(offset, header.base_offset)
            if header.records_count:
                break
        return offset

    def _headers_from(self, offset: int) -> Iterator[BatchHeader]:
        if found := self._locate(offset):
            first, position = found
            for segment in islice(self._segments, self._segments.index(first), None):
                yield from (header for _, header in scan_headers(segment.log, position if segment is first else 0, segment.size))

    def _locate(self, offset: int) -> tuple[Segment, int] | None:
        """Return the segment and position of the batch that holds `offset`, or of the next one; None past the log's end."""
        known = self._ends.get(offset)
        # A cached position at the end of a sealed segment is of no use: the batch is in a later segment.
        if known is not None and (known[0] is self._segments[-1] or known[1] < known[0].size):
            return known
        number = self.segment_number(offset)
        while number < len(self._segments):
            found = self._segments[number].position_of(offset)
            if found is not None:
                return self._segments[number], found[0]
            # Offsets may be missing at a segment's end; the next one continues.
            number += 1
        return None

    def _end_position(self, segment: Segment, upper_offset: int, log_end_offset: int) -> tuple[int, int]:
        """Return the position in a segment at which the batches below `upper_offset` end, and the offset there."""
        segments = self._segments
        if segment is segments[-1]:
            if upper_offset >= log_end_offset:
                return segment.size, log_end_offset
        else:
            following = segments[bisect_right(segments, segment.base_offset, key=lambda other: other.base_offset)]
            if following.base_offset <= upper_offset:
                return segment.size, following.base_offset
        known = self._ends.get(upper_offset)
        if known is not None and known[0] is segment:
            return known[1], upper_offset
        found = segment.position_of(upper_offset)
        return (found[0] if found is not None else segment.size), upper_offset

    def _cache_end(self, offset: int, segment: Segment, position: int) -> None:
        self._ends[offset] = segment, position
        if len(self._ends) > ENDS_MAX:
            del self._ends[next(iter(self._ends))]

    def offset_for_timestamp(self, timestamp: int, offsets: range) -> Search:
        segments = (segment for segment in self._segments if segment.largest_timestamp() >= timestamp)
        return search(segments, timestamp, offsets)

    def max_timestamp_offset(self, offsets: range) -> Search:
        """Start a search for the first record with the largest timestamp. Its result is None unless that is in `offsets`."""
        best = max(self._segments, key=lambda segment: (segment.max_timestamp, -segment.base_offset))
        segments = [best] if best.max_timestamp >= 0 else []
        return search(segments, best.max_timestamp, offsets)


def search(segments: Iterable[Segment], timestamp: int, offsets: range) -> Search:
    """Read the batch that should have the first record in `offsets` at or after `timestamp`, and return the search in it.

    If the log starts inside that batch, its matching records may all be deleted, so the next candidate is read as well.
    """
    batches = []
    for header, batch in (found for segment in segments for found in segment.batches_since(timestamp, offsets.start)):
        batches.append((header, batch))
        if header.base_offset >= offsets.start:
            break
    return _first_record(batches, timestamp, offsets)


def _first_record(batches: list[tuple[BatchHeader, bytes]], timestamp: int, offsets: range) -> Search:
    """Decode the batches in steps, and return the first record in `offsets` at or after `timestamp`, or None."""
    for header, batch in batches:
        payload = yield from decompressed(batch, header)
        for step, records in enumerate(list_records(payload, header)):
            if step:
                yield
            for record in records:
                record_timestamp = timestamp_of(header, record.timestamp_delta)
                offset = header.base_offset + record.offset_delta
                if record_timestamp >= timestamp and offset >= offsets.start:
                    # Only the match is compared with the end, because a client can store records with wrong offsets before it.
                    if offset >= offsets.stop:
                        return None
                    return TimestampOffset(record_timestamp, offset, header.partition_leader_epoch)
        if header.base_offset in offsets and header.last_offset in offsets:
            # The client overstated the max timestamp (docs/adr/0137). A consumer that starts here misses nothing.
            return TimestampOffset(header.max_timestamp, header.last_offset, header.partition_leader_epoch)
    return None
