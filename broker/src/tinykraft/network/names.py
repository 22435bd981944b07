"""Resolves host names, for both the real and the simulated network.

Each name has one lookup at a time, however many connections wait for it. A name that was resolved before is served from the cache
if its lookup fails or takes longer than `USE_CACHED_AFTER_MS` (RFC 8767: serving stale data), so that a DNS outage does not
disconnect nodes that know each other.
"""

import errno
import ipaddress
from collections.abc import Callable

USE_CACHED_AFTER_MS = 50
# The most names that are looked up at a time, in case the name server hangs. Further names fail, and may be retried.
LOOKUPS_MAX = 64
WAITING_MAX = 1000  # The most connections that wait for one name.
CACHED_MAX = 1000

Addresses = tuple[str, ...]
OnFound = Callable[[Addresses | OSError], None]
# Calls back once, with addresses in the order of preference or with the resolver's error.
Lookup = Callable[[str, OnFound], None]
CallLater = Callable[[Callable[[], None], int], object]


def is_address(host: str) -> bool:
    """Return whether the host is an IP address, which needs no lookup."""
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
        self._waiting: dict[str, list[OnFound]] = {}  # The requests that wait for each name.

    def resolve(self, host: str, on_found: OnFound) -> None:
        """Call `on_found` exactly once, with the addresses or an error. Addresses may be delivered before this returns."""
        if is_address(host):
            on_found((host,))
            return
        waiting = self._waiting.get(host)
        full = len(self._waiting) >= LOOKUPS_MAX if waiting is None else len(waiting) >= WAITING_MAX
        if full:
            error = OSError(errno.EAGAIN, f"too many DNS lookups are in progress to look up {host}")
            self._call_later(lambda: on_found(self._cache.get(host, error)), 0)
            return
        deliver = _once(on_found)  # The lookup races with the timer for the cached addresses; the first one wins.
        cached = self._cache.get(host)
        if cached is not None:
            # Use the addresses as they are now, since the cache may have evicted the name by then.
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
            self._cache.pop(host, None)  # Reinserting moves the name to the end, so the least recently resolved is evicted.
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
