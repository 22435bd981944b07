"""Tests of the badge with the count of unseen notifications: rendered from memory, and streamed only to its own member.

The notification service writes the counts to the Valkey hash COUNTS, and publishes each change as "<member id> <count>". `badges`
is this process's copy, and `Feed` sends updates to open pages as server-sent events.
"""

import asyncio
import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from board_rules.valkey_names import UNSEEN_COUNTS
from board_services import BoardServices
from board_web.shared.live import badges as module
from board_web.shared.live import feed as feeds
from board_web.shared.live.badges import badges
from board_web.shared.live.feed import Feed
from board_web.shared.live.stream import UPDATES_PATH, Streams
from django.db import connections
from page_visitor import Visitor
from peers.valkey import ValkeyServer
from redis import Redis

Join = Callable[..., Visitor]


@pytest.fixture(autouse=True)
def _reset_badges() -> Iterator[None]:
    """Empty the counts after each test, and close the database connection of the module's background thread."""
    yield
    badges.replace({})
    module._threads.submit(connections.close_all).result()


def test_page_shows_the_members_count_without_calling_a_service(join: Join, guest: Visitor, services: BoardServices) -> None:
    minji, jun, busy_member = join("minji"), join("jun"), join("many")
    # Keys and values are bytes, as Valkey returns them. /rules serves as an example of any page.
    badges.replace({minji.id.encode(): b"3", busy_member.id.encode(): b"100"})
    services.asked.clear()
    for member, badge_text in ((minji, "3"), (jun, ""), (busy_member, "99+")):
        assert f" data-unseen>{badge_text}</span>" in member.get("/rules").html
    assert "data-unseen" not in guest.get("/rules").html and not services.asked


class Stream:
    """An open event stream (`GET /live`) with a visitor's cookies. It calls the ASGI application `Streams` directly."""

    def __init__(self, feed: Feed, visitor: Visitor) -> None:
        cookies = "; ".join(f"{name}={cookie.value}" for name, cookie in visitor.client.cookies.items())
        scope = {"path": UPDATES_PATH, "method": "GET", "query_string": b"age=0", "headers": [(b"cookie", cookies.encode())]}
        self._sent: asyncio.Queue[Any] = asyncio.Queue()
        unused: Any = None
        application = Streams(application=unused, feed=feed, pages=unused)
        receive = asyncio.Queue[Any]().get  # Never returns, like a browser that stays connected.
        self.task = asyncio.create_task(application(scope, receive, self._sent.put))

    async def next(self) -> Any:
        """Return the member-specific part of the next message, or None at the end of the stream."""
        while (event := await self._sent.get())["type"] != "http.response.body":
            pass
        if "body" not in event:
            return None
        message = json.loads(event["body"][len("data: ") :])
        return {name: message[name] for name in message.keys() - {"brokers", "articles"}}


@pytest.mark.ci
def test_stream_sends_a_count_only_to_its_member_and_ends_on_logout(
    join: Join, guest: Visitor, server: ValkeyServer, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.VALKEY_URL = server.url
    monkeypatch.setattr(feeds, "INTERVAL_SECONDS", 0)
    minji, jun = join("minji"), join("jun")

    def log_out() -> None:
        minji.post("/logout", "/rules")
        connections.close_all()

    async def scenario(valkey: Redis) -> None:
        valkey.hset(UNSEEN_COUNTS, minji.id, "2")
        feed = Feed(viewers_max=5)
        # The feed disconnects its viewers once it has subscribed to Valkey, so this waits for the subscription.
        with feed.viewer(0) as early_viewer:
            feed_task = asyncio.create_task(feed.run())
            while await early_viewer.next() is not None:
                pass
        streams = [Stream(feed, visitor) for visitor in (minji, jun, guest)]
        minjis_stream, juns_stream, guests_stream = streams
        assert [await stream.next() for stream in streams] == [
            {"member": minji.id, "unseen": 2},
            {"member": jun.id, "unseen": 0},
            {},
        ]
        valkey.publish(UNSEEN_COUNTS, f"{minji.id} 3")
        assert await minjis_stream.next() == {"member": minji.id, "unseen": 3}
        await asyncio.to_thread(log_out)
        valkey.publish(UNSEEN_COUNTS, f"{minji.id} 4")
        assert await minjis_stream.next() is None
        # The other two streams have received none of minji's counts: their next messages are jun's own count, and the end.
        valkey.publish(UNSEEN_COUNTS, f"{jun.id} 1")
        assert await juns_stream.next() == {"member": jun.id, "unseen": 1}
        feed.end()
        assert await guests_stream.next() is None
        feed_task.cancel()
        await asyncio.gather(feed_task, *(stream.task for stream in streams), return_exceptions=True)

    with Redis.from_url(server.url) as valkey:
        asyncio.run(asyncio.wait_for(scenario(valkey), 60))
