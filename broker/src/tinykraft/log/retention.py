"""Decides which segments at the front of a log can be deleted: by age, by size, or because the log start offset passed them.

Only whole segments are deleted, and `local_log` does the deleting. This corresponds to Kafka's
``UnifiedLog.deleteOldSegments`` and ``maybeIncrementLogStartOffset``.

The header of a batch that was stored unchecked may understate its max timestamp, and nothing on disk says which batches those
are. So a segment that has expired by its headers needs one of three further proofs (docs/adr/0137):
- this process has checked all of its batches itself, as the leader;
- its file is old enough: no valid record is newer than the modification time plus message.timestamp.after.max.ms; or
- `scan_expired` has read the timestamps of its records.
"""

import contextlib
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.record.batch import NO_TIMESTAMP, BatchHeader

from tinykraft.clock.slices import DiskSteps, Steps
from tinykraft.log.decoding import decompressed
from tinykraft.log.log_config import LogConfig
from tinykraft.log.open_files import LogFile
from tinykraft.log.record_scan import SCANNED_PER_STEP, timestamp_of, walk_in_steps
from tinykraft.log.scan import BATCH_WINDOW_BYTES, BATCHES_PER_STEP, BYTES_PER_STEP, scan_batches
from tinykraft.log.segment import Segment
from tinykraft.storage.port import ReadError


@dataclass
class _Scan:
    """The largest timestamp of a segment's records before the byte `position`."""

    position: int = 0
    newest: int = NO_TIMESTAMP


class Retention:
    def __init__(self, segments: Sequence[Segment], own_start_offset: int = sys.maxsize) -> None:
        self._segments = segments
        # All batches from this offset on were appended by this process as the leader. Its log keeps this up to date.
        self.own_start_offset = own_start_offset
        self._scans: dict[Segment, _Scan] = {}
        self._work = 0.0  # How much was scanned since a scan last yielded, in steps.

    def forget(self) -> None:
        """Discard what was scanned, because the log was truncated."""
        self._scans = {}

    def count_before(self, offset: int) -> int:
        """Return how many segments end at or before `offset`. The last segment, which is still written to, never counts."""
        count = 0
        while count + 1 < len(self._segments) and self._segments[count + 1].base_offset <= offset:
            count += 1
        return count

    def first_is_due(self, config: LogConfig, now_ms: int, high_watermark: int, log_end_offset: int) -> bool:
        """Return whether the oldest segment is committed and beyond retention.ms or retention.bytes. `now_ms` is wall time."""
        first = self._segments[0]
        end = self._segments[1].base_offset if len(self._segments) > 1 else log_end_offset
        if end > high_watermark or not first.size:
            return False
        too_old = _seems_expired(first, config, now_ms) and self._has_expired(first, config, now_ms)
        # A negative limit means no limit. By size, the oldest segment goes only if the others alone still reach retention.bytes.
        return too_old or 0 <= config.retention_bytes <= sum(segment.size for segment in self._segments[1:])

    def _has_expired(self, segment: Segment, config: LogConfig, now_ms: int) -> bool:
        if not self._needs_scan(segment, config, now_ms):
            return True
        scan = self._scans.get(segment)
        return scan is not None and scan.position == segment.size and now_ms - scan.newest > config.retention_ms

    def _needs_scan(self, segment: Segment, config: LogConfig, now_ms: int) -> bool:
        """Return whether a segment that has expired by its headers could still hold a record that has not."""
        # The setting cannot change while the broker runs.
        if config.checks_every_record and segment.base_offset >= self.own_start_offset:
            return False
        newest_possible = segment.modified_ms() + config.message_timestamp_after_max_ms
        return now_ms - newest_possible <= config.retention_ms

    def scan_expired(self, config: LogConfig, now_ms: int, most: int, *, may_wait: bool = False) -> DiskSteps:
        """Read those of the first `most` segments that `first_is_due` cannot judge otherwise. Raises OSError.

        The log may change between the steps, but the caller must stop if it is closed. With `may_wait`, a step may yield a
        `Wait` for `Slices.add_disk_steps`. Without it, the scan blocks on the disk.
        """
        first = self._segments[:most]
        scans = self._scans = {segment: self._scans.get(segment) or _Scan() for segment in first}
        for segment in first:
            if not _seems_expired(segment, config, now_ms):
                return
            if self._needs_scan(segment, config, now_ms):
                for step in self._scan(segment, scans[segment]):
                    yield step if may_wait else None
                    if self._scans is not scans or self._segments[: len(first)] != first:
                        return
            if not self._has_expired(segment, config, now_ms):
                return

    def _scan(self, segment: Segment, scan: _Scan) -> DiskSteps:
        """Continue a scan to the segment's end. What cannot be read counts as written when the file was last modified."""
        while scan.position < segment.size:  # The active segment may grow between the steps.
            end = segment.size
            with contextlib.suppress(ReadError):
                yield from self._scan_up_to(end, segment, scan)
            if scan.position < end:
                scan.newest = max(scan.newest, segment.modified_ms())
                scan.position = end

    def _scan_up_to(self, end: int, segment: Segment, scan: _Scan) -> DiskSteps:
        yield from _load_window(segment.log, scan.position)
        loaded_end = scan.position + BATCH_WINDOW_BYTES
        for position, header, batch in scan_batches(segment.log, scan.position, end):
            try:
                newest = yield from self._newest_timestamp(header, batch)
            except KafkaError:
                newest = segment.modified_ms()
                yield None
            scan.newest = max(scan.newest, newest)
            scan.position = position + header.size
            # For the next batch, `scan_batches` may read a whole window.
            while loaded_end < min(scan.position + BATCH_WINDOW_BYTES, end):
                yield from _load_window(segment.log, loaded_end)
                loaded_end += BATCH_WINDOW_BYTES

    def _newest_timestamp(self, header: BatchHeader, batch: memoryview) -> Steps[int]:
        """Return the largest timestamp of a batch's records. Raises KafkaError if they are malformed."""
        records = yield from decompressed(batch, header)
        walk = yield from walk_in_steps(records, header)
        # Many small batches share a step.
        yield from self._pace(1 / BATCHES_PER_STEP + len(records) / BYTES_PER_STEP + header.records_count / SCANNED_PER_STEP)
        if not header.records_count:  # Compaction has emptied the batch.
            return NO_TIMESTAMP
        return timestamp_of(header, walk.max_timestamp_delta)

    def _pace(self, work: float) -> Steps[None]:
        self._work += work
        if self._work >= 1:
            self._work = 0
            yield


def _seems_expired(segment: Segment, config: LogConfig, now_ms: int) -> bool:
    return config.retention_ms >= 0 and segment.size > 0 and now_ms - segment.largest_timestamp() > config.retention_ms


def _load_window(file: LogFile, position: int) -> DiskSteps:
    """Have a worker thread load a window of the file into the page cache, so that the event loop does not wait for the disk."""
    length = min(BATCH_WINDOW_BYTES, file.size - position)

    def load(resume: Callable[[], None]) -> None:
        # If this fails, the scan reads on the event loop, and handles any error there.
        try:
            file.storage.read_soon(file.get(), length, position, lambda error: resume())
        except OSError:
            resume()

    if file.get().cached_bytes(length, position) < length:
        yield load
