"""Resolves host names, for both implementations of the network.

Each name is looked up once at a time, however many connections wait for it. A name that was found before is served from
the cache when its lookup fails or takes longer than `USE_CACHED_AFTER_MS` (RFC 8767 calls that serving stale data), so that nodes
that know each other do not lose each other with their name server. Bounds: `LOOKUPS_MAX`, `WAITING_MAX`, `CACHED_MAX`.
"""

import errno
import ipaddress
from collections.abc import Callable

USE_CACHED_AFTER_MS = 50
# A name server that hangs holds one lookup for each name; names beyond these fail, and may be tried again.
LOOKUPS_MAX = 64
# Connections that wait for one name.
WAITING_MAX = 1000
CACHED_MAX = 1000

Addresses = tuple[str, ...]
OnFound = Callable[[Addresses | OSError], None]
# Calls back once, with addresses in the order of preference or with the resolver's error.
Lookup = Callable[[str, OnFound], None]
CallLater = Callable[[Callable[[], None], int], object]


def is_address(host: str) -> bool:
    """Whether there is nothing to look up."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


class Names:
    """Resolves host names, with a cache as the fallback. `call_later(callback, delay_ms)` schedules a callback."""

    def __init__(self, lookup: Lookup, call_later: CallLater) -> None:
        self._lookup = lookup
        self._call_later = call_later
        self._cache: dict[str, Addresses] = {}
        # The requests that wait for each name.
        self._waiting: dict[str, list[OnFound]] = {}

    def resolve(self, host: str, on_found: OnFound) -> None:
        """`on_found` gets the addresses or an error, exactly once; addresses possibly before this returns."""
        if is_address(host):
            on_found((host,))
            return
        waiting = self._waiting.get(host)
        full = len(self._waiting) >= LOOKUPS_MAX if waiting is None else len(waiting) >= WAITING_MAX
        if full:
            error = OSError(errno.EAGAIN, f"too many DNS lookups are in progress to look up {host}")
            self._call_later(lambda: on_found(self._cache.get(host, error)), 0)
            return
        deliver = _once(on_found)
        cached = self._cache.get(host)
        if cached is not None:
            # As it is now: by then the name may have been forgotten.
            self._call_later(lambda: deliver(cached), USE_CACHED_AFTER_MS)
        if waiting is not None:
            waiting.append(deliver)
            return
        self._waiting[host] = [deliver]
        self._lookup(host, lambda found: self._found(host, found))

    def _found(self, host: str, found: Addresses | OSError) -> None:
        if isinstance(found, OSError):
            found = self._cache.get(host, found)
        else:
            self._cache.pop(host, None)
            self._cache[host] = found
            if len(self._cache) > CACHED_MAX:
                del self._cache[next(iter(self._cache))]
        for deliver in self._waiting.pop(host):
            deliver(found)


def _once(on_found: OnFound) -> OnFound:
    delivered = False

    def deliver(found: Addresses | OSError) -> None:
        nonlocal delivered
        if not delivered:
            delivered = True
            on_found(found)

    return deliver
