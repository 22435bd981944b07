"""Checks that the worker polls the Kafka cluster frequently only while a live page is open.

A live page connects as a viewer of the `Feed`, and `Presence` then sets a key in Valkey. The worker's `Sampler` checks that key
in each idle round (`_idle`). Without the key, it polls only every UNSEEN_SECONDS.
"""

import asyncio
from typing import Any

import pytest
from board_web.base.valkey_names import PAGES_OPEN
from board_web.kafka.console import sampler, snapshot_store
from board_web.shared.live import presence
from board_web.shared.live.feed import Feed
from peers.valkey import ValkeyServer
from redis import Redis
from tinykraft_cluster.snapshots import NoResponse
from waiting import wait_until


class SilentWatch:
    """A fake cluster watcher that counts how often it is polled."""

    asked = 0

    async def overview(self) -> None:
        self.asked += 1
        raise NoResponse("silence")


def test_sampler_polls_the_cluster_when_a_page_is_open(
    server: ValkeyServer, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.VALKEY_URL = server.url
    settings.MODE = "club"  # A learner's board also polls for the history of offsets.
    monkeypatch.setattr(sampler, "UNSEEN_SECONDS", 1e9)
    monkeypatch.setattr(snapshot_store, "sleep", lambda client, seconds, brokers: False)

    async def scenario(client: Redis) -> None:
        feed, watch, worker = Feed(1), SilentWatch(), sampler.Sampler()
        announcing = asyncio.create_task(presence.Presence(feed).run())
        for _ in range(3):
            await worker._idle(watch)
        assert watch.asked == 1
        with feed.viewer(0):
            await asyncio.to_thread(wait_until, lambda: snapshot_store.has_viewers(client), "the presence key")
            await worker._idle(watch)
            assert watch.asked == 2 and client.ttl(PAGES_OPEN) > 0
        assert not feed.has_viewers.is_set()
        announcing.cancel()
        await asyncio.wait([announcing])

    with Redis.from_url(server.url) as client:
        client.delete(PAGES_OPEN)
        asyncio.run(asyncio.wait_for(scenario(client), 60))
