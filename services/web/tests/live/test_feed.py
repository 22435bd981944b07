"""One subscription, many viewers: what they are told, how often, and when they are sent away."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from board_web.live import feed as module
from board_web.live.feed import CHANNELS, Feed, TooMany, Viewer
from peers.valkey import ValkeyServer
from redis import Redis

READ_VIEW, COUNTING, BROKERS = CHANNELS
Scenario = Callable[[Feed, Redis], Awaitable[None]]


@pytest.fixture
def play(server: ValkeyServer, settings: Any) -> Callable[[Scenario], None]:
    """Run a scenario with a feed that hears everything."""
    settings.VALKEY_URL = server.url

    async def run(scenario: Scenario) -> None:
        feed = Feed(viewers_max=2)
        with feed.viewer(0) as early:
            following = asyncio.create_task(feed.run())
            assert await told(early) == {"brokers": {}, "articles": {}}
            # Who was there before the news is followed has to come back.
            assert await told(early) is None
        with Redis.from_url(server.url) as client:
            await scenario(feed, client)
        following.cancel()

    return lambda scenario: asyncio.run(asyncio.wait_for(run(scenario), 30))


async def told(viewer: Viewer) -> dict[str, Any] | None:
    message = await viewer.next()
    if message is None:
        return None
    assert message.startswith(b"data: ") and message.endswith(b"\n\n")
    found: dict[str, Any] = json.loads(message[6:])
    return found


def say(client: Redis, channel: str, **news: Any) -> None:
    client.publish(channel, json.dumps(news))


@pytest.mark.full
def test_one_message_for_all_that_changed_meanwhile(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "INTERVAL_SECONDS", 2)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as one, feed.viewer(0) as other:
            assert await told(one) == await told(other) == {"brokers": {}, "articles": {}}
            say(client, READ_VIEW, id="7", like_count=1)
            first = await told(one)
            assert first == await told(other) == {"brokers": {}, "articles": {"7": {"like_count": 1}}}
            say(client, READ_VIEW, id="7", like_count=1)
            say(client, READ_VIEW, id="7", like_count=2)
            say(client, COUNTING, id="8", view_count=5)
            say(client, BROKERS, brokers={"1": True, "2": False})
            articles = {"7": {"like_count": 2}, "8": {"view_count": 5}}
            assert await told(one) == {"brokers": {"1": True, "2": False}, "articles": articles}

    play(scenario)


def test_many_changes_are_told_bit_by_bit(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "INTERVAL_SECONDS", 0)
    monkeypatch.setattr(module, "ARTICLES_MAX", 2)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as one:
            await told(one)
            with client.pipeline() as pipe:
                for number in range(5):
                    pipe.publish(READ_VIEW, json.dumps({"id": str(number), "like_count": 1}))
                pipe.execute()
            heard: list[str] = []
            while len(heard) < 5:
                message = await told(one)
                assert message is not None and 0 < len(message["articles"]) <= 2
                heard += message["articles"]
            assert heard == ["0", "1", "2", "3", "4"]

    play(scenario)


def test_brokers_of_which_nobody_speaks_are_not_known(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "BROKERS_SECONDS", 0)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as one:
            await told(one)
            say(client, BROKERS, brokers={"1": True})
            while (message := await told(one)) and message["brokers"]:
                pass
            assert message == {"brokers": {}, "articles": {}}

    play(scenario)


def test_a_page_hears_what_it_missed(play: Callable[[Scenario], None]) -> None:
    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as one:
            await told(one)
            say(client, READ_VIEW, id="7", like_count=1)
            await told(one)
        with feed.viewer(0) as fresh, feed.viewer(3600) as old:
            assert await told(fresh) == {"brokers": {}, "articles": {}}
            assert await told(old) == {"brokers": {}, "articles": None}

    play(scenario)


def test_viewers_have_a_bound_and_whoever_does_not_listen_leaves(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "INTERVAL_SECONDS", 0)
    monkeypatch.setattr(module, "MESSAGES_MAX", 3)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as one, feed.viewer(0) as deaf:
            with pytest.raises(TooMany), feed.viewer(0):
                pass
            await told(one)
            for count in range(1, 4):
                say(client, READ_VIEW, id="7", like_count=count)
                assert await told(one) == {"brokers": {}, "articles": {"7": {"like_count": count}}}
            assert await told(deaf) is None

    play(scenario)


def test_what_is_no_news_harms_nobody(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "RETRY_SECONDS", 0)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as one:
            await told(one)
            client.publish(READ_VIEW, "{")
            # The subscription begins again, and so does everybody who looks.
            assert await told(one) is None
        with feed.viewer(0) as again:
            await told(again)
            say(client, READ_VIEW, id="7", like_count=1)
            assert await told(again) == {"brokers": {}, "articles": {"7": {"like_count": 1}}}

    play(scenario)
