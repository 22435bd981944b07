"""flush.messages and flush.ms: when a partition is fsynced for them, and who goes on afterwards (docs/adr/0040).

Group commit: a partition has one such fsync in flight, which begins at the end of a turn of the loop and covers all that was
appended by then. Leaves out: what may be acknowledged (`Partition.flushed_offset`), the fsync itself (`log.durability`),
how long a leader waits for more appends (`gathering`).
Source: ``UnifiedLog.append`` and ``LogManager.flushDirtyLogs``, which fsync once for each append, on the thread of the request.
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock
from tinykraft.replication.partition import NEVER, Partition

# The pause after an fsync that could not begin, as for lack of descriptors. One that fails is the end of the directory.
RETRY_MS = 100
# A timer of flush.ms is never set further ahead: the event loop has no timers for centuries.
TIMER_MAX_MS = 24 * 60 * 60_000


class Flusher:
    """See the module. `on_flushed` hears of a partition whose `flushed_offset` may have grown."""

    def __init__(self, clock: Clock, on_flushed: Callable[[Partition], None]) -> None:
        self._clock = clock
        self._on_flushed = on_flushed
        self._under_way: set[Partition] = set()
        # When flush.ms has passed for the oldest record that no fsync has covered (monotonic).
        self._due_ms: dict[Partition, int] = {}

    def check(self, partition: Partition) -> None:
        """Its log has grown, or it has other settings: fsync it when they say so."""
        if partition.is_flush_due:
            # What is held back is checked again when it is released (`gathering`).
            if partition.held_from > partition.log.persisted_end_offset:
                self._flush_soon(partition)
        elif partition.limits.flush_ms != NEVER and partition.log.persisted_end_offset < partition.log.log_end_offset:
            due_ms = self._clock.monotonic_ms() + min(partition.limits.flush_ms, TIMER_MAX_MS)
            if due_ms < self._due_ms.get(partition, NEVER):
                self._due_ms[partition] = due_ms
                self._clock.call_at(due_ms, lambda: self._time_is_up(partition, due_ms))

    def _time_is_up(self, partition: Partition, due_ms: int) -> None:
        if self._due_ms.get(partition) == due_ms:
            del self._due_ms[partition]
            if partition.log.persisted_end_offset < partition.log.log_end_offset:
                self._flush(partition, lambda: None)

    def _flush_soon(self, partition: Partition) -> None:
        if partition not in self._under_way:
            self._under_way.add(partition)
            self._clock.call_soon(lambda: self._flush(partition, lambda: self._under_way.discard(partition)))

    def _flush(self, partition: Partition, ended: Callable[[], None]) -> None:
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
