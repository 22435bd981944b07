"""Tests of the card on the console's front page that shows web's response cache."""

import re
import time

import pytest
from board_web.gateway.caching import store as store_module
from board_web.gateway.caching.statistics import HIT, MISS, Statistics
from board_web.gateway.caching.store import Entry, Store
from board_web.kafka.console import cache_status, snapshots
from board_web.kafka.console.snapshots import Snapshot
from tinykraft_cluster.values import Cluster

pytestmark = pytest.mark.ci


@pytest.fixture
def card(guest, monkeypatch, settings):
    """Return a function that gives the text of the card's live part, or None. The cache is active and empty."""
    settings.MODE = "learner"
    settings.RESPONSE_CACHE = True
    now_ms = int(time.time() * 1000)
    monkeypatch.setattr(snapshots, "shown", lambda request: Snapshot(now_ms, Cluster("c", {}, None, {}, {}), now_ms))
    monkeypatch.setattr(store_module, "SETTLE_SECONDS", 0)
    monkeypatch.setattr(store_module, "TTL_SECONDS", 60)
    monkeypatch.setattr(cache_status, "statistics", Statistics())
    monkeypatch.setattr(cache_status, "store", Store(bytes_max=1 << 20))
    cache_status.store.restart()

    def card(query=""):
        response = guest.client.get(f"/console{query}", headers={"Accept-Language": "en"})
        assert response.status_code == 200
        part = re.search(r'data-live="cache">(.*?)</section>', response.text, re.DOTALL)
        return part and " ".join(re.sub(r"<[^>]+>", " ", part[1]).split())

    return card


def test_the_card_follows_the_hits_and_the_entries(card):
    assert card().startswith("Hit rate – Hits / misses 0 / 0 Entries 0 ")
    cache_status.statistics.count(MISS)
    assert card().startswith("Hit rate 0% ")
    for _ in range(3):
        cache_status.statistics.count(HIT)
    size = 10 * 1024 - store_module.ENTRY_BYTES
    cache_status.store.put("key", Entry("value", size, groups=(), requested_at=time.monotonic(), client="a guest"))
    assert card().startswith("Hit rate 75% Hits / misses 3 / 1 Entries 1 Size 10.0 KB / 1.0 MB The hit rate is ")
    assert card("?at=-1000") is None  # The cache has no history.


def test_the_card_says_why_the_cache_is_not_used(card, settings):
    cache_status.store.suspend()
    assert "Requests bypass the cache" in card()
    settings.RESPONSE_CACHE = False
    assert "BOARD_CACHE=off" in card()
