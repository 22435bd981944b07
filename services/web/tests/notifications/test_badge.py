"""Tests of the badge with the count of unseen notifications: rendered from memory, and streamed only to its own member.

The notification service writes the counts to the Valkey hash COUNTS, and publishes each change as "<member id> <count>". `badges`
is this process's copy, and `Feed` sends updates to open pages as server-sent events. `guest` is a browser that is not logged in,
and `join(name)` returns one that is logged in to a new account. `services.asked` lists the requests to the (fake) other services.
"""

import asyncio
import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from board_services import BoardServices
from board_web.live import badges as module
from board_web.live import feed as feeds
from board_web.live.badges import badges
from board_web.live.feed import Feed
from board_web.live.stream import UPDATES_PATH, Streams
from django.db import connections
from page_visitor import Visitor
from peers.valkey import ValkeyServer
from redis import Redis

Join = Callable[..., Visitor]


@pytest.fixture(autouse=True)
def _reset_badges() -> Iterator[None]:
    yield
    badges.replace({})
    module._threads.submit(connections.close_all).result()


def test_page_shows_the_members_count_without_calling_a_service(join: Join, guest: Visitor, services: BoardServices) -> None:
    minji, jun, many = join("minji"), join("jun"), join("many")
    badges.replace({minji.id.encode(): b"3", many.id.encode(): b"100"})
    services.asked.clear()
    for member, shown in ((minji, "3"), (jun, ""), (many, "99+")):
        assert f" data-unseen>{shown}</span>" in member.get("/rules").html
    assert "data-unseen" not in guest.get("/rules").html and not services.asked


class Stream:
    """`GET /live` with a visitor's cookies."""

    def __init__(self, feed: Feed, visitor: Visitor) -> None:
        cookies = "; ".join(f"{name}={cookie.value}" for name, cookie in visitor.client.cookies.items())
        scope = {"path": UPDATES_PATH, "method": "GET", "query_string": b"age=0", "headers": [(b"cookie", cookies.encode())]}
        self._sent: asyncio.Queue[Any] = asyncio.Queue()
        nothing: Any = None
        self.task = asyncio.create_task(Streams(nothing, feed, nothing)(scope, asyncio.Queue[Any]().get, self._sent.put))

    async def next(self) -> Any:
        """Return the member-specific part of the next message, or None at the end of the stream."""
        while (sent := await self._sent.get())["type"] != "http.response.body":
            pass
        message = json.loads(sent["body"][6:]) if "body" in sent else None  # Without "data: ".
        return message and {name: message[name] for name in message.keys() - {"brokers", "articles"}}


@pytest.mark.full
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
        valkey.hset(module.COUNTS, minji.id, "2")
        feed = Feed(5)
        # The feed disconnects its viewers once it has subscribed to Valkey, so this waits for the subscription.
        with feed.viewer(0) as early:
            following = asyncio.create_task(feed.run())
            while await early.next() is not None:
                pass
        hers, his, guests = streams = [Stream(feed, visitor) for visitor in (minji, jun, guest)]
        assert [await stream.next() for stream in streams] == [
            {"member": minji.id, "unseen": 2},
            {"member": jun.id, "unseen": 0},
            {},
        ]
        valkey.publish(module.CHANNEL, f"{minji.id} 3")
        assert await hers.next() == {"member": minji.id, "unseen": 3}
        await asyncio.to_thread(log_out)
        valkey.publish(module.CHANNEL, f"{minji.id} 4")
        assert await hers.next() is None
        # The other two streams have received none of minji's counts: their next messages are jun's own count, and the end.
        valkey.publish(module.CHANNEL, f"{jun.id} 1")
        assert await his.next() == {"member": jun.id, "unseen": 1}
        feed.end()
        assert await guests.next() is None
        following.cancel()
        await asyncio.gather(following, *(stream.task for stream in streams), return_exceptions=True)

    with Redis.from_url(server.url) as valkey:
        asyncio.run(asyncio.wait_for(scenario(valkey), 60))
