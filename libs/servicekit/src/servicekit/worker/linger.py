"""Pauses a loop briefly while events come quickly, like a producer's `linger.ms`, so that they are handled in batches.

Each round of the loop costs one transaction and one replicated write, whether it handles one event or ten.
"""

import math
import time
from collections.abc import Callable

ROUND_SECONDS = 0.1


class Linger:
    """Computes the pauses of a loop that handles up to `batch` events in a round. Single events and backlogs are not delayed."""

    def __init__(self, batch: int, now: Callable[[], float] = time.monotonic) -> None:
        self._batch = batch
        self._now = now
        # When the last two rounds with events ended, the earlier first.
        self._ends = (-math.inf, -math.inf)

    def pause_seconds(self, count: int) -> float:
        """Return how long to pause after a round that has handled `count` events."""
        if not count:
            return 0.0
        now, before_last = self._now(), self._ends[0]
        self._ends = (self._ends[1], now)
        # Pause if this round had several events or three rounds came in quick succession, but not after a full batch (backlog).
        is_busy = count > 2 or now - before_last < 2 * ROUND_SECONDS
        return ROUND_SECONDS if is_busy and count < self._batch else 0.0
