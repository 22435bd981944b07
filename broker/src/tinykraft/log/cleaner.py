"""Schedules log compaction in the background: one log at a time, the dirtiest first.

A log's dirty part has not been compacted yet. Each replica compacts its own copy. `cleaning` performs a round (one compaction of
one log) as a generator, which `Slices` runs in short steps on the event loop. The coordinators' logs have a second `LogCleaner`
(docs/adr/0052), and the metadata log is kept short by snapshots. This corresponds to Kafka's ``LogCleaner`` and
``LogCleanerManager``.
"""

import logging
from collections.abc import Callable, Collection, Iterator
from weakref import WeakKeyDictionary

from tinykraft_wire.protocol.errors import KafkaError

from tinykraft.clock.slices import Slices
from tinykraft.log.cleaning import Cleaning, DirtyPart, dirty_part
from tinykraft.log.log_config import compacts
from tinykraft.log.log_manager import Key, LogManager
from tinykraft.log.partition_log import PartitionLog

log = logging.getLogger("tinykraft.log")
RETRY_MS = 600_000  # How long a log is skipped after a failed round.


class LogCleaner:
    """Compacts the logs of all topics, or of those in `only`, except those in `left_out`. A `Key` is (topic, partition).

    An under-replicated partition keeps its tombstones and transaction markers. `marker_retention_ms` replaces delete.retention.ms
    for markers. With it, a log that is mostly obsolete markers is compacted whatever its dirty ratio, as soon as its dirty part
    has a record that was written after those markers expired.
    """

    def __init__(
        self,
        logs: LogManager,
        slices: Slices,
        left_out: Collection[str],
        is_under_replicated: Callable[[Key], bool],
        *,
        only: Collection[str] | None = None,
        marker_retention_ms: int | None = None,
    ) -> None:
        self._logs = logs
        self._slices = slices
        self._left_out = left_out
        self._only = only
        self._marker_retention_ms = marker_retention_ms
        self._is_under_replicated = is_under_replicated
        self._is_cleaning = False
        self._retry_at_ms: WeakKeyDictionary[PartitionLog, int] = WeakKeyDictionary()
        # The wall time at which a log's obsolete markers expire; None if they are at most half of the log. No entry means now.
        self._markers_due_ms: WeakKeyDictionary[PartitionLog, int | None] = WeakKeyDictionary()

    def clean(self, high_watermark_of: Callable[[Key], int]) -> None:
        """Clean one log after the other until none is dirty enough. Called every log.cleaner.backoff.ms."""
        if self._is_cleaning:
            return
        found = self._dirtiest(high_watermark_of)
        if found is None:
            return
        self._is_cleaning = True
        key, part = found
        now_ms = self._slices.clock.wall_ms()
        cleaning = Cleaning(
            self._logs.files,
            self._logs.logs[key],
            part,
            now_ms,
            self._is_under_replicated(key),
            marker_retention_ms=self._marker_retention_ms,
        )

        def ended() -> None:
            self._is_cleaning = False
            self.clean(high_watermark_of)

        self._slices.add(self._proceed(cleaning, ended))

    def _dirtiest(self, high_watermark_of: Callable[[Key], int]) -> tuple[Key, DirtyPart] | None:
        """Return the log with the highest dirty ratio among those that are due for compaction, and its dirty part."""
        clock = self._slices.clock
        found = []
        for key, replica in self._logs.logs.items():
            if key[0] in self._left_out or (self._only is not None and key[0] not in self._only) or not compacts(replica.config):
                continue
            if self._retry_at_ms.get(replica, 0) > clock.monotonic_ms() or replica.is_rebuilding_producers:
                continue
            expires_markers_early = self._marker_retention_ms is not None and not self._is_under_replicated(key)
            due_ms = self._markers_due_ms.get(replica, 0) if expires_markers_early else None
            try:
                part = dirty_part(replica, high_watermark_of(key), clock.wall_ms(), due_ms=due_ms)
            except (OSError, KafkaError) as error:
                self._failed(replica, error)
                continue
            if part is not None:
                found.append((key, part))
        return max(found, key=lambda candidate: candidate[1].ratio, default=None)

    def _proceed(self, cleaning: Cleaning, ended: Callable[[], None]) -> Iterator[None]:
        """Run the round's steps until one waits for the disk; its callback schedules the rest. A changed log ends the round."""
        while cleaning.is_as_expected:
            try:
                wait = next(cleaning.steps)  # None, or a function that starts disk I/O and takes a callback.
                if wait is not None:
                    wait(lambda: self._slices.add(self._proceed(cleaning, ended)))
                    return
            except StopIteration:
                self._logs.write_recovery_points()
                self._note_markers(cleaning)
                ended()
                return
            except (OSError, KafkaError) as error:
                self._failed(cleaning.log, error)
                break
            yield
        cleaning.discard()
        ended()

    def _note_markers(self, cleaning: Cleaning) -> None:
        if self._marker_retention_ms is not None:
            dominate = 2 * cleaning.spare_marker_bytes > cleaning.log.size_bytes  # Obsolete markers fill over half of the log.
            self._markers_due_ms[cleaning.log] = self._slices.clock.wall_ms() + self._marker_retention_ms if dominate else None

    def _failed(self, replica: PartitionLog, error: OSError | KafkaError) -> None:
        self._retry_at_ms[replica] = self._slices.clock.monotonic_ms() + RETRY_MS
        if isinstance(error, OSError):
            replica.fail(error)
        else:
            log.error("%s cannot be compacted: %s", replica.directory, error)
