"""The figures that the console shows of this web process's response cache."""

from dataclasses import dataclass

from django.conf import settings

from board_web.gateway.caching.statistics import Counts, statistics
from board_web.gateway.caching.store import store


@dataclass(frozen=True)
class CacheStatus:
    """The hits and misses of the last minute, and what the cache holds. Requests bypass a cache that is not active."""

    counts: Counts
    is_on: bool
    is_active: bool
    entries: int
    size_bytes: int
    bytes_max: int


def current() -> CacheStatus:
    return CacheStatus(statistics.recent(), settings.RESPONSE_CACHE, store.is_active, len(store), store.size, store.bytes_max)
