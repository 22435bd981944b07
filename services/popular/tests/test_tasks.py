"""The periodic tasks: `compare` repairs Valkey from the article and comment services (the owners), and `prune` expires it.

A test that calls a history's method without delivering the event simulates a lost event.

LIVE is the prefix of the projection's keys, and `contents` returns all keys and values under it. An article's document has the
parts `content`, `current` and `entries`. An id has the time of creation: FIRST, SECOND and THIRD are those of `articles`.
"""

import json
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any
from unittest.mock import Mock
from zoneinfo import ZoneInfo

import pytest
from django.test import Client
from event_histories import History, histories, id_of
from fake_owners import FakeOwners, article_state, comment_count
from hypothesis import given
from hypothesis import strategies as st
from popular import consumers, projection, ranking, tasks
from popular.projection import SHAPE
from popular.upkeep.comparison import Rules
from reading_suite import Feed, contents
from redis import ConnectionError as RedisConnectionError
from redis import Redis
from servicekit.projections import comparing

LIVE = f"popular:{SHAPE}.1"
SEOUL = ZoneInfo("Asia/Seoul")
NOON = datetime(2026, 3, 1, 12, tzinfo=SEOUL)
FIRST, SECOND, THIRD = IDS = [id_of(NOON + timedelta(milliseconds=number)) for number in range(3)]
EXPIRY = NOON + projection.KEPT_FOR + timedelta(seconds=1)


@pytest.fixture(autouse=True)
def _no_waiting_for_events(monkeypatch: pytest.MonkeyPatch, set_clock) -> None:
    """Do not wait for events, since undelivered ones never come. Today is the articles' day of creation."""
    monkeypatch.setattr(comparing, "EVENT_TIMEOUT_SECONDS", 0.0)
    monkeypatch.setattr(tasks, "is_read", lambda *_: True)  # The consumer counts as caught up.
    set_clock(NOON)


@pytest.fixture
def articles(owners: FakeOwners, feed: Feed) -> list[History]:
    """Three articles on which the projection and the fake services agree."""
    made = [History(article_id) for article_id in IDS]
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
        ("current", {"totals": {"likes": {"version": 2, "count": 99}, "views": {"version": 1, "count": 1}}}),
        ("current", {"totals": {"likes": {"version": 77, "count": 99}, "views": {"version": 1, "count": 1}}}),
        ("current", {"commenters": 9}),
        ("current", {"author_liked": True}),
        ("content", {"title": "falsified"}),
    ],
)
def test_comparison_repairs_a_corrupted_document(
    articles: list[History], client: Redis, part: str, changed: dict[str, Any]
) -> None:
    before = contents(client, LIVE)
    key = f"{LIVE}:document:article:{SECOND}"
    document = json.loads(str(client.get(key)))
    document[part] |= changed
    client.set(key, json.dumps(document))
    assert repaired() == 1
    assert contents(client, LIVE) == before
    assert repaired() == 0


def test_comparison_repairs_a_wrong_score_and_a_missing_article(articles: list[History], client: Redis) -> None:
    before = contents(client, LIVE)
    client.delete(f"{LIVE}:document:article:{THIRD}")
    client.zadd(f"{LIVE}:index:current:2026-03-01", {FIRST.zfill(19): 1000})
    assert repaired() == 3  # Two parts of the third, and the score of the first.
    assert contents(client, LIVE) == before


def test_comparison_removes_an_article_that_the_article_service_has_deleted(
    articles: list[History], client: Redis, feed: Feed
) -> None:
    event = articles[2].delete()
    assert repaired() == 1
    assert client.zrange(f"{LIVE}:index:current:2026-03-01", 0, -1) == [FIRST.zfill(19), SECOND.zfill(19)]
    after = client.get(f"{LIVE}:document:article:{THIRD}")
    feed.deliver(event)
    assert client.get(f"{LIVE}:document:article:{THIRD}") == after


def test_comparison_repairs_lost_events_of_later_days(articles: list[History], client: Redis, set_clock) -> None:
    set_clock(NOON + timedelta(days=1))
    articles[0].like(NOON + timedelta(days=1))
    articles[1].comment(NOON + timedelta(days=1), writer_id="10")
    articles[2].uncomment(NOON + timedelta(days=1), comment_id="1001")
    assert repaired() == 5  # The counts of all three, and the entries of two.
    for index in ("2026-03-01", "2026-03-01T03"):
        scores = {key.lstrip("0"): score for key, score in contents(client, LIVE)[f":index:current:{index}"]}
        assert scores == {FIRST: 8, SECOND: 11, THIRD: 9}
    assert repaired() == 0


def test_comparison_learns_that_a_like_is_the_authors(articles: list[History], store) -> None:
    (stored,) = store.documents("article", [SECOND])
    answers = {"article": {**article_state(articles[1]), "liked_by_writer": True}, "comments": comment_count(articles[1])}
    expected = Rules(NOON).expected(stored, answers)
    assert (ranking.counts(stored)[0], ranking.counts(expected)[0]) == (2, 1)


def test_comparison_learns_that_an_article_is_emptied_and_keeps_its_viewers(articles: list[History], feed, store) -> None:
    view = articles[1].view()
    feed.deliver(replace(view, data={**view.data, "viewer_count": 1}))
    (stored,) = store.documents("article", [SECOND])
    rules = Rules(NOON)
    answers = {"article": {**article_state(articles[1]), "is_emptied": False}, "comments": comment_count(articles[1])}
    assert rules.expected(stored, answers) == stored
    answers["article"]["is_emptied"] = True
    emptied = rules.expected(stored, answers)
    assert rules.change(emptied).places == {"current:2026-03-01": None, "current:2026-03-01T03": None}
    assert "emptied" not in rules.expected(emptied, {**answers, "article": None})["content"]  # As after `article.deleted`.


def test_expired_articles_are_pruned_and_the_comparison_does_not_restore_them(
    articles: list[History], owners: FakeOwners, client: Redis, feed: Feed, set_clock
) -> None:
    """An article that is known only by its comments expires too."""
    later = History(id_of(NOON + timedelta(days=1)))
    later.create(NOON + timedelta(days=1))
    later.like()
    owners.know(later)
    feed.deliver(*later.events, History(id_of(NOON + timedelta(milliseconds=9))).comment(NOON))
    before = contents(client, LIVE)
    set_clock(NOON + projection.KEPT_FOR)
    tasks.prune()
    assert contents(client, LIVE) == before
    set_clock(EXPIRY)
    for job in (tasks.prune, tasks.compare):
        owners.requests.clear()
        job()
        # The services still have the pruned articles, and the comparison must not restore them.
        kept = {name for name in contents(client, LIVE) if not name.startswith(":position")}
        indexes = {":index:current:2026-03-02", ":index:current:2026-03-02T03"}
        assert kept == {f":document:article:{later.article_id}", f":entries:article:{later.article_id}", *indexes}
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
    assert Rules(history.now + timedelta(days=days)).expected(document, answers) == document


def test_a_view_during_the_comparison_does_not_lose_the_repaired_commenter(articles, feed, store, monkeypatch) -> None:
    late_comment = articles[0].comment(writer_id="10")
    monkeypatch.setattr(tasks, "is_read", lambda *_: feed.deliver(articles[0].view()) or True)
    tasks.compare()
    feed.deliver(late_comment)
    (stored,) = store.documents("article", [FIRST])
    assert ranking.counts(stored)[:3] == (1, 2, 1)


@pytest.mark.parametrize("entry", ["comment:1001", "writer:9"])
def test_comparison_repairs_an_unparsable_entry(articles: list[History], client: Redis, entry: str) -> None:
    before = contents(client, LIVE)
    client.hset(f"{LIVE}:entries:article:{SECOND}", entry, "no json")
    assert repaired() == 1
    assert contents(client, LIVE) == before


def test_comparison_does_not_repair_an_expired_article(articles: list[History], set_clock) -> None:
    articles[0].update()
    set_clock(EXPIRY)
    assert repaired() == 0


def test_prune_goes_through_all_pages(articles: list[History], client: Redis, monkeypatch, set_clock) -> None:
    monkeypatch.setattr(tasks, "PAGE_SIZE", 1)
    set_clock(EXPIRY)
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


def test_the_tasks_keep_the_names_that_queues_store(settings: Any) -> None:
    assert (tasks.compare.name, tasks.prune.name) == ("popular.tasks.compare", "popular.tasks.prune")
    assert {tasks.compare.name, tasks.prune.name} <= settings.JOBS.keys()
