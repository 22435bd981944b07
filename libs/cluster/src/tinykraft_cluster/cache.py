"""A least-recently-used cache of function results, keyed by the identity of the arguments.

Comparing by identity is fast for large values, but it means that the arguments must never be modified.
"""

from collections.abc import Callable
from typing import Any, TypeVar

# Results; those that were not used for the longest time go first. A snapshot uses about 20, and some are as large as the cluster.
CACHED_MAX = 64
T = TypeVar("T")


class IdentityCache:
    """Caches up to `kept_max` results: `of(function, *parts)` returns `function(*parts)`, and computes it only once."""

    def __init__(self, kept_max: int = CACHED_MAX) -> None:
        self._size_max = kept_max
        # The parts are kept as well: as long as they are, no other object has their ids.
        self._results: dict[tuple[object, ...], tuple[tuple[object, ...], Any]] = {}

    def of(self, function: Callable[..., T], *parts: object) -> T:
        key = (function, *map(id, parts))
        found = self._results.pop(key, None) or (parts, function(*parts))
        self._results[key] = found
        if len(self._results) > self._size_max:
            del self._results[next(iter(self._results))]
        result: T = found[1]
        return result
