"""Lets the producers of a partition with flush.messages=1 share one round of fsyncs and fetches (docs/adr/0040).

Producers that wait for each acknowledgement fall into two groups: one waits while the other is written, and each pays for a
round. So a leader holds appends back, from its fsync and from its followers, until it has as many as waited together before.
A lone producer is never held. Bounds: `LINGER_MS` and `LINGER_BYTES`.
"""

from collections.abc import Callable
from dataclasses import dataclass

from tinykraft.clock.port import Clock, Timer
from tinykraft.replication.partition import NEVER, Partition

# About one round on a fast disk, and the time that its producers need to come back.
LINGER_MS = 3
# So much is worth a round of its own.
LINGER_BYTES = 64 * 1024


@dataclass(slots=True)
class _Group:
    """The appends that are held back."""

    timer: Timer
    wanted: int
    count: int = 0
    size: int = 0


class GroupCommit:
    """See the module. `on_released` hears of a partition whose appends may go on."""

    def __init__(self, clock: Clock, on_released: Callable[[Partition], None]) -> None:
        self._clock = clock
        self._on_released = on_released
        self._groups: dict[Partition, _Group] = {}

    def appended(self, partition: Partition, first_offset: int, size: int) -> None:
        """A batch was appended as leader. Its request does not wait yet."""
        waiting = len(partition.produces) + len(partition.flushes) + 1
        group = self._groups.get(partition)
        if group is None:
            wanted, partition.writers = max(partition.writers, waiting), 0
            if wanted == 1:
                self._on_released(partition)
                return
            timer = self._clock.call_at(self._clock.monotonic_ms() + LINGER_MS, lambda: self._release(partition))
            group = self._groups[partition] = _Group(timer, wanted)
            partition.held_from = first_offset
        partition.mark()
        partition.writers = max(partition.writers, waiting)
        group.count += 1
        group.size += size
        if group.count >= max(group.wanted, waiting) or group.size >= LINGER_BYTES:
            self._release(partition)

    def _release(self, partition: Partition) -> None:
        self._groups.pop(partition).timer.cancel()
        partition.held_from = NEVER
        self._on_released(partition)
