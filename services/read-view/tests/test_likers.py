"""Who likes a post: kept from events, loaded in pages where they do not tell, and erased with the post or the account.

The fake article service has pages of two likers. `requested` collects the loads that reads start, and a test runs them itself.
"""

import random
import threading
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest
from board_events import article as article_types
from board_rules import like_versions
from event_histories import History, left
from fake_owners import FakeOwners, likers_of
from missing_tables import errors_with_traceback
from read_view import liker_loading, projection, results, tasks
from read_view import owners as owners_module
from read_view.liker_loading import LikerLoader
from read_view.projection import SHAPE
from reading_suite import Feed
from redis import Redis
from service_suite import bearer, client_of
from servicekit.consuming.positions import Step
from servicekit.envelope import Envelope
from servicekit.projections import comparing
from servicekit.projections.eviction import EvictingStore
from servicekit.projections.projecting import configured_projection
from servicekit.projections.store import Change, ProjectionStore
from servicekit.rest.caching import CONTROL, LEASE
from waiting import wait_until

ENTRIES = f"read_view:{SHAPE}.1:entries:article:100"
MEMBERS = ("7001", "7002", "7003", "7004", "7005")
STRANGER = "7009"


@pytest.fixture(autouse=True)
def post(feed: Feed, store: ProjectionStore, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch) -> History:
    """A post without likes, in a projection that has caught up."""
    monkeypatch.setattr(owners_module, "LIKED_SECONDS", 60.0)
    monkeypatch.setattr("board_rules.reading.lag.BEHIND_MS", 600_000)
    history = History("100")
    feed.deliver(history.create())
    owners.know(history)
    store.mark_ends(results.ALL_PARTITIONS)
    return history


@pytest.fixture
def requested(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    article_ids: list[str] = []
    monkeypatch.setattr(LikerLoader, "request", lambda _, article_id: article_ids.append(article_id))
    return article_ids


def like_by_all(post: History) -> list[Envelope]:
    return [post.like(user_id=member) for member in MEMBERS]


def counted(post: History) -> Envelope:
    """Return what a republish says about the likes. It is all that the log has of them after a purge."""
    data = {"article_id": post.article_id, "like_count": post.like_count, "like_version": post.like_version}
    return replace(post.article_events[-1], type=article_types.LIKES_COUNTED, data=data, republished=post.now)


def projected(owners: FakeOwners) -> set[str] | None:
    """Return the members whose read says that they like the post, or None if it needs the article service."""
    owners.requests.clear()
    liking = {member for member in (*MEMBERS, STRANGER) if client_of(int(member)).get("/v1/articles/100").json()["liked"]}
    return None if owners.requests else liking


def stored_ids(client: Redis) -> set[str]:
    """Return the members whose id is anywhere in Valkey."""
    readers = {"string": client.get, "hash": client.hgetall, "zset": lambda key: client.zrange(key, 0, -1)}
    everything = repr({key: readers[client.type(key)](key) for key in client.scan_iter()})
    return {member for member in MEMBERS if f"'{member}'" in everything or f'"{member}"' in everything}


def load() -> None:
    results.owning_services().liker_loader.load("100")


def test_members_read_asks_no_other_service(post: History, feed: Feed, owners: FakeOwners) -> None:
    assert projected(owners) == set()
    feed.deliver(*like_by_all(post), post.unlike(user_id="7002"), post.update(), counted(post))
    assert projected(owners) == set(MEMBERS) - {"7002"}


def test_batch_of_events_keeps_the_likers_too(post: History, store: ProjectionStore, owners: FakeOwners) -> None:
    events = [*like_by_all(post), post.unlike(user_id="7002")]
    records = [replace(event, topic="article-topic", partition=0, offset=offset) for offset, event in enumerate(events, start=1)]
    configured_projection().into(store).apply_all([Step("article-topic", 0, 1, 1 + len(events))], records)
    assert projected(owners) == set(MEMBERS) - {"7002"}


def test_repeated_events_keep_the_likers(post: History, feed: Feed, owners: FakeOwners) -> None:
    feed.deliver(*like_by_all(post) * 2)
    assert projected(owners) == set(MEMBERS)


def test_like_shows_before_its_event_and_no_member_gets_a_shared_response(post: History, feed: Feed, owners: FakeOwners) -> None:
    event, headers = post.like(user_id="7001"), bearer(7001)
    owners.likes = {("100", headers["Authorization"])}
    for version in (1, 0):  # A late note of an earlier version changes nothing.
        like_versions.changes.send("EVAL", like_versions._RAISE, 1, like_versions.key_of(100), version, 15)
    own, other = client_of(7001).get("/v1/articles/100", headers=headers), client_of(7002).get("/v1/articles/100")
    assert [(response.json()["liked"], response[CONTROL], LEASE in response) for response in (own, other)] == [
        (True, "personal", False),
        (False, "personal", False),
    ]
    feed.deliver(event)
    assert projected(owners) == {"7001"}


@pytest.mark.parametrize("remove", [History.delete, History.hide])
def test_likers_are_erased_with_their_post(post: History, feed: Feed, client: Redis, remove: Any) -> None:
    likes = like_by_all(post)
    feed.deliver(*likes)
    assert stored_ids(client) == set(MEMBERS)
    feed.deliver(remove(post))
    assert stored_ids(client) == set()
    feed.deliver(*likes)
    load()
    assert stored_ids(client) == set()


def test_likers_of_a_post_that_is_shown_again_are_loaded(post: History, feed: Feed, owners: FakeOwners, requested: list) -> None:
    feed.deliver(*like_by_all(post), post.hide(), post.unlike(user_id="7001"), post.update())
    assert (projected(owners), set(requested)) == (None, {"100"})
    load()
    assert projected(owners) == set(MEMBERS[1:])


@pytest.mark.parametrize("is_loaded", [False, True])
def test_liker_is_erased_with_the_account(post: History, feed: Feed, client: Redis, is_loaded: bool) -> None:
    """The deletion of an account takes back each of its likes."""
    likes = like_by_all(post)
    feed.deliver(*([counted(post)] if is_loaded else likes))
    load()
    feed.deliver(left("7003"), post.unlike(user_id="7003"))
    assert stored_ids(client) == set(MEMBERS) - {"7003"}


@pytest.mark.parametrize("next_event", [counted, lambda post: post.like(user_id=STRANGER)])
def test_missed_unlike_leaves_no_id(post: History, feed: Feed, client: Redis, next_event: Any) -> None:
    """A purge can remove the event from the log before it was read."""
    feed.deliver(*like_by_all(post))
    post.unlike(user_id="7003")
    feed.deliver(next_event(post))
    assert stored_ids(client) == set()


def test_likers_leave_with_an_evicted_or_removed_post(post: History, feed: Feed, client: Redis) -> None:
    evicting = EvictingStore(client, "read_view", SHAPE, (projection.TEXT,))
    feed.deliver(*like_by_all(post))
    evicting.merge("article", "100", lambda _: Change({}))
    assert stored_ids(client) == set()
    feed.deliver(*post.events)
    assert (evicting.evict("article", ["100"], bool, projection.change), stored_ids(client)) == (1, set())


def test_versions_that_a_restored_database_uses_again_drop_the_likers(
    post: History, feed: Feed, owners: FakeOwners, requested: list
) -> None:
    feed.deliver(post.like(user_id="7001"), post.like(user_id="7002"))
    restored = History("100")
    restored.create()
    restored.like(user_id="7001")
    owners.know(restored)
    feed.deliver(restored.like(user_id="7003"))
    assert projected(owners) is None
    load()
    assert projected(owners) == {"7001", "7003"}


@pytest.mark.ci
def test_read_starts_a_load_and_does_not_wait_for_it(post: History, feed: Feed, owners: FakeOwners) -> None:
    like_by_all(post)
    feed.deliver(counted(post))
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30) if path.endswith("/likers") else None
    assert projected(owners) is None
    gate.set()
    wait_until(lambda: projected(owners) == set(MEMBERS), "the likers")


def test_load_continues_where_it_stopped(
    post: History, feed: Feed, owners: FakeOwners, requested: list, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(liker_loading, "PAGES_MAX", 2)
    like_by_all(post)
    feed.deliver(counted(post))
    load()
    assert projected(owners) is None
    owners.requests.clear()
    load()
    assert [asked.query for asked in owners.requests] == [{"cursor": "7004"}]
    assert projected(owners) == set(MEMBERS)


def test_page_that_an_unlike_has_overtaken_is_not_stored(post: History, feed: Feed, owners: FakeOwners, client: Redis) -> None:
    like_by_all(post)
    feed.deliver(counted(post))
    owners.after = lambda _: feed.deliver(post.unlike(user_id="7001"))
    load()
    assert stored_ids(client) == set()


def test_page_that_is_ahead_counts_only_once_its_events_have_arrived(
    post: History, feed: Feed, owners: FakeOwners, requested: list
) -> None:
    like_by_all(post)
    feed.deliver(counted(post))
    events = [post.unlike(user_id="7001"), post.like(user_id=STRANGER)]  # The count stays the same.
    load()
    assert projected(owners) is None
    feed.deliver(*events)
    assert projected(owners) == likers_of(post)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(8))
def test_likes_between_pages_are_not_lost(post: History, feed: Feed, owners: FakeOwners, requested: list, seed: int) -> None:
    rng, waiting = random.Random(seed), []

    def happen(_: str) -> None:
        member = rng.choice(MEMBERS)
        waiting.append((post.unlike if member in likers_of(post) else post.like)(user_id=member))
        while waiting and rng.random() < 0.4:
            feed.deliver(waiting.pop(0))

    like_by_all(post)
    feed.deliver(counted(post))
    owners.before = owners.after = happen
    for _ in range(5):
        load()
    owners.before = owners.after = Mock()
    feed.deliver(*waiting)
    assert projected(owners) in (None, likers_of(post))
    load()
    assert projected(owners) == likers_of(post)


def test_loads_are_bounded_and_pause_after_a_failure(store: ProjectionStore, owners: FakeOwners, monkeypatch) -> None:
    monkeypatch.setattr(liker_loading, "QUEUED_MAX", 2)
    monkeypatch.setattr(liker_loading, "CIRCUIT_OPEN_SECONDS", 3600)
    loader, gate = LikerLoader(store), threading.Event()
    owners.is_down, owners.before = True, lambda _: gate.wait(30)
    for article_id in ("100", "100", "101", "102"):
        loader.request(article_id)
    assert loader._queued_ids == {"100", "101"}
    gate.set()
    wait_until(lambda: not loader._queued_ids, "the end of the loads")
    assert owners.paths == ["/v1/internal/articles/100/likers"]


def test_comparison_drops_only_likers_that_disagree_with_the_count_and_loads_none(
    post: History, feed: Feed, owners: FakeOwners, client: Redis, requested: list, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(comparing, "PAUSE_SECONDS", 0.0)
    monkeypatch.setattr("servicekit.projections.entries.load_all", Mock(side_effect=AssertionError))
    feed.deliver(*like_by_all(post))
    tasks.compare()
    assert client_of(1).get("/v1/comparison").json()["problem"] is None
    assert projected(owners) == set(MEMBERS)
    client.hset(ENTRIES, STRANGER, "true")
    assert projected(owners) is None
    tasks.compare()
    assert not client.exists(ENTRIES)


def test_bug_in_a_load_is_logged_as_an_error(store: ProjectionStore, monkeypatch, caplog) -> None:
    monkeypatch.setattr(LikerLoader, "load", Mock(side_effect=TypeError("a bug")))
    LikerLoader(store)._take_turn("100")
    assert "a bug" in errors_with_traceback(caplog.records)
