"""Detects a consumer that makes no progress although it has lag, whatever the cause, so that /readyz can report it.

The health server's thread judges by the clock, so a consumer is also found stalled when its own thread hangs in a handler.
"""

import time
from collections.abc import Callable, Mapping
from typing import NamedTuple

from servicekit.consuming.positions import Partition


class _Unfinished(NamedTuple):
    """A record that was tried, and is not done."""

    position: int
    first_try: float
    last_try: float


class StallWatch:
    """A consumer is stalled if one record stays unfinished for `limit_seconds`, or if it finishes none for that long.

    Time without lag does not count for the second rule. That rule covers all partitions together, because while the
    client catches up, it delivers the partitions one after another.
    """

    def __init__(self, limit_seconds: float, now: Callable[[], float] = time.monotonic) -> None:
        self._limit_seconds, self._now = limit_seconds, now
        self._healthy_at = now()
        self._unfinished: dict[Partition, _Unfinished] = {}

    def trying(self, partition: Partition, position: int) -> None:
        """Note that the record at this position is about to be handled, perhaps not for the first time."""
        now, known = self._now(), self._unfinished.get(partition)
        first_try = known.first_try if known is not None and known.position == position else now
        self._unfinished[partition] = _Unfinished(position, first_try, now)

    def advanced(self, partition: Partition) -> None:
        self._unfinished.pop(partition, None)
        self._healthy_at = self._now()

    def observe(self, positions: Mapping[Partition, int], *, has_lag: bool) -> None:
        """Note the next offsets of all assigned partitions. A consumer calls this regularly while it is a member of its group."""
        now = self._now()
        # Forget a record once the position has moved. Keep that of an unassigned partition for a while, since a consumer that
        # rejoins its group after each failure gets the partition back.
        self._unfinished = {
            partition: record
            for partition, record in self._unfinished.items()
            if (
                positions[partition] == record.position if partition in positions else now - record.last_try < self._limit_seconds
            )
        }
        if not has_lag:
            self._healthy_at = now

    def problem(self) -> str | None:
        """Describe the stall, or return None if there is none. Any thread may call this."""
        now = self._now()
        for (topic, number), (position, since, _) in sorted(self._unfinished.copy().items()):
            if now - since > self._limit_seconds:
                return f"no progress for {now - since:.0f} s in {topic}-{number} at offset {position}; see the worker's log"
        if now - self._healthy_at > self._limit_seconds:
            causes = "it has not joined its group, cannot fetch its records, or waits for its store"
            return f"no progress for {now - self._healthy_at:.0f} s: {causes}; see the worker's log"
        return None
