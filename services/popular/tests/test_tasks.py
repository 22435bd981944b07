"""The periodic tasks: `compare` repairs Valkey from the article and comment services (the owners), and `prune` expires it.

A test that calls a history's method without delivering the event simulates a lost event.

LIVE is the prefix of the projection's keys, and `contents` returns all keys and values under it. An article's document has the
parts `content`, `likes` and `comments`; the last two map a day to [version, count].
"""

import json
from dataclasses import replace
from datetime import date, datetime, timedelta
from typing import Any
from unittest.mock import Mock
from zoneinfo import ZoneInfo

import pytest
from django.test import Client
from event_histories import History, histories
from fake_owners import FakeOwners, article_state, comment_count
from hypothesis import given
from hypothesis import strategies as st
from popular import consumers, periods, projection, tasks
from popular.projection import SHAPE
from popular.upkeep.comparison import Rules
from reading_suite import Feed, contents
from redis import ConnectionError as RedisConnectionError
from redis import Redis
from servicekit.projections import comparing

LIVE = f"popular:{SHAPE}.1"
SEOUL = ZoneInfo("Asia/Seoul")
DAY = date(2026, 3, 1)
NOON = datetime(2026, 3, 1, 12, tzinfo=SEOUL)


@pytest.fixture(autouse=True)
def _no_waiting_for_events(monkeypatch: pytest.MonkeyPatch) -> None:
    """Do not wait for events, since undelivered ones never come. Today is the articles' day of creation."""
    monkeypatch.setattr(comparing, "EVENT_TIMEOUT_SECONDS", 0.0)
    monkeypatch.setattr(tasks, "is_read", lambda *_: True)  # The consumer counts as caught up.
    monkeypatch.setattr(tasks, "today", lambda: DAY)


@pytest.fixture
def articles(owners: FakeOwners, feed: Feed) -> list[History]:
    """Three articles on which the projection and the fake services agree."""
    made = [History(str(100 + number)) for number in range(3)]
    for number, history in enumerate(made):
        history.create(NOON)
        history.comment()
        for _ in range(number + 1):
            history.like()
    # Views exist only in events, so no service can confirm them.
    made[1].view()
    owners.know(*made)
    feed.deliver(*(event for history in made for event in history.events))
    return made


def repaired() -> int:
    """Run the comparison, and return the number of differences that it has repaired."""
    tasks.compare()
    found: dict[str, Any] = Client().get("/v1/comparison").json()
    assert (found["problem"], found["complete"], found["left_to_events"]) == (None, True, 0)
    return int(found["repaired"])


@pytest.mark.ci
@pytest.mark.parametrize(
    ("part", "changed"),
    [
        ("likes", {"2026-03-01": [2, 99]}),
        ("likes", {"2026-03-01": [77, 99]}),
        ("likes", {}),
        ("comments", {"2026-02-28": [9, 9], "2026-03-01": [1, 1]}),
        ("current", {"commenters": 9}),
        ("current", {"author_liked": True}),
        ("content", {"title": "falsified"}),
    ],
)
def test_comparison_repairs_a_corrupted_document(
    articles: list[History], client: Redis, part: str, changed: dict[str, Any]
) -> None:
    before = contents(client, LIVE)
    key = f"{LIVE}:document:article:101"
    document = json.loads(str(client.get(key)))
    document[part] = document[part] | changed if part in ("content", "current") else changed
    client.set(key, json.dumps(document))
    assert repaired() == 1
    assert contents(client, LIVE) == before
    assert repaired() == 0


def test_comparison_repairs_a_wrong_score_and_a_missing_article(articles: list[History], client: Redis) -> None:
    before = contents(client, LIVE)
    client.delete(f"{LIVE}:document:article:102")
    client.zadd(f"{LIVE}:index:day:2026-03-01", {"0000000000000000100": 1000})
    assert repaired() == 5  # Four parts of 102, and the score of 100.
    assert contents(client, LIVE) == before


def test_comparison_removes_an_article_that_the_article_service_has_deleted(
    articles: list[History], client: Redis, feed: Feed
) -> None:
    event = articles[2].delete()
    assert repaired() == 1
    assert client.zrange(f"{LIVE}:index:day:2026-03-01", 0, -1) == ["0000000000000000100", "0000000000000000101"]
    after = client.get(f"{LIVE}:document:article:102")
    feed.deliver(event)
    assert client.get(f"{LIVE}:document:article:102") == after


def test_comparison_repairs_lost_events_of_later_days_only_for_the_periods(
    articles: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The services count these, but the list of the article's day does not."""
    monkeypatch.setattr(tasks, "today", lambda: DAY + timedelta(days=1))
    articles[0].like(NOON + timedelta(days=1))
    articles[1].comment(NOON + timedelta(days=1), writer_id="10")
    articles[2].uncomment(NOON + timedelta(days=1), comment_id="1001")
    before = contents(client, LIVE)
    assert repaired() == 5  # The present counts of all three, and the entries of two.
    after = contents(client, LIVE)
    assert after[":index:day:2026-03-01"] == before[":index:day:2026-03-01"]
    assert {int(key): score for key, score in after[":index:current:2026-03-01"]} == {100: 8, 101: 11, 102: 9}
    assert repaired() == 0


def test_comparison_learns_that_a_like_is_the_authors(articles: list[History], store) -> None:
    (stored,) = store.documents("article", ["101"])
    answers = {"article": {**article_state(articles[1]), "liked_by_writer": True}, "comments": comment_count(articles[1])}
    expected = Rules(SEOUL, lambda: DAY).expected(stored, answers)
    assert (periods.counts(stored)[0], periods.counts(expected)[0]) == (2, 1)


def test_comparison_learns_that_an_article_is_emptied_and_keeps_its_viewers(articles: list[History], feed, store) -> None:
    view = articles[1].view()
    feed.deliver(replace(view, data={**view.data, "viewer_count": 1}))
    (stored,) = store.documents("article", ["101"])
    rules = Rules(SEOUL, lambda: DAY)
    answers = {"article": {**article_state(articles[1]), "is_emptied": False}, "comments": comment_count(articles[1])}
    assert rules.expected(stored, answers) == stored
    answers["article"]["is_emptied"] = True
    emptied = rules.expected(stored, answers)
    assert rules.change(emptied).places == {"day:2026-03-01": 10, "current:2026-03-01": None}
    assert "emptied" not in rules.expected(emptied, {**answers, "article": None})["content"]  # As after `article.deleted`.


def test_expired_articles_are_pruned_and_the_comparison_does_not_restore_them(
    articles: list[History], owners: FakeOwners, client: Redis, feed: Feed, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A whole day expires at once. An article that is known only by its comments expires with their day."""
    later = History("200")
    later.create(NOON + timedelta(days=1))
    later.like()
    owners.know(later)
    feed.deliver(*later.events, History("300").comment(NOON))
    before = contents(client, LIVE)
    monkeypatch.setattr(tasks, "today", lambda: DAY + timedelta(days=projection.DAYS_KEPT - 1))
    tasks.prune()
    assert contents(client, LIVE) == before
    monkeypatch.setattr(tasks, "today", lambda: DAY + timedelta(days=projection.DAYS_KEPT))
    for job in (tasks.prune, tasks.compare):
        owners.requests.clear()
        job()
        # The services still have the pruned articles, and the comparison must not restore them.
        kept = {name for name in contents(client, LIVE) if not name.startswith(":position")}
        assert kept == {":document:article:200", ":entries:article:200", ":index:day:2026-03-02", ":index:current:2026-03-02"}
    # Two requests are for the kept article and one for the list. None is about the expired articles.
    assert owners.paths == ["/v1/articles/states", "/v1/comment-counts", "/v1/articles/states"]


@given(histories(views=True), st.integers(0, 9))
@pytest.mark.ci
def test_expected_document_equals_the_one_built_from_all_events(history: History, days: int) -> None:
    """The comparison finds nothing to repair in a correct document, on the day of its last event or on any later day."""
    document = None
    for event in history.events:
        document = consumers.group.handlers[event.type](document or {}, event)
    answers = {"article": None if history.deleted else article_state(history), "comments": comment_count(history)}
    last = history.now.astimezone(SEOUL).date() + timedelta(days=days)
    assert Rules(SEOUL, lambda: last).expected(document, answers) == document


def test_an_article_that_gets_a_comment_after_it_was_chosen_is_not_pruned(
    client: Redis, feed: Feed, monkeypatch: pytest.MonkeyPatch
) -> None:
    history = History("300")
    kept = timedelta(days=projection.DAYS_KEPT)
    feed.deliver(history.comment(NOON))
    store = tasks.live_store()
    merge = store.merge

    def comment_and_merge(*arguments: Any) -> None:
        feed.deliver(history.comment(NOON + kept))
        merge(*arguments)

    monkeypatch.setattr(store, "merge", comment_and_merge)
    monkeypatch.setattr(tasks, "live_store", lambda: store)
    monkeypatch.setattr(tasks, "today", lambda: DAY + kept)
    tasks.prune()
    assert len(history.events) == 2 and ":document:article:300" in contents(client, LIVE)


def test_a_view_during_the_comparison_does_not_lose_the_repaired_commenter(articles, feed, store, monkeypatch) -> None:
    late_comment = articles[0].comment(writer_id="10")
    monkeypatch.setattr(tasks, "is_read", lambda *_: feed.deliver(articles[0].view()) or True)
    tasks.compare()
    feed.deliver(late_comment)
    (stored,) = store.documents("article", ["100"])
    assert periods.counts(stored)[:3] == (1, 2, 1)


@pytest.mark.parametrize("entry", ["comment:1001", "writer:9"])
def test_comparison_repairs_an_unparsable_entry(articles: list[History], client: Redis, entry: str) -> None:
    before = contents(client, LIVE)
    client.hset(f"{LIVE}:entries:article:101", entry, "no json")
    assert repaired() == 1
    assert contents(client, LIVE) == before


def test_comparison_does_not_repair_an_expired_article(articles: list[History], monkeypatch: pytest.MonkeyPatch) -> None:
    articles[0].update()
    monkeypatch.setattr(tasks, "today", lambda: DAY + timedelta(days=projection.DAYS_KEPT))
    assert repaired() == 0


def test_prune_goes_through_all_pages(articles: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tasks, "PAGE_SIZE", 1)
    monkeypatch.setattr(tasks, "today", lambda: DAY + timedelta(days=projection.DAYS_KEPT))
    tasks.prune()
    assert client.keys("*:article:*") == []


def test_tasks_leave_an_older_format_to_its_rebuild(client: Redis, store) -> None:
    expired = '{"likes":{"2020-03-01":[1,1]}}'
    older = f"{SHAPE - 1}.1"
    key = f"popular:{older}:document:article:100"
    client.mset({"popular:live": older, key: expired})
    store.adopt()
    tasks.prune()
    tasks.compare()
    assert client.get(key) == expired
    assert "is being rebuilt" in Client().get("/v1/comparison").json()["problem"]


def test_prune_logs_a_valkey_outage(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    monkeypatch.setattr(Redis, "execute_command", Mock(side_effect=RedisConnectionError))
    tasks.prune()
    assert "not all old articles were removed: valkey: " in caplog.text
