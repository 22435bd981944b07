"""Subscribes to live updates in Valkey once per process, and broadcasts them to the open pages (viewers).

Updates come from the read-view service, this service's worker and the notification service. A first update is sent at once, and
those that follow closely share a message. It is the same for all, except for a member's notification count (badge). Updates
missed while Valkey is down are not repeated, so all viewers are then disconnected, and they reconnect and reload their page.

This is web's only subscription to changes. It also fills the `event_history`, which programs follow, invalidates the cache,
and delivers the messages of `peers`.
"""

import asyncio
import json
import logging
import math
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from itertools import islice
from typing import Any, Protocol

from board_events import article, comment
from board_rules.reading.lease import RENEW_SECONDS
from board_rules.valkey_names import UNREAD_THREADS, UNSEEN_COUNTS
from django.conf import settings
from redis.asyncio.client import PubSub
from redis.exceptions import RedisError, ResponseError
from servicekit.runtime import change_feed
from servicekit.runtime.valkey import SENTINEL_SCHEMES
from servicekit.runtime.valkey_async import check_subscription, client_for, raise_if_cancelled
from servicekit.runtime.valkey_errors import is_outage, log_unless_outage
from servicekit.runtime.valkey_names import CHANGES_CHANNEL, PROJECTION_CHANNEL

from board_web.base import peers
from board_web.base.valkey_names import CLUSTER_CHANNEL, PEERS_CHANNEL, VIEWS_CHANNEL
from board_web.shared.live.badges import badges, unread_threads
from board_web.shared.live.changes import Changes
from board_web.shared.live.event_history import EPOCH, history, new_epoch

log = logging.getLogger(__name__)
SILENCE_SECONDS = 5.0  # How long Valkey may take to accept a connection or a command.
_PRIMARY_CHECK_SECONDS = 0.5
_POSTS_CHANNEL = PROJECTION_CHANNEL.format(projection="read_view")
_REBUILT = change_feed.of_rebuild("read_view")
CHANNELS = (_POSTS_CHANNEL, VIEWS_CHANNEL, CLUSTER_CHANNEL)  # Changes to posts, view counts, and the brokers' state.
# The pause between two messages grows with the viewers, since each costs a write, from SHORTEST_SECONDS up to INTERVAL_SECONDS.
SHORTEST_SECONDS, SECONDS_PER_VIEWER, INTERVAL_SECONDS = 0.05, 0.002, 0.5
RETRY_SECONDS = 1.0
# The most posts in one message; the rest follow in the next. There are many while read-view catches up.
ARTICLES_MAX = 200
MESSAGES_MAX = 20  # A viewer with this many unsent messages is too slow, and is disconnected.
# The worker publishes the brokers' state every few seconds. After this long without it, the state is unknown.
BROKERS_SECONDS = 10.0
# The events after which a page that shows the post or its comments fetches itself again. Hiding a comment publishes a deletion.
_EDITS = {article.UPDATED, article.DELETED, article.HIDDEN, article.MODERATED, comment.UPDATED, comment.DELETED}
Json = dict[str, Any]
DATA = b"data: "


def encode(update: Json) -> bytes:
    """Return a server-sent event."""
    return DATA + json.dumps(update, separators=(",", ":")).encode() + b"\n\n"


async def _watch_primary(subscription: PubSub) -> None:
    """Raise ConnectionError once the Sentinels have replaced the primary, which may still answer but gets no more changes."""
    while True:
        await asyncio.sleep(_PRIMARY_CHECK_SECONDS)
        await check_subscription(subscription)
        raise_if_cancelled()


class TooMany(Exception):
    """The limit of viewers is reached."""


class Viewer:
    """The message queue of one open page. `badge_changed` is set when its member's notification count changes."""

    def __init__(self, member_id: int | None = None) -> None:
        self.member_id = member_id
        self.badge_changed = asyncio.Event()
        self._messages: asyncio.Queue[bytes | None] = asyncio.Queue(MESSAGES_MAX)

    @property
    def is_behind(self) -> bool:
        """Whether a message still waits to be sent."""
        return not self._messages.empty()

    async def next(self) -> bytes | None:
        """Return the next message, or None if the stream must end."""
        return await self._messages.get()

    def send(self, message: bytes) -> None:
        if self._messages.full():
            self.end()
        else:
            self._messages.put_nowait(message)

    def end(self) -> None:
        while not self._messages.empty():
            self._messages.get_nowait()
        self._messages.put_nowait(None)


class Cache(Protocol):
    """What the feed needs of web's cache. `board_web.gateway.caching.feed_follower` explains the methods."""

    async def run(self, subscription: PubSub) -> None: ...

    def on_reply(self, reply: bytes | None) -> None: ...

    def invalidate(self, groups: Collection[str]) -> None: ...


class Feed:
    """Broadcasts the updates to all viewers, in one event loop. It calls `on_snapshot` for each new cluster snapshot."""

    def __init__(self, viewers_max: int, on_snapshot: Callable[[], None] = lambda: None, cache: Cache | None = None) -> None:
        self._cache = cache
        self._probing: asyncio.Task[None] | None = None  # Runs the cache's side of the subscription.
        self._last_refusal = ""  # Why Valkey has last refused a probe of the cache.
        self._viewers_max = viewers_max
        self._on_snapshot = on_snapshot
        self._viewers: set[Viewer] = set()
        self.has_viewers = asyncio.Event()
        self._changes = Changes(time.monotonic())
        self._brokers: Json = {}
        self._brokers_expiry: asyncio.TimerHandle | None = None
        self._unsent: dict[str, float] = {}  # The time of each post's first change since the last message.
        self._has_update_for_all = False
        self._unsent_badges: set[Viewer] = set()
        self._pause_until = 0.0
        self._timer: asyncio.TimerHandle | None = None

    async def run(self) -> None:
        """Process messages until cancelled, and reconnect after failures."""
        while True:
            try:
                async with (
                    # Only RESP3 allows the cache's probes on a connection that has subscribed.
                    client_for(settings.VALKEY_URL, SILENCE_SECONDS, socket_keepalive=True, protocol=3) as client,
                    client.pubsub() as subscription,
                    asyncio.TaskGroup() as tasks,  # The failure of any task ends the subscription.
                ):
                    await subscription.subscribe(CHANGES_CHANNEL, PEERS_CHANNEL, UNSEEN_COUNTS, UNREAD_THREADS, *CHANNELS)
                    if settings.VALKEY_URL.startswith(SENTINEL_SCHEMES):
                        tasks.create_task(_watch_primary(subscription))
                    await self._follow(subscription, tasks)
            except* (RedisError, OSError, ValueError, LookupError, TypeError) as errors:
                if all(is_outage(error) or isinstance(error, OSError) for error in errors.exceptions):
                    log.warning("open pages are not updated, and requests bypass the cache: %r", errors.exceptions[0])
                else:  # For example, another release has published an update in a different format.
                    log.exception("the feed of updates has failed, and starts again")
            await asyncio.sleep(RETRY_SECONDS)

    async def _follow(self, subscription: PubSub, tasks: asyncio.TaskGroup) -> None:
        """Handle the subscription's messages until it fails."""
        self._probing = None
        while True:
            if (message := await self._next_message(subscription)) is not None:
                await self._handle(message, subscription, tasks)

    async def _next_message(self, subscription: PubSub) -> Json | None:
        try:
            message: Json | None = await subscription.get_message(timeout=math.inf)
        except ResponseError as error:
            if self._probing is None:  # Otherwise Valkey has only refused a probe, and the subscription still works.
                raise
            if str(error) != self._last_refusal:  # Each request may cause a probe.
                log_unless_outage(log, "Valkey has refused the cache's probe", error)
            self._last_refusal = str(error)
            return {"type": "pong", "data": None}
        return message

    async def _handle(self, message: Json, subscription: PubSub, tasks: asyncio.TaskGroup) -> None:
        if message["type"] == "message":
            self._on_message(message["channel"].decode(), message["data"])
        elif message["type"] == "pong" and self._cache is not None:
            self._cache.on_reply(message["data"])
        else:  # Valkey confirms each channel, also when redis-py has reconnected by itself.
            await self._stop_probing()
            if message["channel"] == CHANNELS[-1].encode():
                await self._begin()
                if self._cache is not None:
                    self._probing = tasks.create_task(self._cache.run(subscription))

    def _on_message(self, channel: str, data: bytes) -> None:
        if channel == CHANGES_CHANNEL:
            self._on_groups(change_feed.decode(data))
        elif channel == PEERS_CHANNEL:
            peers.deliver(data)
        elif channel == UNREAD_THREADS:
            unread_threads.apply(data)  # Which posts a member has unread notifications about.
        elif channel == UNSEEN_COUNTS:
            self._on_badge(data)
        else:
            self._on_update(data)

    async def _begin(self) -> None:
        """Start anew after subscribing, because messages may have been missed."""
        # Load the counts after subscribing, so that no change is missed in between.
        await badges.load()
        await unread_threads.load()
        history.restart()
        self._restart_pages()
        self.end()
        async with client_for(settings.VALKEY_URL, SILENCE_SECONDS) as client:
            await client.publish(PEERS_CHANNEL, peers.encode(EPOCH, new_epoch()))

    async def _stop_probing(self) -> None:
        if (probing := self._probing) is not None:
            self._probing = None
            probing.cancel()
            await asyncio.wait([probing])

    def _on_groups(self, groups: list[str]) -> None:
        if self._cache is not None:
            self._cache.invalidate(groups)
        if _REBUILT in groups:  # The new projection may have events that were never announced.
            history.restart_with_peers()
            self._restart_pages()
        elif change_feed.EVERYTHING in groups:  # The reading policy has changed. All services know it after RENEW_SECONDS.
            asyncio.get_running_loop().call_later(RENEW_SECONDS, self._reload_pages)

    def _reload_pages(self) -> None:
        """Make all pages fetch themselves again. No message may name a post that has become private, so they cannot be told."""
        self._changes.known_since = time.monotonic()  # For the pages that connect later.
        for viewer in self._viewers:
            viewer.send(self._message(None))

    def _restart_pages(self) -> None:
        """Make all open pages reload. Viewers are disconnected, and learn that when they reconnect."""
        self._changes = Changes(time.monotonic())
        self._unsent.clear()
        for viewer in self._viewers:
            viewer.end()

    def end(self) -> None:
        for viewer in self._viewers:
            viewer.end()
        for listener in history.listeners:
            listener.end()

    def _on_update(self, data: bytes) -> None:
        """Handle the brokers' state or a change to a post."""
        update: Json = json.loads(data)
        if event := update.pop("event", None):
            history.record(update, event)
        if "brokers" in update:
            if self._brokers_expiry is not None:
                self._brokers_expiry.cancel()
            self._brokers_expiry = asyncio.get_running_loop().call_later(BROKERS_SECONDS, self._set_brokers, {})
            self._set_brokers(update["brokers"])
            if update.get("look"):  # "look" means that there is a new cluster snapshot.
                self._on_snapshot()
        else:
            self._on_change(update.pop("id"), update, is_edit=bool(event) and event["type"] in _EDITS)

    def _on_change(self, article_id: str, facts: Json, *, is_edit: bool) -> None:
        now = time.monotonic()
        if self._changes.take(article_id, facts, now, is_edit=is_edit):
            self._unsent.setdefault(article_id, now)
            self._broadcast_soon()

    def _on_badge(self, data: bytes) -> None:
        member_id = badges.apply(data)
        for viewer in self._viewers:
            if viewer.member_id == member_id and viewer not in self._unsent_badges:
                viewer.badge_changed.set()  # The viewer's stream checks the session, and then calls `send_badge`.

    def send_badge(self, viewer: Viewer) -> None:
        """Include the member's notification count in this viewer's next message. The caller has checked their session."""
        self._unsent_badges.add(viewer)
        self._broadcast_soon(to_all=False)

    def _set_brokers(self, brokers: Json) -> None:
        from board_web.base.site import mode  # noqa: PLC0415 - the benchmarks import this module without Django's settings

        # All viewers get the same broker state, so leave it out if only staff may see the Kafka pages.
        if brokers != self._brokers and not mode.kafka_is_for_staff():
            self._brokers = brokers
            self._broadcast_soon()

    def _broadcast_soon(self, *, to_all: bool = True) -> None:
        self._has_update_for_all |= to_all
        if self._timer is None:
            wait = max(0.0, self._pause_until - time.monotonic())
            self._timer = asyncio.get_running_loop().call_later(wait, self._broadcast)

    def _pause_seconds(self) -> float:
        # At the highest rate, a viewer whose stream stalls for one second would reach MESSAGES_MAX.
        if any(viewer.is_behind for viewer in self._viewers):
            return INTERVAL_SECONDS
        return min(INTERVAL_SECONDS, max(SHORTEST_SECONDS, SECONDS_PER_VIEWER * len(self._viewers)))

    def _broadcast(self) -> None:
        """Send the pending changes. If only badges have changed, only the viewers with those badges get a message."""
        self._timer = None
        self._pause_until = time.monotonic() + self._pause_seconds()
        changed_at = dict(islice(self._unsent.items(), ARTICLES_MAX))
        articles = self._changes.of(changed_at)
        message = self._message(articles)
        for article_id in changed_at:
            del self._unsent[article_id]
        for viewer in self._viewers:
            if viewer in self._unsent_badges:
                viewer.send(self._message(articles, viewer.member_id))
            elif self._has_update_for_all:
                viewer.send(message)
        self._has_update_for_all, self._unsent_badges = False, set()
        if self._unsent:
            self._broadcast_soon()

    def _message(self, articles: dict[str, Json] | None, member_id: int | None = None) -> bytes:
        """Encode a message. `articles` is None if the page has to be reloaded."""
        badge_fields = {} if member_id is None else {"member": str(member_id), "unseen": badges.of(member_id)}
        return encode({"brokers": self._brokers, "articles": articles, **badge_fields})

    @contextmanager
    def viewer(self, age_seconds: float, member_id: int | None = None) -> Iterator[Viewer]:
        """Register a viewer whose page has this age, and queue what it has missed. Raises TooMany at the limit of viewers."""
        if len(self._viewers) >= self._viewers_max:
            raise TooMany
        viewer = Viewer(member_id)
        viewer.send(self._message(self._changes.since(time.monotonic() - age_seconds), member_id))
        self._viewers.add(viewer)
        self.has_viewers.set()
        try:
            yield viewer
        finally:
            self._viewers.discard(viewer)
            if not self._viewers:
                self.has_viewers.clear()
