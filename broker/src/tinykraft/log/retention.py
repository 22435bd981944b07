"""Decides which segments at the front of a log can be deleted: by age, by size, or because the log start offset passed them.

Only whole segments are deleted, and `local_log` does the deleting. This corresponds to Kafka's
``UnifiedLog.deleteOldSegments`` and ``maybeIncrementLogStartOffset``.

A stored batch's header may understate its max timestamp, so a segment that has expired by its headers needs a second proof
(docs/adr/0137). No valid record is newer than the file's modification time plus message.timestamp.after.max.ms. If the segment
expires by that bound soon, retention waits for it. Otherwise `scan_expired` reads the timestamps of its records.
"""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.record.batch import NO_TIMESTAMP

from tinykraft.clock.slices import Steps
from tinykraft.log.decoding import decompressed
from tinykraft.log.log_config import LogConfig
from tinykraft.log.record_scan import SCANNED_PER_STEP, scan_records
from tinykraft.log.scan import BATCHES_PER_STEP, BYTES_PER_STEP, scan_batches
from tinykraft.log.segment import Segment
from tinykraft.storage.port import ReadError

LATE_SHARE_MAX = 0.05  # To save reading a segment, it may be kept longer by this share of retention.ms.


@dataclass
class _Scan:
    """The largest timestamp of a segment's records before the byte `position`."""

    position: int = 0
    newest: int = NO_TIMESTAMP


class Retention:
    def __init__(self, segments: Sequence[Segment]) -> None:
        self._segments = segments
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
        if _wait_ms(segment, config, now_ms) < 0:
            return True
        scan = self._scans.get(segment)
        return scan is not None and scan.position == segment.size and now_ms - scan.newest > config.retention_ms

    def scan_expired(self, config: LogConfig, now_ms: int, most: int) -> Iterator[None]:
        """Read those of the first `most` segments that `first_is_due` cannot judge otherwise. Raises OSError.

        The log may change between the steps, but the caller must stop if it is closed.
        """
        first = self._segments[:most]
        scans = self._scans = {segment: self._scans.get(segment) or _Scan() for segment in first}
        for segment in first:
            if not _seems_expired(segment, config, now_ms):
                return
            if _wait_ms(segment, config, now_ms) > config.retention_ms * LATE_SHARE_MAX:
                for _ in self._scan(segment, scans[segment]):
                    yield
                    if self._scans is not scans or self._segments[: len(first)] != first:
                        return
            if not self._has_expired(segment, config, now_ms):
                return

    def _scan(self, segment: Segment, scan: _Scan) -> Steps[None]:
        """Continue a scan to the segment's end. What cannot be read counts as written when the file was last modified."""
        while scan.position < (end := segment.size):
            with contextlib.suppress(ReadError):
                for position, header, batch in scan_batches(segment.log, scan.position, end):
                    try:
                        records = yield from decompressed(batch, header)
                        for scanned in scan_records(records, header):
                            scan.newest = max(scan.newest, *scanned.timestamps)
                            yield from self._pace(1 if scanned.first else len(scanned.timestamps) / SCANNED_PER_STEP)
                    except KafkaError:
                        scan.newest, work = max(scan.newest, segment.modified_ms()), 1.0
                    else:
                        work = 1 / BATCHES_PER_STEP + len(records) / BYTES_PER_STEP
                    scan.position = position + header.size
                    yield from self._pace(work)
            if scan.position < end:
                scan.position, scan.newest = end, max(scan.newest, segment.modified_ms())

    def _pace(self, work: float) -> Steps[None]:
        self._work += work
        if self._work >= 1:
            self._work = 0
            yield


def _seems_expired(segment: Segment, config: LogConfig, now_ms: int) -> bool:
    return config.retention_ms >= 0 and segment.size > 0 and now_ms - segment.largest_timestamp() > config.retention_ms


def _wait_ms(segment: Segment, config: LogConfig, now_ms: int) -> int:
    """Return how long it takes until any valid record that the segment could hold has expired."""
    return segment.modified_ms() + config.message_timestamp_after_max_ms + config.retention_ms - now_ms
