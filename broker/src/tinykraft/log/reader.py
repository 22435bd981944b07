"""Finds places in one log's segments: the batches from an offset, the segments for a timestamp, and aborted transactions.

A slice is a byte range of whole batches in one segment file. The positions at which recent slices ended are cached, so a consumer
that continues there needs no index lookup. `replication` decides what a reader may see, `local_log` handles disk errors, and
`file_slice` reads the batches. `time_search` decodes them to find a timestamp. This corresponds to Kafka's ``LocalLog.read``.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import islice
from typing import NamedTuple

from tinykraft_wire.record.batch import BatchHeader, CorruptBatch, read_header

from tinykraft.log.file_slice import Batches, FileSlice, StaleSlice
from tinykraft.log.scan import scan_headers
from tinykraft.log.segment import Segment
from tinykraft.log.time_search import Search, search
from tinykraft.log.transactions import AbortedTransaction

ENDS_MAX = 16  # How many end positions of slices are cached.
SKIPPED_MAX = 2_000  # The most empty batches that one read skips.


class Readable(NamedTuple):
    """The bytes that a read without a size limit would return, and the offset at which their segment ends."""

    segment: Segment
    position: int
    size: int
    segment_end_offset: int


class LogReader:
    """Searches the log's live `segments`, and may raise OSError. `on_slice_failed` reports a slice's later read error."""

    def __init__(self, segments: Sequence[Segment], on_slice_failed: Callable[[Segment, int, OSError], None]) -> None:
        self._segments = segments
        self._on_slice_failed = on_slice_failed
        self._ends: dict[int, tuple[Segment, int]] = {}  # The cached ends of slices: next offset -> (segment, position).
        self.sliced = range(0)  # The offsets of the last slice, for its caller. No method here reads them.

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
        """Return the first headers of a result of `slice`, up to `end_offset` or a limit, and cache the position after them."""
        if not isinstance(batches, FileSlice):
            return [read_header(batches)]  # After a read error, a slice is a single batch, whose end is already cached.
        segment = self._segment_of(batches)
        begin = batches.position
        headers: list[BatchHeader] = []
        size = 0
        for _, header in scan_headers(segment.log, begin, begin + len(batches)):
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

    def _segment_of(self, batches: FileSlice) -> Segment:
        """Return the segment in whose file a slice lies. Raises StaleSlice if the log no longer has it."""
        for segment in reversed(self._segments):  # Most consumers read the newest segment.
            if segment.log is batches.log_file:
                return segment
        raise StaleSlice(f"{batches.log_file.path} is no longer a segment of its log")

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
