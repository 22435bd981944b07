"""A least-recently-used cache of function results, keyed by the identity of the arguments.

Comparing by identity is fast for large values, but it means that the arguments must never be modified.
"""

from collections.abc import Callable
from typing import Any, TypeVar

CACHED_MAX = 64  # A cluster snapshot uses about 20 results, and some are as large as the cluster's metadata.
T = TypeVar("T")


class IdentityCache:
    """Caches up to `kept_max` results: `of(function, *parts)` returns `function(*parts)`, and computes it only once."""

    def __init__(self, kept_max: int = CACHED_MAX) -> None:
        self._size_max = kept_max
        # The arguments are stored with each result, so that no other object can get their ids meanwhile.
        self._results: dict[tuple[object, ...], tuple[tuple[object, ...], Any]] = {}
        self._unused: set[tuple[object, ...]] = set()

    def of(self, function: Callable[..., T], *parts: object) -> T:
        key = (function, *map(id, parts))
        found = self._results.pop(key, None) or (parts, function(*parts))  # Inserting it again marks it as the newest.
        self._results[key] = found
        self._unused.discard(key)
        if len(self._results) > self._size_max:
            del self._results[next(iter(self._results))]
        result: T = found[1]
        return result

    def evict_unused(self) -> None:
        """Drop the results that nobody has asked for since the last call of this method."""
        self._results = {key: found for key, found in self._results.items() if key not in self._unused}
        self._unused = set(self._results)
