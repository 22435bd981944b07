"""Keeps the snapshots and the history of offsets in memory, for the console that runs without a board (ADR 0194).

Its sampler and its pages are threads of one process, so they need no Valkey between them.
"""

import threading
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Self

from board_web.kafka.console.snapshot_store import Stored

SNAPSHOTS_KEPT_MS = 600_000
SNAPSHOTS_BYTES_MAX = 4 << 20
Bound = int | str  # A score, "-inf" or "+inf". After "(", the score itself is excluded.


class Snapshots:
    """The encoded snapshots of the last ten minutes, or fewer if they are large."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._entries: deque[Stored] = deque()
        self._bytes = 0

    def add(self, entry: Stored) -> None:
        with self._lock:
            self._entries.append(entry)
            self._bytes += len(entry.data)
            oldest_ms = entry.at_ms - SNAPSHOTS_KEPT_MS
            while len(self._entries) > 1 and (self._bytes > SNAPSHOTS_BYTES_MAX or self._entries[0].at_ms < oldest_ms):
                self._bytes -= len(self._entries.popleft().data)

    def at(self, moment_ms: int | None) -> Stored | None:
        """Return the last snapshot up to this time, or else the oldest one. Without a time, return the newest."""
        with self._lock:
            earlier = (entry for entry in reversed(self._entries) if moment_ms is None or entry.at_ms <= moment_ms)
            return next(earlier, self._entries[0] if self._entries else None)


class SortedSets:
    """The commands for sorted sets that `offsets.store` sends to Valkey, with the signatures of redis-py."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._scores: dict[str, dict[bytes, int]] = defaultdict(dict)

    @contextmanager
    def pipeline(self, *, transaction: bool) -> Iterator[Self]:
        """Hold the lock. All commands that write are sent through a pipeline."""
        with self._lock:
            yield self

    def execute(self) -> None:
        """Do nothing, because each command has taken effect at once."""

    def zadd(self, key: str, scores: Mapping[bytes, int]) -> None:
        self._scores[key].update(scores)

    def zrangebyscore(self, key: str, low: Bound, high: Bound) -> list[bytes]:
        lowest, highest = _inclusive(low, step=1), _inclusive(high, step=-1)
        with self._lock:
            entries = [(score, member) for member, score in self._scores[key].items() if lowest <= score <= highest]
        return [member for _, member in sorted(entries)]

    def zrevrangebyscore(self, key: str, high: Bound, low: Bound, *, start: int, num: int) -> list[bytes]:
        newest_first = self.zrangebyscore(key, low, high)[::-1]
        return newest_first[start : start + num]

    def zremrangebyscore(self, key: str, low: Bound, high: Bound) -> None:
        for member in self.zrangebyscore(key, low, high):
            del self._scores[key][member]

    def zremrangebyrank(self, key: str, first: int, last: int) -> None:
        end = None if last == -1 else last + 1
        for member in self.zrangebyscore(key, "-inf", "+inf")[first:end]:
            del self._scores[key][member]


def _inclusive(bound: Bound, step: int) -> float:
    """Convert an exclusive bound to its neighbour. Scores are whole milliseconds."""
    text = str(bound)
    return float(text[1:]) + step if text.startswith("(") else float(text)


snapshots, sorted_sets = Snapshots(), SortedSets()
