"""Group commit: a leader delays its fsync, so that the producers of a partition with flush.messages=1 can share it.

A round is the leader's fsync plus the followers' fetches and fsyncs. Producers that wait for each acknowledgement tend to split
into two sets that alternate, and each set pays for a round. So the leader holds appends back, from its fsync and from its
followers, until it has as many appends as there were recently concurrent Produce requests (`partition.writers`), or a time or
size limit is reached. A lone producer that waits for each acknowledgement is not delayed, except once after the other producers
have stopped (docs/adr/0004).
"""

from collections.abc import Callable
from dataclasses import dataclass

from tinykraft.clock.port import Clock, Timer
from tinykraft.replication.partition import NEVER, Partition

# The longest linger: about one round on a fast disk, plus the time that its producers need to send again.
LINGER_MS = 3
# This many bytes are worth a round of their own, and end the linger.
LINGER_BYTES = 64 * 1024


@dataclass(slots=True)
class _Group:
    """The held appends of one partition. They are released when `count` reaches `wanted` and the number of waiting requests."""

    timer: Timer
    wanted: int
    count: int = 0
    size: int = 0


class GroupCommit:
    """Holds appends back for a group commit. `on_released` is called with a partition whose appends may now proceed."""

    def __init__(self, clock: Clock, on_released: Callable[[Partition], None]) -> None:
        self._clock = clock
        self._on_released = on_released
        self._groups: dict[Partition, _Group] = {}

    def appended(self, partition: Partition, first_offset: int, size: int) -> None:
        """Add a batch that the leader has just appended to the held group, and release the group if it is complete."""
        # The concurrent Produce requests: those that wait for replicas, those that wait for an fsync, and this batch's own.
        waiting = len(partition.produces) + len(partition.flushes) + 1
        group = self._groups.get(partition)
        if group is None:
            wanted, partition.writers = max(partition.writers, waiting), 0
            if wanted == 1:
                self._on_released(partition)
                return
            timer = self._clock.call_at(self._clock.monotonic_ms() + LINGER_MS, lambda: self._release(partition))
            group = self._groups[partition] = _Group(timer, wanted)
            partition.held_from = first_offset  # Records from here on start no fsync, and followers cannot read them.
        partition.mark()  # Have the followers' fetch sessions read this partition again.
        partition.writers = max(partition.writers, waiting)
        group.count += 1
        group.size += size
        if group.count >= max(group.wanted, waiting) or group.size >= LINGER_BYTES:
            self._release(partition)

    def _release(self, partition: Partition) -> None:
        self._groups.pop(partition).timer.cancel()
        partition.held_from = NEVER  # Nothing is held back.
        self._on_released(partition)
