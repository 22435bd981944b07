"""When Valkey is full, the evictor removes the articles of days that are no longer shown, and keeps the others.

BEGIN is the default time of a `History`, and is today here. `ranked` returns the ids in an index.
"""

from datetime import timedelta

import pytest
from event_histories import BEGIN, History
from popular.upkeep import eviction
from reading_suite import Feed, ranked
from redis import Redis


def test_articles_of_past_days_are_evicted_from_a_full_valkey(
    client: Redis, store, feed: Feed, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(eviction, "today", BEGIN.date)
    old, new, long_ago = History("100"), History("101"), BEGIN - timedelta(days=40)
    # Article 99 is known only by a like, without its creation.
    feed.deliver(old.create(long_ago), old.like(), new.create(), new.like(), History("99").like())
    client.config_set("maxmemory", "1")  # A limit of one byte makes Valkey full.
    try:
        evictor = eviction.make_evictor()
        assert any(evictor.step() for _ in range(20))  # Step until the evictor is done.
    finally:
        client.config_set("maxmemory", "0")
    assert client.keys("*:article:100") == []
    assert store.documents("article", ["99", "100"]) == [None, None]
    assert (ranked(store, f"day:{long_ago.date()}"), ranked(store, f"day:{BEGIN.date()}")) == ([], ["101"])
