"""Applies the feed of changes to the store, and lets a request wait until the feed has been read to its end.

Valkey sends a connection its messages and replies in order. So once a probe that was sent on the subscription has its reply,
every change that was published before it has arrived. A request that waits for such a probe before it takes an entry therefore
sees every write that was acknowledged before it came, whichever process of web has forwarded that write.
"""

import asyncio
import logging
import secrets
from collections.abc import Callable, Collection

from django.conf import settings
from redis.asyncio.client import PubSub
from servicekit.runtime.change_feed import EVERYTHING
from servicekit.runtime.valkey_async import raise_if_cancelled

from board_web.base.valkey_names import CACHE_MARKER
from board_web.gateway.caching.store import Store, store

log = logging.getLogger(__name__)
TIMEOUT_SECONDS = 0.5  # While a probe's reply is later than this, requests bypass the cache.
RECONNECT_SECONDS = 5.0  # Without a reply for this long, the connection counts as lost.
UPKEEP_SECONDS = 5.0
# The marker is a random value that stays until Valkey is emptied. Trying to set it also shows whether Valkey refuses writes, as
# a full one does. ARGV[1] is new for each probe. The reply has the shape of PING's, so that redis-py passes it on as a message.
_PROBE = """
local former = redis.call('SET', KEYS[1], ARGV[1], 'NX', 'GET')
return {'pong', ARGV[1] .. ':' .. (former or ARGV[1])}
"""
_REFUSED = ""  # The marker of a Valkey that has refused the probe.


class Follower:
    """The cache's side of `live.feed`. Only `catch_up_in_thread` and `watch` may be called outside the event loop."""

    def __init__(self, followed_store: Store) -> None:
        self._store = followed_store
        self._watchers: list[tuple[str, Callable[[], None]]] = []
        self._loop: asyncio.AbstractEventLoop | None = None
        self._has_reply = False  # Whether Valkey answers the probes in time. No request waits while it does not.
        self._marker: str | None = None
        self._probe_id = ""
        self._reply: asyncio.Future[str] | None = None
        self._is_wanted = asyncio.Event()
        # The requests that wait for the probe under way, and for the one after it.
        self._waiting_for_this: list[asyncio.Future[None]] = []
        self._waiting_for_next: list[asyncio.Future[None]] = []

    def watch(self, group: str, callback: Callable[[], None]) -> None:
        """Call back, in the event loop, whenever the group may have changed. This is for copies that are kept elsewhere."""
        self._watchers.append((group, callback))

    def invalidate(self, groups: Collection[str]) -> None:
        self._store.invalidate(groups)
        for group, callback in self._watchers:
            if group in groups or EVERYTHING in groups:
                callback()

    async def catch_up(self) -> None:
        """Return when the store has all changes that were published before this call, or has been emptied for lack of them.

        Concurrent requests share a probe. It must be the next one, because one that is under way may predate a change.
        """
        if self._loop is not None and self._has_reply:
            waiter = self._loop.create_future()
            self._waiting_for_next.append(waiter)
            self._is_wanted.set()
            await waiter

    def catch_up_in_thread(self) -> None:
        if self._loop is not None and self._has_reply:
            asyncio.run_coroutine_threadsafe(self.catch_up(), self._loop).result()

    async def run(self, subscription: PubSub) -> None:
        """Send probes on a subscription to the feed whenever requests wait for one. Raises RedisError or TimeoutError."""
        self.invalidate([EVERYTHING])
        self._loop = asyncio.get_running_loop()
        self._is_wanted = asyncio.Event()
        upkeep = asyncio.create_task(self._keep_up())
        try:
            while True:
                self._waiting_for_this, self._waiting_for_next = self._waiting_for_next, []
                self._check(await self._probe(subscription, self._loop))
                _release(self._waiting_for_this)
                await self._is_wanted.wait()
                self._is_wanted.clear()
        finally:
            upkeep.cancel()
            self.suspend()

    def on_reply(self, reply: bytes | None) -> None:
        """Take the reply to a probe, which is None if it was an error. A late reply to an earlier probe proves nothing."""
        probe_id, _, marker = (self._probe_id, "", _REFUSED) if reply is None else reply.decode().partition(":")
        if probe_id == self._probe_id and self._reply is not None and not self._reply.done():
            self._reply.set_result(marker)

    def suspend(self) -> None:
        """Empty the store until a probe succeeds, and let the waiting requests go on to their services."""
        self._has_reply = False
        self._store.suspend()
        _release(self._waiting_for_this)
        _release(self._waiting_for_next)

    async def _keep_up(self) -> None:
        """Free the memory of expired entries, and probe without a request too, so that an idle process notices a dead Valkey."""
        while True:
            await asyncio.sleep(UPKEEP_SECONDS)
            self._store.drop_expired()
            self._is_wanted.set()

    async def _probe(self, subscription: PubSub, loop: asyncio.AbstractEventLoop) -> str:
        """Return Valkey's marker. Raises TimeoutError after RECONNECT_SECONDS."""
        self._probe_id, self._reply = secrets.token_hex(8), loop.create_future()
        timers = loop.call_later(TIMEOUT_SECONDS, self.suspend), loop.call_later(RECONNECT_SECONDS, self._give_up)
        try:
            await subscription.execute_command("EVAL", _PROBE, 1, CACHE_MARKER, self._probe_id)
            raise_if_cancelled()
            return await self._reply
        finally:
            for timer in timers:
                timer.cancel()

    def _give_up(self) -> None:
        if self._reply is not None and not self._reply.done():
            self._reply.set_exception(TimeoutError("Valkey has not answered the cache's probe"))

    def _check(self, marker: str) -> None:
        """Start anew unless Valkey takes writes and still has the data of the previous probe."""
        self._has_reply = True
        if not settings.RESPONSE_CACHE:  # The store then stays suspended, and the probes serve only the watchers.
            return
        if marker == _REFUSED and self._marker != _REFUSED:
            log.warning("requests bypass the cache, because Valkey refuses writes or scripts")
        if marker == _REFUSED or marker != self._marker or self._store.is_suspended:
            self._store.restart()
        self._marker = marker


def _release(waiters: list[asyncio.Future[None]]) -> None:
    for waiter in waiters:
        if not waiter.done():  # Its request may have been cancelled.
            waiter.set_result(None)
    waiters.clear()


follower = Follower(store)
