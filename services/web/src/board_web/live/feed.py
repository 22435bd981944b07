"""One subscription to the updates for all viewers of this process.

It owns who looks right now, and what they are told: at most one message every INTERVAL_SECONDS, the same for all, and none when
nothing has changed. A member's also has their own count of notifications. Updates are published in Valkey, by read-view after
each event that it has taken, by this service's worker, and by the notification service. What is missed while Valkey is away is
not repeated, so all viewers are sent away then: they come back and fetch their page.
"""

import asyncio
import json
import logging
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import islice
from typing import Any

from django.conf import settings
from redis.exceptions import RedisError
from servicekit.runtime.valkey_async import check_subscription, client_for

from board_web.counting.valkey import UPDATES_CHANNEL as VIEWS_CHANNEL
from board_web.live.badges import CHANNEL as BADGE_CHANNEL
from board_web.live.badges import THREADS, badges, unread_threads
from board_web.live.changes import Changes
from board_web.live.update_counter import updates

log = logging.getLogger(__name__)
# After this long without a message, the feed checks whether Valkey has failed over.
SILENCE_SECONDS = 5.0
# What the worker says of the cluster (`board_web.console.snapshot_store`).
CLUSTER_CHANNEL = "board_web:cluster"
CHANNELS = ("read_view:news", VIEWS_CHANNEL, CLUSTER_CHANNEL)
INTERVAL_SECONDS = 0.5
RETRY_SECONDS = 1.0
# In one message; the others are in the next one. While read-view catches up there are many.
ARTICLES_MAX = 200
# A viewer who does not take what he is sent is sent away.
MESSAGES_MAX = 20
# The worker says every few seconds which brokers are up. When it says nothing, nobody knows.
BROKERS_SECONDS = 10.0
Json = dict[str, Any]
DATA = b"data: "


def encode(update: Json) -> bytes:
    """Return a server-sent event."""
    return DATA + json.dumps(update, separators=(",", ":")).encode() + b"\n\n"


class TooMany(Exception):
    """There is no room for another viewer."""


class Viewer:
    """What is to be sent to one open page. `badge_changed` is set when its member has another count."""

    def __init__(self, member_id: int | None = None) -> None:
        self.member_id = member_id
        self.badge_changed = asyncio.Event()
        self._messages: asyncio.Queue[bytes | None] = asyncio.Queue(MESSAGES_MAX)

    async def next(self) -> bytes | None:
        """The next message; None when this viewer has to leave."""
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


class Feed:
    """Subscribes to the updates in Valkey and sends them to all viewers, in one event loop.

    Calls `hear_look` for each new snapshot.
    """

    def __init__(self, viewers_max: int, hear_look: Callable[[], None] = lambda: None) -> None:
        self._viewers_max = viewers_max
        self._on_snapshot = hear_look
        self._viewers: set[Viewer] = set()
        self.has_viewers = asyncio.Event()
        self._changes = Changes(time.monotonic())
        self._brokers: Json = {}
        self._forgetting: asyncio.TimerHandle | None = None
        # What has changed since the last message, in this order.
        self._unsent: dict[str, None] = {}
        self._has_update_for_all = False
        self._unsent_badges: set[Viewer] = set()
        self._sent_at = 0.0
        self._timer: asyncio.TimerHandle | None = None

    async def run(self) -> None:
        """Follow the updates until cancelled."""
        while True:
            try:
                async with (
                    client_for(settings.VALKEY_URL, SILENCE_SECONDS, socket_keepalive=True) as client,
                    client.pubsub() as subscription,
                ):
                    await subscription.subscribe(BADGE_CHANNEL, THREADS, *CHANNELS)
                    while True:
                        if (message := await subscription.get_message(timeout=SILENCE_SECONDS)) is None:
                            await check_subscription(subscription)
                            continue
                        if message["channel"] == CHANNELS[0].encode():
                            updates.increment()
                        if message["type"] == "message" and message["channel"] == THREADS.encode():
                            unread_threads.apply(message["data"])
                        elif message["type"] == "message":
                            (self._on_badge if message["channel"] == BADGE_CHANNEL.encode() else self._on_update)(message["data"])
                        elif message["channel"] == CHANNELS[-1].encode():
                            # After subscribing, so that no change falls between the two.
                            await badges.load()
                            await unread_threads.load()
                            self._begin()
            except (RedisError, OSError, ValueError, LookupError, TypeError) as error:
                # No Valkey, or an update that another release has written.
                log.warning("open pages are not updated: %r", error)
            finally:
                updates.disconnect()
            await asyncio.sleep(RETRY_SECONDS)

    def _begin(self) -> None:
        """From now on nothing is missed."""
        self._changes = Changes(time.monotonic())
        self._unsent.clear()
        self.end()

    def end(self) -> None:
        """Send all viewers away."""
        for viewer in self._viewers:
            viewer.end()

    def _on_update(self, data: bytes) -> None:
        update: Json = json.loads(data)
        if "brokers" in update:
            if self._forgetting is not None:
                self._forgetting.cancel()
            self._forgetting = asyncio.get_running_loop().call_later(BROKERS_SECONDS, self._take_brokers, {})
            self._take_brokers(update["brokers"])
            if update.get("look"):
                self._on_snapshot()
        elif self._changes.take(article_id := update.pop("id"), update, time.monotonic()):
            self._unsent[article_id] = None
            self._broadcast_soon()

    def _on_badge(self, data: bytes) -> None:
        member_id = badges.apply(data)
        for viewer in self._viewers:
            if viewer.member_id == member_id and viewer not in self._unsent_badges:
                viewer.badge_changed.set()

    def send_badge(self, viewer: Viewer) -> None:
        """Its member is still logged in, and gets their count with the next message."""
        self._unsent_badges.add(viewer)
        self._broadcast_soon(to_all=False)

    def _take_brokers(self, brokers: Json) -> None:
        from board_web.site import mode  # noqa: PLC0415 - the benchmarks import this module without Django's settings

        # The stream is the same for everybody. Staff have the console.
        if brokers != self._brokers and not mode.kafka_is_for_staff():
            self._brokers = brokers
            self._broadcast_soon()

    def _broadcast_soon(self, *, to_all: bool = True) -> None:
        self._has_update_for_all |= to_all
        if self._timer is None:
            wait = max(0.0, self._sent_at + INTERVAL_SECONDS - time.monotonic())
            self._timer = asyncio.get_running_loop().call_later(wait, self._broadcast)

    def _broadcast(self) -> None:
        """One message for everybody."""
        self._timer = None
        self._sent_at = time.monotonic()
        told = list(islice(self._unsent, ARTICLES_MAX))
        articles = self._changes.of(told)
        message = self._message(articles)
        for article_id in told:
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
        """`articles` is null when the page has to be reloaded."""
        own = {} if member_id is None else {"member": str(member_id), "unseen": badges.of(member_id)}
        return encode({"brokers": self._brokers, "articles": articles, **own})

    @contextmanager
    def viewer(self, age_seconds: float, member_id: int | None = None) -> Iterator[Viewer]:
        """Somebody with a page of this age; the first message is what it lacks.

        Raises TooMany if there is no room for another viewer or page.
        """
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
