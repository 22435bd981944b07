"""The ASGI layer that answers from the cache. It stands before the gateway and before web's own views.

It stores only the responses that a view has marked with `servicekit.rest.caching.cacheable`. A hit checks the caller's token
(`keys`), waits until the feed of changes has been read to its end (`feed_follower`), and reaches neither a service nor Django.
"""

import asyncio
import time
from collections.abc import Callable, Hashable
from contextlib import suppress
from functools import lru_cache
from http import HTTPStatus

from cachetools import LRUCache
from servicekit.runtime import change_feed
from servicekit.serving.asgi import Application, Message, Receive, Scope, Send
from servicekit.telemetry.middleware import count_request

from board_web.base.memoize import own_limit
from board_web.base.networks import network_of
from board_web.gateway.caching import responses
from board_web.gateway.caching.feed_follower import follower
from board_web.gateway.caching.keys import IF_NONE_MATCH, Keys, VariantOf, keys_of
from board_web.gateway.caching.statistics import HIT, MISS, statistics
from board_web.gateway.caching.store import TTL_SECONDS, Entry, Lease, store

WAITING_MAX = 256  # Further requests do not wait for the feed or for each other, and count against the gateway's own limits.
SHARED_KEYS_MAX = 1024
LEASES_MAX = 64
ADDRESSES_MAX = 256
ROUTE = "gateway:cache"  # The label of hits in the metrics of requests. One that becomes a 304 counts as 200 there.


class ResponseCache:
    """Concurrent requests for a missing entry share one request to the service (request collapsing)."""

    def __init__(self, application: Application, *, variant_of: VariantOf, on_hit: Callable[[Scope, bytes], None]) -> None:
        self._application = application
        self._variant_of = variant_of
        self._on_hit = on_hit  # It runs in the event loop, so it must not block.
        self._waiting = 0
        self._waiting_max = own_limit(WAITING_MAX)
        # The requests under way that others may wait for, by key.
        self._fetches: dict[Hashable, asyncio.Event] = {}
        # The hashes of keys whose last response was shared. For any other key, waiting would probably be in vain.
        self._shared_keys = LRUCache[int, None](SHARED_KEYS_MAX)
        self._leases = LRUCache[tuple[str, bytes], Lease](LEASES_MAX)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request_headers = dict(scope["headers"])
        keys = keys_of(scope, request_headers, self._variant_of) if store.is_active else None
        if keys is None:
            await self._application(scope, receive, lambda message: send(responses.without_directives(message)))
            return
        entry = await self._find(keys)
        # A service's 304 has no body to store. So for a cacheable response, the cache evaluates the condition itself.
        if IF_NONE_MATCH in request_headers and (entry is not None or hash(keys.shared) in self._shared_keys):
            send = responses.evaluating(request_headers[IF_NONE_MATCH], send)
            scope = scope | {"headers": [header for header in scope["headers"] if header[0] != IF_NONE_MATCH]}
        if entry is None:
            await self._fetch(keys, scope, receive, send)
        else:
            await self._send_hit(entry, scope, request_headers, send)

    async def _send_hit(self, entry: Entry, scope: Scope, request_headers: dict[bytes, bytes], send: Send) -> None:
        response: responses.CachedResponse = entry.value
        if response.on_hit_argument is not None:
            self._on_hit(scope, response.on_hit_argument)
        statistics.count(HIT)
        count_request("GET", HTTPStatus.OK, ROUTE)
        await send(responses.start_of_hit(response, entry.lease.headers if entry.lease else [], request_headers))
        await send({"type": "http.response.body", "body": response.body})

    async def _find(self, keys: Keys) -> Entry | None:
        """Return the caller's entry. If it is missing and another request is fetching it, wait for that one."""
        if self._waiting >= self._waiting_max:
            return None
        self._waiting += 1
        try:
            entry = await _current_entry(keys)
            if entry is None and (fetch := self._fetches.get(keys.shared)) is not None:
                with suppress(TimeoutError):
                    async with asyncio.timeout(TTL_SECONDS):  # A slower response is not stored.
                        await fetch.wait()
                entry = await _current_entry(keys)
            return entry
        finally:
            self._waiting -= 1

    async def _fetch(self, keys: Keys, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass the request on, and store its response before the client gets the body."""
        requested_at = time.monotonic()
        start: Message | None = None
        fetch = asyncio.Event()
        if hash(keys.shared) in self._shared_keys:
            self._fetches.setdefault(keys.shared, fetch)

        def end_fetch() -> None:
            fetch.set()
            if self._fetches.get(keys.shared) is fetch:
                del self._fetches[keys.shared]

        async def store_and_send(message: Message) -> None:
            nonlocal start
            if message["type"] == "http.response.start":
                start = message
            elif start is not None:
                if not message.get("more_body"):  # A body that comes in pieces is not stored.
                    self._store(keys, _client_of(scope, keys), requested_at, start, message.get("body", b""))
                start = None
                end_fetch()  # The others need not wait until this client has taken the body.
            await send(responses.without_directives(message))

        try:
            await self._application(scope, receive, store_and_send)
        finally:
            end_fetch()

    def _store(self, keys: Keys, client: Hashable, requested_at: float, start: Message, body: bytes) -> None:
        response = responses.to_cache(start, body)
        # All guests are one caller, so their response is shared even if it is personal.
        is_shared = response is not None and (keys.member_id is None or not response.is_personal)
        if is_shared:
            self._shared_keys[hash(keys.shared)] = None
        else:
            self._shared_keys.pop(hash(keys.shared), None)
            store.discard(keys.shared)  # An entry that waits for its lease must not return after the service has said otherwise.
        store.discard(keys.personal)
        if response is None:
            return
        statistics.count(MISS)
        if start["status"] == HTTPStatus.NOT_MODIFIED:
            return
        lease = None if response.lease is None else self._renew((keys.audience, response.lease), requested_at, start)
        size = keys.size + response.size
        entry = Entry(response, size, response.groups, requested_at, client, lease, is_personal=not is_shared)
        store.put(keys.shared if is_shared else keys.personal, entry)

    def _renew(self, name: tuple[str, bytes], requested_at: float, start: Message) -> Lease:
        """Renew a lease. Its name includes the audience, because a response to a member does not show what guests may read."""
        lease = self._leases.setdefault(name, Lease())
        if requested_at > lease.renewed_at:
            lease.renewed_at, lease.headers = requested_at, responses.about_service(start["headers"])
        return lease


async def _current_entry(keys: Keys) -> Entry | None:
    """Return the caller's entry if it is still there after the feed has been read to its end."""
    if store.has(keys.shared):
        key = keys.shared
    elif store.has(keys.personal):
        key = keys.personal
    else:
        return None
    await follower.catch_up()
    # The list of revoked tokens is loaded in another thread, which may not have finished.
    if keys.member_id is not None and store.has_just_changed(change_feed.of_member(keys.member_id)):
        return None
    return store.get(key)


def _client_of(scope: Scope, keys: Keys) -> Hashable:
    """Return whom a new entry is charged to: the member, or else the guest's network."""
    if keys.member_id is not None:
        return keys.member_id
    address, _ = scope["client"] or ("", 0)
    return _network_name(address)


@lru_cache(ADDRESSES_MAX)
def _network_name(address: str) -> str:  # Parsing the address would cost more than storing the response.
    return str(network_of(address))
