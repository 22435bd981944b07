"""Schedules the fsyncs that flush.messages, flush.ms and reassignments require, and reports their end (docs/adr/0004).

This is group commit: a partition has at most one fsync for flush.messages in flight, which begins at the end of an event loop
iteration and covers everything appended by then. Kafka's ``UnifiedLog.append`` instead fsyncs once for each append, on the
request's thread; flush.ms corresponds to ``LogManager.flushDirtyLogs``.

`Partition.flushed_offset` says what may be acknowledged, `log.durability` performs the fsync, and `group_commit` decides how long
a leader lingers for more appends.
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock
from tinykraft.replication.partition import NEVER, Partition

# The backoff if an fsync cannot start, as for lack of file descriptors. An fsync that fails takes the log directory offline.
RETRY_MS = 100
# A flush.ms timer is never set further ahead than this, because the event loop cannot schedule centuries ahead.
TIMER_MAX_MS = 24 * 60 * 60_000


class Flusher:
    """Starts fsyncs when they are due. `on_flushed` is called with a partition whose `flushed_offset` may have grown."""

    def __init__(self, clock: Clock, on_flushed: Callable[[Partition], None]) -> None:
        self._clock = clock
        self._on_flushed = on_flushed
        self._in_flight: set[Partition] = set()
        # The monotonic time at which flush.ms expires for each partition's oldest record that is not fsynced.
        self._due_ms: dict[Partition, int] = {}

    def check(self, partition: Partition) -> None:
        """Start an fsync, or set a timer for one, if the settings require it. Call this after an append or a config change."""
        if partition.is_flush_due:  # Because of flush.messages or a reassignment.
            # `group_commit` holds back the appends from `held_from` on, and calls this again when it releases them.
            if partition.held_from > partition.log.persisted_end_offset:
                self._flush_soon(partition)
        elif partition.limits.flush_ms != NEVER and partition.log.persisted_end_offset < partition.log.log_end_offset:
            due_ms = self._clock.monotonic_ms() + min(partition.limits.flush_ms, TIMER_MAX_MS)
            if due_ms < self._due_ms.get(partition, NEVER):
                self._due_ms[partition] = due_ms
                self._clock.call_at(due_ms, lambda: self._time_is_up(partition, due_ms))

    def _time_is_up(self, partition: Partition, due_ms: int) -> None:
        if self._due_ms.get(partition) == due_ms:  # Otherwise an earlier timer has replaced this one.
            del self._due_ms[partition]
            if partition.log.persisted_end_offset < partition.log.log_end_offset:
                self._flush(partition, lambda: None)

    def _flush_soon(self, partition: Partition) -> None:
        if partition not in self._in_flight:
            self._in_flight.add(partition)
            self._clock.call_soon(lambda: self._flush(partition, lambda: self._in_flight.discard(partition)))

    def _flush(self, partition: Partition, ended: Callable[[], None]) -> None:
        """Fsync the partition, retrying after errors. `ended` is called when it has succeeded or the log is closed."""
        durability = partition.log.durability

        def finished(error: OSError | None) -> None:
            if durability.closed:
                ended()
            elif error is not None:
                self._clock.call_at(self._clock.monotonic_ms() + RETRY_MS, lambda: self._flush(partition, ended))
            else:
                ended()
                self._on_flushed(partition)
                self.check(partition)

        durability.flush_soon(finished, urgent=True)
