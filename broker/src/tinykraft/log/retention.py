"""Decides which segments at the front of a log can be deleted: by age, by size, or because the log start offset passed them.

Only whole segments are deleted, and `local_log` does the deleting. This corresponds to Kafka's
``UnifiedLog.deleteOldSegments`` and ``maybeIncrementLogStartOffset``.
"""

from collections.abc import Sequence

from tinykraft.log.log_config import LogConfig
from tinykraft.log.segment import Segment


class Retention:
    def __init__(self, segments: Sequence[Segment]) -> None:
        self._segments = segments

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
        too_old = config.retention_ms >= 0 and now_ms - first.largest_timestamp() > config.retention_ms
        # A negative limit means no limit. By size, the oldest segment goes only if the others alone still reach retention.bytes.
        return too_old or 0 <= config.retention_bytes <= sum(segment.size for segment in self._segments[1:])
