"""When Valkey is full, the evictor removes the articles that are too old for every list, and keeps the others.

BEGIN is the default time of a `History`, and is the present here. `ranked` returns the ids in an index.
"""

from datetime import timedelta

from event_histories import BEGIN, History, id_of
from popular.upkeep import eviction
from reading_suite import Feed, ranked
from redis import Redis


def test_expired_articles_are_evicted_from_a_full_valkey(client: Redis, store, feed: Feed, set_clock) -> None:
    set_clock(BEGIN)
    long_ago = BEGIN - timedelta(days=40)
    old, new = History(id_of(long_ago)), History(id_of(BEGIN))
    # Article 99 is known only by a like, without its creation.
    feed.deliver(old.create(long_ago), old.like(), new.create(), new.like(), History("99").like())
    client.config_set("maxmemory", "1")  # A limit of one byte makes Valkey full.
    try:
        evictor = eviction.make_evictor()
        assert any(evictor.step() for _ in range(20))  # Step until the evictor is done.
    finally:
        client.config_set("maxmemory", "0")
    assert client.keys(f"*:article:{old.article_id}") == client.keys(f"*:index:current:{long_ago.date()}*") == []
    assert store.documents("article", ["99", old.article_id]) == [None, None]
    assert ranked(store, f"current:{BEGIN.date()}") == [new.article_id]
