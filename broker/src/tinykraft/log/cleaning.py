"""Performs one round of compaction on one log, as a generator of short steps. A worker thread does segment reads and fsyncs.

The first pass reads the dirty (not yet compacted) part of the log to find the newest offset of each key. The second rewrites all
segments up to there, merging several into one, and swaps each result in. A round can be interrupted anywhere without harm.

The active segment is never touched, nor is anything that is not fsynced or not below the last stable offset. Each new segment
keeps its last batch, if necessary without records, so that recovery can tell which offsets the segment replaces. An aborted
transaction stays in the index as long as one of its batches remains.

`compaction` decides what remains of a batch, `cleaner` picks the log, and `local_log` swaps the segments. This corresponds to
Kafka's ``LogCleanerManager.cleanableOffsets`` and ``Cleaner.cleanSegments``.
"""

import contextlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

from tinykraft_wire.record.batch import BatchHeader, Buffer, CorruptBatch, check_crc, iter_batches, peek_size, read_header

from tinykraft.clock.slices import DiskSteps
from tinykraft.log.decoding import RECORDS_PER_STEP
from tinykraft.log.file_names import CLEANED
from tinykraft.log.index import RELATIVE_OFFSET_MAX
from tinykraft.log.log_config import compacts
from tinykraft.log.open_files import OpenFiles
from tinykraft.log.partition_log import PartitionLog
from tinykraft.log.producer_state import NO_OFFSET, PRODUCERS_PER_STEP
from tinykraft.log.segment import Segment
from tinykraft.storage.port import File, FsyncError, InUseError, OnDone

if TYPE_CHECKING:
    from tinykraft.log.compaction import Compaction, NewestOffsets

WINDOW_BYTES = 1 << 20  # How much of a segment is read at a time, unless a batch is larger.
# The most segments that are merged into one, since they are all swapped in a single turn of the event loop.
SEGMENTS_AT_ONCE = 20
# For sizing a step, a batch costs as much as this many records; and how many batches one system call writes.
RECORDS_PER_BATCH, BATCHES_PER_WRITE = 3, 256


class DirtyPart(NamedTuple):
    """The offsets that a round would compact for the first time, with the bytes before them (clean) and in them (dirty)."""

    start_offset: int
    end_offset: int
    clean_bytes: int
    dirty_bytes: int
    is_overdue: bool  # Whether the log is compacted whatever its dirty ratio.

    @property
    def ratio(self) -> float:
        return self.dirty_bytes / (self.clean_bytes + self.dirty_bytes)


def dirty_part(log: PartitionLog, high_watermark: int, now_ms: int, *, due_ms: int | None = None) -> DirtyPart | None:
    """Return the part of a log to compact, or None if too little is dirty. Times are wall times.

    The part ends before the first segment that is active, not fsynced, not stable or younger than min.compaction.lag.ms. It must
    exceed min.cleanable.dirty.ratio, unless it is older than max.compaction.lag.ms or has a record from `due_ms` or later.
    """
    start = max(log.first_dirty_offset, log.log_start_offset)
    bound = min(log.last_stable_offset(high_watermark), log.persisted_end_offset)
    config = log.config
    overdue_before_ms = now_ms - config.max_compaction_lag_ms
    end, clean_bytes, dirty_bytes, is_overdue = start, 0, 0, False
    for segment, following in pairwise(log.segments):
        if following.base_offset <= start:
            clean_bytes += segment.size
            continue
        is_young = config.min_compaction_lag_ms > 0 and segment.largest_timestamp() > now_ms - config.min_compaction_lag_ms
        if following.base_offset > bound or is_young:
            break
        end = following.base_offset
        dirty_bytes += segment.size
        is_overdue = is_overdue or (overdue_before_ms > 0 and 0 < segment.first_batch_timestamp() < overdue_before_ms)
        is_overdue = is_overdue or (due_ms is not None and segment.largest_timestamp() >= due_ms)
    if not dirty_bytes:
        return None
    found = DirtyPart(start, end, clean_bytes, dirty_bytes, is_overdue)
    return found if is_overdue or found.ratio > config.min_cleanable_dirty_ratio else None


class Cleaning:
    """One round of compaction. Run `steps` one by one while `is_as_expected` holds; they may raise OSError and KafkaError."""

    def __init__(
        self,
        files: OpenFiles,
        log: PartitionLog,
        part: DirtyPart,
        now_ms: int,
        keeps_tombstones: bool,
        *,
        marker_retention_ms: int | None = None,
    ) -> None:
        from tinykraft.log.compaction import AbortedLookup  # noqa: PLC0415 - A broker starts sooner without this module.

        self.log = log
        # Set when the round ends: the size of the transaction markers that remain although their transactions have no batch left.
        self.spare_marker_bytes = 0
        self._keeps_tombstones = keeps_tombstones
        self._marker_retention_ms = marker_retention_ms
        self._aborted = AbortedLookup(log.aborted_among)
        self._files = files
        self._part = part
        self._now_ms = now_ms
        # The segments that the log should begin with, and its count of truncations, to detect changes by others.
        self._segments = [segment for segment in log.segments[:-1] if segment.base_offset < part.end_offset]
        self._cuts = log.durability.cuts
        self.steps = self._clean()

    @property
    def is_as_expected(self) -> bool:
        """Whether the round may go on: the log is open and still compacted, and was not truncated and lost no segment."""
        log = self.log
        is_cut = log.durability.closed or log.durability.cuts != self._cuts
        return compacts(log.config) and not is_cut and log.segments[: len(self._segments)] == self._segments

    def discard(self) -> None:
        """Delete the unfinished segment. If the log is closed, its path may be reused, so the next start deletes the files."""
        with contextlib.suppress(InUseError):  # The next round deletes it before it writes.
            self._remove_unfinished()

    def _remove_unfinished(self) -> None:
        if self.log.cleaned is not None and not self.log.durability.closed:
            self.log.cleaned.remove()
        self.log.cleaned = None

    def _clean(self) -> DiskSteps:
        """Yield the steps of the round. It begins by noting each producer's last batch, which must stay in the log."""
        from tinykraft.log.compaction import Compaction, NewestOffsets  # noqa: PLC0415 - As above.

        self._remove_unfinished()
        log, config = self.log, self.log.config
        newest = NewestOffsets(self._part.start_offset)
        last_offsets: dict[int, int] = {}
        epochs: dict[int, int] = {}
        for producer_id, entry in log.producers.frozen().items():
            last_offsets[producer_id] = entry.batches[-1].last_offset if entry.batches else NO_OFFSET
            epochs[producer_id] = entry.epoch
            if len(epochs) % PRODUCERS_PER_STEP == 0:
                yield None
        ends = [*(segment.base_offset for segment in self._segments[1:]), self._part.end_offset]
        # First pass: map each key to its newest offset, as far as the map has room.
        for segment, end in zip(tuple(self._segments), ends, strict=True):
            if end > self._part.start_offset and not newest.is_full:
                yield from self._read(segment, partial(self._take_keys, newest))
        if not newest.is_full:
            newest.end_offset = self._part.end_offset
        compaction = Compaction(
            newest,
            last_offsets,
            now_ms=self._now_ms,
            delete_retention_ms=config.delete_retention_ms,
            keeps_tombstones=self._keeps_tombstones,
            epochs=epochs,
            marker_retention_ms=self._marker_retention_ms,
        )
        # Second pass: rewrite every segment that begins before the end of the map.
        due = deque(segment for segment in self._segments if segment.base_offset < newest.end_offset)
        while due:
            yield from self._rewrite(due, compaction)
        log.first_dirty_offset = newest.end_offset
        self.spare_marker_bytes = compaction.spare_marker_bytes

    def _take_keys(self, newest: "NewestOffsets", header: BatchHeader, batch: Buffer) -> Iterator[None]:
        return newest.add(header, batch, is_aborted=self._aborted.find(header) is not None)

    def _read(self, segment: Segment, take: Callable[[BatchHeader, Buffer], Iterator[None]]) -> DiskSteps:
        """Pass every batch of a segment to `take`. Raises CorruptBatch if one is damaged."""
        position, length, cost = 0, WINDOW_BYTES, 0
        while position < segment.size:
            yield from _await_io(partial(self._files.storage.read_soon, segment.log.get(), length, position))
            window = segment.log.pread(length, position)
            start = position
            for header, batch in iter_batches(window):
                check_crc(batch, header)
                yield from take(header, batch)
                position += header.size
                # The decompressed size is not known in advance, so a compressed batch counts as a whole step.
                cost += RECORDS_PER_STEP if header.codec else RECORDS_PER_BATCH + header.records_count
                if cost >= RECORDS_PER_STEP:
                    cost = 0
                    yield None
            length = WINDOW_BYTES
            # The window held no whole batch: read exactly that batch next, unless its length is impossible.
            if position == start:
                length = peek_size(window) or 0
                if length <= len(window) or position + length > segment.size:
                    raise CorruptBatch(f"{segment.log.path} has no whole batch at {position}")

    def _rewrite(self, due: deque[Segment], compaction: "Compaction") -> DiskSteps:
        """Merge what remains of the next segments in `due` into one new segment, fsync it, and swap it in."""
        config, directory, base_offset = self.log.config, self.log.directory, due[0].base_offset
        cleaned = self.log.cleaned = Segment(
            self._files,
            directory,
            base_offset,
            index_interval_bytes=config.index_interval_bytes,
            created_ms=due[0].created_ms,
            suffix=CLEANED,
        )
        cleaned.create()
        output = _Output(cleaned)
        group: list[Segment] = []
        while due and (not group or (len(group) < SEGMENTS_AT_ONCE and self._has_room(cleaned, due[0]))):
            group.append(due.popleft())
            yield from self._read(group[-1], partial(self._write, output, compaction))
            output.flush()
        if output.gone is not None:  # Keep the segment's last batch, without its records.
            output.add(compaction.emptied(output.gone))
            output.flush()
        cleaned.seal()
        files = [cleaned.log, cleaned.offset_index.file, cleaned.time_index.file]
        files += [cleaned.aborted.file] if cleaned.aborted is not None else []
        yield from _await_io(partial(self._fsync, self._files.one_by_one(files)))
        cleaned.indexes_durable = True
        if cleaned.aborted is not None:
            cleaned.aborted.durable_changes = cleaned.aborted.changes
        # From here on these files may be the only copy, so `discard` must not delete them.
        self.log.cleaned = None
        self.log.replace(group, cleaned)
        first = self._segments.index(group[0])
        self._segments[first : first + len(group)] = [cleaned]
        yield from _await_io(lambda done: self._files.storage.fsync_soon((), done, [directory]))

    def _has_room(self, cleaned: Segment, segment: Segment) -> bool:
        """Return whether `segment` fits into the new one even if compaction removes nothing from it."""
        config, segments = self.log.config, self.log.segments
        end_offset = segments[segments.index(segment) + 1].base_offset
        return (
            cleaned.size + segment.size <= config.segment_bytes
            and cleaned.offset_index.size_bytes + segment.offset_index.size_bytes <= config.segment_index_bytes
            and cleaned.time_index.size_bytes + segment.time_index.size_bytes <= config.segment_index_bytes
            and end_offset - cleaned.base_offset <= RELATIVE_OFFSET_MAX
        )

    def _write(self, output: "_Output", compaction: "Compaction", header: BatchHeader, batch: Buffer) -> Iterator[None]:
        aborted = self._aborted.find(header)
        # An abort stays in the index while its transaction has batches left.
        if aborted is not None and header.is_control and compaction.has_remains(header.producer_id):
            output.segment.add_aborted(aborted)
        remains = yield from compaction.compact(header, batch, is_aborted=aborted is not None)
        output.gone = header if remains is None else None
        if remains is not None:
            output.add(remains)

    def _fsync(self, files: Iterable[File], done: OnDone) -> None:
        """Fsync the new files. Nothing else depends on them, so a lack of space here does not fail the log directory."""

        def synced(error: OSError | None) -> None:  # An FsyncError always fails the directory, so pass on a plain OSError.
            done(OSError(error.errno, error.strerror, error.filename) if isinstance(error, FsyncError) else error)

        self._files.storage.fsync_soon(files, synced)


class _Output:
    """Buffers the batches of a new segment for larger writes. `gone` is the header of the last batch if it was dropped whole."""

    def __init__(self, segment: Segment) -> None:
        self.segment = segment
        self.gone: BatchHeader | None = None
        self._batches: list[Buffer] = []
        self._size = 0

    def add(self, batch: Buffer) -> None:
        # Copy it: a view would keep its whole read window in memory.
        self._batches.append(bytes(batch))
        self._size += len(batch)
        if len(self._batches) >= BATCHES_PER_WRITE or self._size >= WINDOW_BYTES:
            self.flush()

    def flush(self) -> None:
        if self._batches:
            self.segment.append([read_header(batch) for batch in self._batches], self._batches)
            self._batches, self._size = [], 0


def _await_io(begin: Callable[[OnDone], None]) -> DiskSteps:
    """Start an I/O operation, and yield until it has finished. Raises OSError if it failed."""
    failures: list[OSError] = []

    def wait(resume: Callable[[], None]) -> None:
        def done(error: OSError | None) -> None:
            if error is not None:
                failures.append(error)
            resume()

        begin(done)

    yield wait
    for failure in failures:
        raise failure
