"""Counts the hits and misses of this process's cache of HTTP responses, for the console and for Prometheus."""

import time
from collections import Counter, deque
from dataclasses import dataclass

from servicekit.telemetry import metrics

HIT, MISS = "hit", "miss"  # A miss is a response that could be cached, and had to be made.
WINDOW_SECONDS = 60


@dataclass(frozen=True)
class Counts:
    hits: int
    misses: int

    @property
    def hit_rate(self) -> float | None:
        """The share of hits, from 0 to 1, or None if there were no requests."""
        total = self.hits + self.misses
        return self.hits / total if total else None


class Statistics:
    """The event loop counts, and any thread may read."""

    def __init__(self) -> None:
        self._seconds: deque[tuple[int, Counter[str]]] = deque(maxlen=WINDOW_SECONDS)  # The results within each second.

    def count(self, result: str) -> None:
        second = int(time.monotonic())
        if not self._seconds or self._seconds[-1][0] != second:
            self._seconds.append((second, Counter()))
        self._seconds[-1][1][result] += 1
        metrics.count("board_cache_requests_total", result)

    def recent(self) -> Counts:
        """Return the counts of the last WINDOW_SECONDS."""
        since = time.monotonic() - WINDOW_SECONDS
        recent = [results for second, results in self._seconds.copy() if second > since]
        return Counts(sum(results[HIT] for results in recent), sum(results[MISS] for results in recent))


statistics = Statistics()
