"""Tests of the live feed, which fans one Valkey subscription out to many viewers: batching, catching up, and limits.

A viewer is an open page that receives server-sent events. `feed.viewer(age)` connects one whose page is that many seconds old,
and its first message has what it has missed. A message has the changed fields by article id (None means "reload"), and whether
each Kafka broker is up.
"""

import asyncio
import json
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from typing import Any

import pytest
from board_web.shared.live import feed as module
from board_web.shared.live.feed import CHANNELS, Feed, TooMany, Viewer
from peers.valkey import ValkeyServer
from redis import Redis
from servicekit.runtime import change_feed
from servicekit.runtime.valkey_names import CHANGES_CHANNEL

READ_VIEW, COUNTING, BROKERS = CHANNELS  # The channels for changed articles, view counts and broker states.
Scenario = Callable[[Feed, Redis], Awaitable[None]]


@pytest.fixture
def play(server: ValkeyServer, settings: Any) -> Callable[[Scenario], None]:
    """Return a function that runs an async scenario with a feed whose subscription is established."""
    settings.VALKEY_URL = server.url

    async def run(scenario: Scenario) -> None:
        feed = Feed(viewers_max=2)
        with feed.viewer(0) as early:
            following = asyncio.create_task(feed.run())
            assert await next_message(early) == {"brokers": {}, "articles": {}}
            # A viewer who joined before the subscription was established is disconnected, and must reconnect.
            assert await next_message(early) is None
        with Redis.from_url(server.url) as client:
            await scenario(feed, client)
        following.cancel()

    return lambda scenario: asyncio.run(asyncio.wait_for(run(scenario), 30))


async def next_message(viewer: Viewer) -> dict[str, Any] | None:
    """Return the viewer's next message, or None once it is disconnected."""
    message = await viewer.next()
    if message is None:
        return None
    assert message.startswith(b"data: ") and message.endswith(b"\n\n")
    found: dict[str, Any] = json.loads(message[6:])
    return found


def send_update(client: Redis, channel: str, **news: Any) -> None:
    client.publish(channel, json.dumps(news))


@pytest.mark.full
def test_changes_within_an_interval_are_sent_as_one_message(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "INTERVAL_SECONDS", 2)
    monkeypatch.setattr(module, "SHORTEST_SECONDS", 2)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as viewer, feed.viewer(0) as other:
            assert await next_message(viewer) == await next_message(other) == {"brokers": {}, "articles": {}}
            send_update(client, READ_VIEW, id="7", like_count=1)
            first = await next_message(viewer)
            assert first == await next_message(other) == {"brokers": {}, "articles": {"7": {"like_count": 1}}}
            send_update(client, READ_VIEW, id="7", like_count=1)
            send_update(client, READ_VIEW, id="7", like_count=2)
            send_update(client, COUNTING, id="8", view_count=5)
            send_update(client, BROKERS, brokers={"1": True, "2": False})
            articles = {"7": {"like_count": 2}, "8": {"view_count": 5}}
            assert await next_message(viewer) == {"brokers": {"1": True, "2": False}, "articles": articles}

    play(scenario)


@pytest.mark.parametrize(("viewers", "seconds"), [(1, 0.05), (100, 0.2), (400, 0.5)])
def test_the_pause_between_messages_grows_with_the_viewers_and_while_one_is_behind(viewers: int, seconds: float) -> None:
    async def scenario() -> None:
        feed = Feed(viewers)
        with ExitStack() as stack:
            opened = [stack.enter_context(feed.viewer(0)) for _ in range(viewers)]
            for viewer in opened:
                assert feed._pause_seconds() == module.INTERVAL_SECONDS
                await viewer.next()
            assert feed._pause_seconds() == pytest.approx(seconds)

    asyncio.run(scenario())


def test_many_changes_are_split_over_several_messages(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "INTERVAL_SECONDS", 0)
    monkeypatch.setattr(module, "ARTICLES_MAX", 2)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as viewer:
            await next_message(viewer)
            with client.pipeline() as pipe:
                for number in range(5):
                    pipe.publish(READ_VIEW, json.dumps({"id": str(number), "like_count": 1}))
                pipe.execute()
            heard: list[str] = []
            while len(heard) < 5:
                message = await next_message(viewer)
                assert message is not None and 0 < len(message["articles"]) <= 2
                heard += message["articles"]
            assert heard == ["0", "1", "2", "3", "4"]

    play(scenario)


def test_broker_states_expire_without_updates(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "BROKERS_SECONDS", 0)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as viewer:
            await next_message(viewer)
            send_update(client, BROKERS, brokers={"1": True})
            while (message := await next_message(viewer)) and message["brokers"]:
                pass
            assert message == {"brokers": {}, "articles": {}}

    play(scenario)


def test_page_older_than_the_known_changes_is_told_to_reload(play: Callable[[Scenario], None]) -> None:
    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as viewer:
            await next_message(viewer)
            send_update(client, READ_VIEW, id="7", like_count=1)
            await next_message(viewer)
        with feed.viewer(0) as fresh, feed.viewer(3600) as old:
            assert await next_message(fresh) == {"brokers": {}, "articles": {}}
            assert await next_message(old) == {"brokers": {}, "articles": None}

    play(scenario)


def test_viewers_are_limited_and_one_that_does_not_read_is_dropped(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "INTERVAL_SECONDS", 0)
    monkeypatch.setattr(module, "MESSAGES_MAX", 3)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as viewer, feed.viewer(0) as deaf:
            with pytest.raises(TooMany), feed.viewer(0):
                pass
            await next_message(viewer)
            for count in range(1, 4):
                send_update(client, READ_VIEW, id="7", like_count=count)
                assert await next_message(viewer) == {"brokers": {}, "articles": {"7": {"like_count": count}}}
            assert await next_message(deaf) is None

    play(scenario)


def test_malformed_message_restarts_the_subscription(play: Callable[[Scenario], None], monkeypatch: Any) -> None:
    monkeypatch.setattr(module, "RETRY_SECONDS", 0)

    async def scenario(feed: Feed, client: Redis) -> None:
        with feed.viewer(0) as viewer:
            await next_message(viewer)
            client.publish(READ_VIEW, "{")
            # The subscription restarts, and all viewers must reconnect.
            assert await next_message(viewer) is None
        with feed.viewer(0) as again:
            await next_message(again)
            send_update(client, READ_VIEW, id="7", like_count=1)
            assert await next_message(again) == {"brokers": {}, "articles": {"7": {"like_count": 1}}}

    play(scenario)


def test_edits_are_flagged_and_later_changes_are_not(play: Callable[[Scenario], None]) -> None:
    edits = ["article.updated", "article.hidden", "article.deleted", "article.moderated", "comment.updated", "comment.deleted"]

    async def scenario(feed: Feed, client: Redis) -> None:
        flagged = []
        with feed.viewer(0) as viewer:
            await next_message(viewer)
            for like_count, event_type in enumerate(["article.created", *edits, "article.liked", "comment.created"]):
                facts = {"board_id": "1", "like_count": like_count, "is_deleted": False}
                send_update(client, READ_VIEW, id="7", event={"type": event_type}, **facts)
                message = await next_message(viewer)
                assert message is not None
                if message["articles"]["7"].get("is_edited"):
                    flagged.append(event_type)
        assert flagged == edits

    play(scenario)


def test_a_new_reading_policy_makes_all_pages_reload_and_names_no_post(
    play: Callable[[Scenario], None], monkeypatch: Any
) -> None:
    monkeypatch.setattr(module, "RENEW_SECONDS", 0)

    async def scenario(feed: Feed, client: Redis) -> None:
        rendered_at = time.monotonic()
        with feed.viewer(0) as viewer:
            await next_message(viewer)
            client.publish(CHANGES_CHANNEL, change_feed.encode([change_feed.EVERYTHING]))
            assert await next_message(viewer) == {"brokers": {}, "articles": None}
            with feed.viewer(time.monotonic() - rendered_at) as hidden_meanwhile:
                assert await next_message(hidden_meanwhile) == {"brokers": {}, "articles": None}

    play(scenario)
