"""Keeps what all readers share in web's cache, so that a member's request only has to add the member's own marks.

Guests do not use it. Their whole responses are cached, and one that was made from an entry here could get twice as old.
"""

import pickle
import time
from collections.abc import Callable, Collection, Hashable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Generic, TypeVar

from django.http import HttpRequest

from board_web.accounts.models import User
from board_web.forum.pages.guest_pages import LIST_GROUPS
from board_web.gateway.caching.feed_follower import follower
from board_web.gateway.caching.keys import NO_CACHE_HEADERS
from board_web.gateway.caching.store import TTL_SECONDS, Entry, store
from board_web.shared.clients import reader
from board_web.shared.clients.http import part

Value = TypeVar("Value")
# From this age on, one request renews an entry while the others still use it. Otherwise all concurrent requests would ask the
# services when it expires (a cache stampede).
RENEW_SECONDS = TTL_SECONDS / 2


@dataclass(slots=True)
class _Stored:
    encoded: bytes
    is_being_renewed: bool = False


class Shared(Generic[Value]):
    """One request's access to the entry with this key. Create it before the request asks any service for the entry's content.

    Only readers who may read the same boards share an entry, and staff share none with members. A value is stored pickled,
    as in Django's own memory cache, so each reader gets a copy that they may change.
    """

    def __init__(self, request: HttpRequest | None, user: User | None, key: Hashable, groups: Collection[str]) -> None:
        self._requested_at = time.monotonic()
        self._groups = groups
        self._user = user
        may_be_cached = request is not None and not any(name.decode() in request.headers for name in NO_CACHE_HEADERS)
        self._is_used = user is not None and store.is_active and may_be_cached
        self._may_have_written = request is not None and request.method != "GET"
        self._key = (key, reader.scope().cache_key, user is not None and user.is_staff)

    def get(self) -> Value | None:
        """Return a copy of the shared value, or None if it has to be made."""
        if not self._is_used or not store.has(self._key):
            return None
        if self._may_have_written:  # Any request has caught up with the earlier writes before it reached Django.
            follower.catch_up_in_thread()
        entry = store.get(self._key)
        if entry is None:
            return None
        stored: _Stored = entry.value
        if not stored.is_being_renewed and time.monotonic() - entry.requested_at >= RENEW_SECONDS:
            stored.is_being_renewed = True
            return None
        value: Value = pickle.loads(stored.encoded)
        return value

    def put(self, value: Value) -> None:
        """Share a value. It must have nothing that only this reader may see."""
        if self._is_used and self._user is not None:
            encoded = pickle.dumps(value)
            size = len(encoded) + len(repr(self._key))
            store.put(self._key, Entry(_Stored(encoded), size, self._groups, self._requested_at, client=self._user.id))


class SharedList(Shared[Value]):
    """A list of posts that `fetch` gets from the services, and that members share until any post changes.

    Lists have nothing hidden. One for which `is_degraded` is true shows the effects of an outage, and is not shared.
    """

    def __init__(
        self,
        request: HttpRequest | None,
        user: User | None,
        key: Hashable,
        fetch: Callable[[], Value],
        is_degraded: Callable[[Value], bool],
    ) -> None:
        super().__init__(request, user, key, LIST_GROUPS)
        self._fetch = fetch
        self._is_degraded = is_degraded

    def result(self) -> Value:
        """Return the reader's own copy of the list. Raises what `fetch` raises."""
        value = self.get()
        return self._fetch_and_share() if value is None else value

    def start(self) -> Future[Value]:
        """Like `result`, but call `fetch` in a thread, where it must not use the database."""
        value = self.get()
        if value is None:
            return part(self._fetch_and_share)
        future = Future[Value]()
        future.set_result(value)
        return future

    def _fetch_and_share(self) -> Value:
        value = self._fetch()
        if not self._is_degraded(value):
            self.put(value)
        return value
