"""When a real Valkey is full, old articles are evicted, and readers get the same responses through the fallback.

The fallback is the article and comment services. `ranked` returns the ids in an index.

The evictor removes the least recently active articles, but keeps pinned ones and the KEPT_MIN most active. `tasks.compare` is the
periodic comparison of the projection with the two services.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from io import StringIO
from typing import Any
from unittest.mock import Mock

import pytest
from django.core.management import call_command
from django.test import Client
from event_histories import BEGIN, History
from fake_owners import FakeOwners
from missing_tables import errors_with_traceback
from read_view import tasks
from read_view.upkeep import eviction
from reading_suite import Feed, consuming, ranked, wait_until_taken
from redis import Redis
from servicekit.projections import comparing
from servicekit.projections.worker import make_consumer
from waiting import wait_until

pytestmark = pytest.mark.ci
LATER = BEGIN + timedelta(days=30)


@pytest.fixture(autouse=True)
def _small_limits(client: Redis, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(eviction, "KEPT_MIN", 5)
    monkeypatch.setattr(eviction, "BATCH", 4)
    monkeypatch.setattr("servicekit.projections.eviction.IDLE_CHECK_SECONDS", 0.1)
    yield
    client.config_set("maxmemory", "0")


@pytest.fixture
def posts(owners: FakeOwners, feed: Feed, store) -> list[History]:
    """Articles 100 to 115. Of the old ones, 101 is pinned, and 103 has the newest comment."""
    made = [History(str(100 + number), board_id=str(number % 2 + 1)) for number in range(16)]
    for number, history in enumerate(made):
        history.create(BEGIN + timedelta(hours=number))
        history.comment()
        for _ in range(number % 3):
            history.like()
    made[1].pin()
    made[3].comment(BEGIN + timedelta(days=2))
    owners.know(*made)
    feed.deliver(*(event for history in made for event in history.events))
    store.mark_ends(tasks.configured_projection().partitions)  # The consumer counts as caught up.
    return made


def run_evictor() -> None:
    """Run the evictor's steps until it has nothing left to do."""
    evictor = eviction.make_evictor()
    assert any(evictor.step() for _ in range(100))


def evict(client: Redis) -> None:
    """Make Valkey full until the evictor has removed all that it can."""
    client.config_set("maxmemory", "1")
    run_evictor()
    client.config_set("maxmemory", "0")
    client.delete("read_view:full")  # The flag that makes readers bypass a full Valkey.


def get(path: str, **query: Any) -> dict[str, Any]:
    response = Client().get(f"/v1/{path}", query)
    assert response.status_code == 200, response.content
    return dict(response.json())


def whole_list(path: str, size: int, **query: Any) -> tuple[list[Any], set[int], list[Any]]:
    """Return the items, the totals of all pages, and the pinned items. Page numbers must give the same pages as cursors."""
    pages = [get(path, page_size=size, **query)]
    while cursor := pages[-1]["next_cursor"]:
        pages.append(get(path, page_size=size, cursor=cursor, **query))
        assert get(path, page_size=size, page=len(pages), **query) == pages[-1]
    items = [item | {"event": None} for page in pages for item in page["items"]]
    return items, {page["total"] for page in pages}, pages[0].get("pinned", [])


@pytest.mark.full
@pytest.mark.parametrize("size", [3, 5])
def test_all_lists_are_unchanged_by_eviction(posts: list[History], client: Redis, store, size: int) -> None:
    queries = [{"sort": sort, **board} for sort in ("new", "active", "liked") for board in ({}, {"board_id": 2})]

    def lists() -> list[Any]:
        return [whole_list("writers/5/articles", size), *(whole_list("articles", size, **query) for query in queries)]

    before = lists()
    evict(client)
    assert lists() == before
    assert ranked(store, "all") == ["115", "114", "113", "112", "103", "101"]
    assert client.keys("*:100") == []
    assert Client().get("/v1/articles?page_size=3")["X-Source"] == "projection"


def test_an_evicted_article_is_read_from_its_owner_and_then_follows_events(posts, client: Redis, feed: Feed) -> None:
    evict(client)
    feed.deliver(posts[2].update(title="edited"))
    assert get("articles/102").items() >= {"title": "edited", "like_count": 2, "comment_count": 1}.items()
    feed.deliver(posts[2].like())
    response = Client().get("/v1/articles/102")
    assert (response["X-Source"], response.json()["like_count"]) == ("projection", 3)


def test_a_comment_or_a_pin_brings_an_article_back_even_after_an_outage(posts, client: Redis, feed: Feed, owners, store) -> None:
    evict(client)
    feed.deliver(posts[0].comment(LATER), posts[2].pin(), posts[4].like())
    owners.is_down = True
    with pytest.raises(eviction.Unavailable):
        run_evictor()
    owners.is_down = False
    run_evictor()
    page = get("articles", board_id=1, sort="active")
    assert (page["items"][0]["id"], page["items"][0]["comment_count"], page["pinned"][0]["id"]) == ("100", 2, "102")
    assert "104" not in ranked(store, "all")
    run_evictor()
    assert client.keys("*:stale:*") == []  # No article waits to be fetched again.


def test_neither_a_repeated_event_nor_a_slow_response_undoes_a_deletion(posts, client: Redis, feed: Feed, owners) -> None:
    def delete_meanwhile(path: str) -> None:
        owners.after = lambda path: None
        feed.deliver(posts[0].delete(), posts[0].article_events[0])
        run_evictor()

    evict(client)
    owners.after = delete_meanwhile  # Called after the fake has read its response, and before it sends it.
    get("articles/100")
    run_evictor()
    assert Client().get("/v1/articles/100").status_code == 410
    assert Client().get("/v1/articles/99").status_code == 404
    assert get("articles", ids="99,100,102")["deleted"] == ["100"]


def test_while_valkey_stays_full_readers_see_new_writes(posts, client: Redis, owners, monkeypatch) -> None:
    monkeypatch.setattr("servicekit.projections.eviction.FULL_SECONDS", 600)
    client.config_set("maxmemory", "1")
    run_evictor()
    new = History("200")
    new.create(LATER)
    owners.know(new)
    posts[15].delete()
    for sort in ("new", "active"):
        assert [item["id"] for item in get("articles", page_size=2, sort=sort)["items"]] == ["200", "114"]
    assert [item["id"] for item in get("articles", ids="100,115,200")["items"]] == ["100", "200"]
    assert Client().get("/v1/articles/115").status_code == 410


def test_after_eviction_only_the_first_page_is_served_while_the_article_service_is_down(posts, client: Redis, owners) -> None:
    evict(client)
    owners.is_down = True
    assert get("articles")["items"][0]["id"] == "115"
    assert Client().get("/v1/articles?page_size=5&page=2").status_code == 503


def test_the_comparison_repairs_a_lost_article_and_no_evicted_one(posts, client: Redis, store, monkeypatch) -> None:
    monkeypatch.setattr(comparing, "EVENT_TIMEOUT_SECONDS", 0.0)
    monkeypatch.setattr(tasks, "is_read", lambda *_: True)
    evict(client)
    client.delete(*client.keys("*:article:114"))
    tasks.compare()
    assert get("comparison").items() >= {"compared": 6, "complete": True}.items()
    assert [document is not None for document in store.documents("article", ["100", "114"])] == [False, True]


@pytest.mark.full
def test_consumer_and_rebuild_finish_a_log_that_is_larger_than_valkeys_memory(
    client, store, owners, settings, bootstrap_servers, publish
):
    settings.KAFKA_BOOTSTRAP_SERVERS = bootstrap_servers
    made = [History(str(100 + number)) for number in range(90)]
    events = [history.create(BEGIN + timedelta(hours=number)) for number, history in enumerate(made)]
    owners.know(*made)
    publish(*(replace(event, data=event.data | {"content": "long " * 12_000}) for event in events))
    client.set("other data", "x" * 4_000_000)
    limit = client.info("memory")["used_memory"] + 3_000_000
    client.config_set("maxmemory", limit)
    with consuming(make_consumer()), consuming(eviction.make_evictor()):
        wait_until_taken(store, len(made))
        wait_until(lambda: client.info("memory")["used_memory"] < 0.95 * limit, "room for the lock of a rebuild")
        call_command("rebuild", stdout=StringIO())
    assert store.live_generation().number == 2  # The rebuilt copy is in use.
    assert store.cutoff("article") is not None  # Something was evicted.
    assert [item["id"] for item in get("articles", page_size=100, view="short")["items"]] == [
        history.article_id for history in made[::-1]
    ]


def test_pinned_articles_do_not_keep_others_from_being_evicted(posts, client: Redis, store, monkeypatch) -> None:
    monkeypatch.setattr(eviction, "BATCH", 1)  # One batch has only the pinned article.
    evict(client)
    assert ranked(store, "all") == ["115", "114", "113", "112", "103", "101"]


def test_wrong_address_of_a_service_is_not_taken_for_a_deletion(posts, client: Redis, feed: Feed, store, monkeypatch) -> None:
    evict(client)
    feed.deliver(posts[0].comment(LATER))
    with monkeypatch.context() as patch:
        patch.setattr(eviction.Neighbours, "get", lambda *_, **query: None)  # This stands for a 404.
        with pytest.raises(eviction.Unavailable, match="check the address"):
            run_evictor()
    run_evictor()
    assert "100" in ranked(store, "all")


def test_evictor_survives_errors_and_logs_each_series_once(monkeypatch, caplog) -> None:
    outcomes = [KeyError("first"), KeyError("repeated"), 0, KeyError("later")]
    evictor = eviction.make_evictor()
    step = Mock(side_effect=outcomes)
    monkeypatch.setattr(evictor, "step", step)
    evictor.run(Mock(wait=lambda seconds: step.call_count == len(outcomes)))
    assert caplog.messages == ["eviction is paused: 'first'", "eviction is paused: 'later'"]


def test_article_that_is_restored_during_its_refresh_stays(posts, client: Redis, feed: Feed, owners, store) -> None:
    def restore_meanwhile(path: str) -> None:
        owners.after = lambda path: None
        feed.deliver(posts[0].update())

    evict(client)
    get("articles/100")
    feed.deliver(posts[0].hide())
    owners.after = restore_meanwhile
    run_evictor()
    assert "100" in ranked(store, "all")


def test_evictor_logs_a_bug_as_an_error_also_right_after_an_outage(monkeypatch, caplog) -> None:
    evictor, step = eviction.make_evictor(), Mock(side_effect=[eviction.Unavailable("down"), KeyError("a bug")])
    monkeypatch.setattr(evictor, "step", step)
    evictor.run(Mock(wait=lambda seconds: step.call_count == 2))
    assert errors_with_traceback(caplog.records) == "eviction is paused: 'a bug'"
