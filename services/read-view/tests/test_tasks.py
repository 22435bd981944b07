"""The periodic tasks. `compare` reconciles Valkey with the article and comment services, and `prune` drops old texts.

`owners.before` and `owners.after` are called around each response.

LIVE is the prefix of the projection's keys, and `contents` returns all keys and values under it. An article's document has parts
(`content`, `likes`, ...), and the report's `repaired` counts wrong parts and index entries. `left_to_events` counts the
differences that were not repaired because the consumer lags, which `tasks.is_read` decides.
"""

import json
import logging
import random
from typing import Any
from unittest.mock import Mock

import pytest
from django.test import Client
from event_histories import History
from fake_owners import FakeOwners
from read_view import results, tasks
from read_view.projection import SHAPE
from reading_suite import Feed, contents
from redis import ConnectionError as RedisConnectionError
from redis import Redis
from servicekit.projections import comparing

LIVE = f"read_view:{SHAPE}.1"


@pytest.fixture(autouse=True)
def _no_waiting_for_events(monkeypatch: pytest.MonkeyPatch) -> None:
    """Do not wait for events, since those that a test does not deliver never come."""
    monkeypatch.setattr(comparing, "EVENT_TIMEOUT_SECONDS", 0.0)
    monkeypatch.setattr(comparing, "PAUSE_SECONDS", 0.0)
    monkeypatch.setattr(tasks, "is_read", lambda *_: True)


@pytest.fixture
def histories(owners: FakeOwners, feed: Feed) -> list[History]:
    """Five articles on which the projection and the fake services agree. The last one is deleted."""
    made = [History(str(100 + number)) for number in range(5)]
    for history in made:
        history.create()
        history.update()
        history.like(user_id="7")
        history.like(user_id="8")
        history.comment()
    made[-1].delete()
    owners.know(*made)
    feed.deliver(*(event for history in made for event in history.events))
    return made


def report() -> dict[str, Any]:
    """Run the comparison, and return its report."""
    tasks.compare()
    found: dict[str, Any] = Client().get("/v1/comparison").json()
    return found


def expected_report(**expected: Any) -> dict[str, Any]:
    """Return the report of a clean run, with these values changed."""
    return {"repaired": 0, "left_to_events": 0, "complete": True, "problem": None} | expected


def corrupt(client: Redis, article_id: str, part: str, **changes: Any) -> None:
    key = f"{LIVE}:document:article:{article_id}"
    document = json.loads(str(client.get(key)))
    document[part] |= changes
    client.set(key, json.dumps(document))


def test_before_the_first_run_there_is_no_report(client: Redis) -> None:
    assert Client().get("/v1/comparison").status_code == 404


def test_comparison_leaves_a_correct_projection_unchanged(histories: list[History], client: Redis) -> None:
    before = contents(client, LIVE)
    found = report()
    assert found == expected_report(began=found["began"], compared=5)
    assert contents(client, LIVE) == before


@pytest.mark.full
@pytest.mark.parametrize(
    ("part", "changes"),
    [
        ("likes", {"count": 99}),
        ("likes", {"count": 0, "version": 1}),
        ("likes", {"count": 99, "version": 99}),
        ("comments", {"count": 5}),
        ("last_comment", {"version": 1}),
        ("last_comment", {"version": 10**15}),
        ("content", {"title": "falsified"}),
        ("content", {"deleted": True}),
        ("content", {"version": 7, "title": "from the future"}),
        ("content", {"excerpt": "falsified"}),
    ],
)
def test_comparison_repairs_a_corrupted_part(
    histories: list[History], client: Redis, caplog: pytest.LogCaptureFixture, part: str, changes: dict[str, Any]
) -> None:
    before = contents(client, LIVE)
    corrupt(client, "101", part, **changes)
    with caplog.at_level(logging.INFO):
        found = report()
    assert found == expected_report(began=found["began"], compared=5, repaired=1)
    assert contents(client, LIVE) == before
    assert f"repaired: 101: {part} was " in caplog.text
    assert "compared 5 with their origins, repaired 1" in caplog.text


def test_comparison_repairs_a_corrupted_text(histories: list[History], client: Redis) -> None:
    before = contents(client, LIVE)
    client.set(f"{LIVE}:text:article:101", '{"content":"falsified","version":2}')
    assert report()["repaired"] == 1
    assert contents(client, LIVE) == before


def test_prune_keeps_the_newest_texts_and_older_ones_are_fetched_on_demand(
    histories: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = contents(client, LIVE)
    monkeypatch.setattr(tasks, "TEXTS_MAX", 2)
    tasks.prune()
    # Article 104 is deleted and has no text, so the two newest texts are those of 102 and 103.
    assert before.keys() - contents(client, LIVE).keys() == {":text:article:100", ":text:article:101"}
    assert report()["repaired"] == 0
    sources = []
    for _ in range(2):
        response = Client().get("/v1/articles/100")
        assert response.json()["content"] == "본문"
        sources.append(response["X-Source"])
    assert sources == ["origin", "projection"]
    tasks.prune()
    assert ":text:article:100" not in contents(client, LIVE)
    monkeypatch.setattr(tasks, "TEXTS_MAX", 100)
    tasks.prune()
    assert ":text:article:102" in contents(client, LIVE)


@pytest.mark.parametrize("index", ["board:1", "all:active", "board:1:liked", "writer:5"])
@pytest.mark.ci
def test_comparison_repairs_a_corrupted_index(histories: list[History], client: Redis, index: str) -> None:
    before = contents(client, LIVE)
    client.delete(f"{LIVE}:index:{index}")
    client.zadd(f"{LIVE}:index:{index}", {"0000000000000000104": 0})
    assert report()["repaired"] == 5
    assert contents(client, LIVE) == before


def test_comparison_adds_articles_that_the_projection_lacks(histories: list[History], client: Redis) -> None:
    before = contents(client, LIVE)
    for article_id in ("100", "103"):
        client.delete(f"{LIVE}:document:article:{article_id}")
    client.delete(f"{LIVE}:index:board:1")
    assert report()["repaired"] >= 2
    assert contents(client, LIVE) == before


def test_comparison_removes_an_article_that_the_article_service_has_deleted(
    histories: list[History], client: Redis, feed: Feed
) -> None:
    """The result equals that of the deletion's event, which changes nothing when it arrives later."""
    event = histories[1].delete()
    # The two repaired parts are its content and its text.
    assert report()["repaired"] == 2
    repaired = {key: value for key, value in contents(client, LIVE).items() if "document" in key or "index" in key}
    assert client.zrange(f"{LIVE}:index:board:1", 0, -1) == [f"{article_id:019d}" for article_id in (100, 102, 103)]
    feed.deliver(event)
    assert repaired.items() <= contents(client, LIVE).items()


@pytest.mark.full
def test_writes_during_the_comparison_cause_no_repairs(histories: list[History], owners: FakeOwners, feed: Feed) -> None:
    """Writes happen before, between and after the responses. Their events arrive at once, or after the next responses."""
    rng = random.Random(7)
    waiting: list[Any] = []

    def happen(path: str) -> None:
        # A service commits before it responds, and its events arrive in order.
        history = rng.choice([candidate for candidate in histories if not candidate.deleted])
        steps = [history.like, history.update, history.comment, history.unlike]
        waiting.append(rng.choice(steps)())
        if rng.random() < 0.1 and sum(not candidate.deleted for candidate in histories) > 1:
            waiting.append(history.delete())
        if rng.random() < 0.5:
            feed.deliver(*waiting)
            waiting.clear()

    def deliver(*_: Any) -> bool:
        feed.deliver(*waiting)
        waiting.clear()
        return True

    owners.before = owners.after = happen
    tasks_is_read, tasks.is_read = tasks.is_read, deliver
    try:
        for _ in range(60):
            assert report()["repaired"] == 0
            deliver()
    finally:
        tasks.is_read = tasks_is_read


def test_comparison_leaves_differences_to_a_lagging_consumer(
    histories: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = contents(client, LIVE)
    histories[0].like()
    monkeypatch.setattr(tasks, "is_read", lambda *_: False)
    found = report()
    assert found == expected_report(began=found["began"], compared=5, left_to_events=1)
    assert contents(client, LIVE) == before


@pytest.mark.full
def test_a_large_board_is_compared_in_slices(
    histories: list[History], client: Redis, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(comparing, "PAGE_SIZE", 2)
    monkeypatch.setattr(comparing, "PAGES_MAX", 3)
    before = contents(client, LIVE)
    corrupt(client, "102", "likes", count=99)
    client.delete(f"{LIVE}:document:article:100")
    for _ in range(30):
        owners.requests.clear()
        assert report()["problem"] is None
        # Each service gets at most one request for each page, and one for a page of its list.
        assert len(owners.paths) <= 3 * (3 + 2)
    assert contents(client, LIVE) == before


def test_unrelated_valkey_keys_do_not_use_up_the_page_limit_of_a_run(
    histories: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(comparing, "PAGES_MAX", 3)
    client.mset({f"other:{number}": "" for number in range(2000)})
    found = report()
    assert (found["complete"], found["compared"]) == (True, len(histories))


def test_comparison_reports_a_service_outage_and_the_next_run_repairs(
    histories: list[History], client: Redis, owners: FakeOwners
) -> None:
    before = contents(client, LIVE)
    corrupt(client, "101", "likes", count=99)
    owners.is_down = True
    found = report()
    assert (found["complete"], found["repaired"]) == (False, 0)
    assert "the origin does not answer: 503 at " in found["problem"]
    owners.is_down = False
    assert report()["repaired"] == 1
    assert contents(client, LIVE) == before


def test_comparison_logs_a_valkey_outage(settings: Any, caplog: pytest.LogCaptureFixture) -> None:
    settings.VALKEY_URL = "redis://127.0.0.1:1/0"
    tasks.compare()
    assert "ended early: valkey: " in caplog.text
    assert Client().get("/v1/comparison").status_code == 503


@pytest.mark.parametrize("damaged", ["no json", "5", "[]", "{}", '{"likes":{"count":9}}'])
@pytest.mark.full
def test_comparison_rebuilds_an_unparsable_document(histories: list[History], client: Redis, damaged: str) -> None:
    before = contents(client, LIVE)
    client.set(f"{LIVE}:document:article:101", damaged)
    assert report()["problem"] is None
    assert contents(client, LIVE) == before


def test_unexpected_exception_is_reported_and_ends_only_that_run(
    histories: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(tasks.projection, "expected", lambda *_: 1 / 0)
        assert "division by zero" in report()["problem"]
    assert report()["problem"] is None


@pytest.mark.parametrize(
    ("state", "message"), [("lost database", "has lost its database"), ("not examined", "has a new database")]
)
def test_comparison_deletes_nothing_while_a_service_reports_a_lost_database(
    histories: list[History], owners: FakeOwners, store, state: str, message: str
) -> None:
    # The services have no articles, and `log` is what they report about their database compared with the Kafka log.
    owners.histories, owners.log = {}, state
    found = report()
    assert (found["repaired"], found["complete"]) == (0, False)
    assert message in found["problem"]
    store.mark_ends(results.ALL_PARTITIONS)
    assert Client().get(f"/v1/articles/{histories[0].article_id}").status_code == 200
    owners.log = "agrees"
    assert report()["repaired"] > 0
    assert Client().get(f"/v1/articles/{histories[0].article_id}").status_code == 410


def test_the_run_that_ends_a_round_of_a_large_board_reports_it_as_complete(histories: list[History], monkeypatch) -> None:
    monkeypatch.setattr(comparing, "PAGE_SIZE", 2)
    monkeypatch.setattr(comparing, "PAGES_MAX", 1)
    reports = [report()["complete"] for _ in range(20)]
    assert not reports[0] and True in reports


def test_comparison_waits_for_an_event_that_is_in_flight(histories: list[History], feed: Feed, monkeypatch) -> None:
    in_flight = [histories[0].like()]

    def sleep(seconds: float) -> None:
        if seconds == comparing.POLL_SECONDS:
            feed.deliver(in_flight.pop())

    monkeypatch.setattr(comparing, "EVENT_TIMEOUT_SECONDS", 10.0)
    monkeypatch.setattr(comparing, "time", Mock(sleep=sleep, monotonic=lambda: 0))
    found = report()
    assert found == expected_report(began=found["began"], compared=5)
    assert in_flight == []


def test_comparison_deletes_nothing_if_the_address_of_a_service_is_wrong(histories, client: Redis, monkeypatch) -> None:
    before = contents(client, LIVE)
    monkeypatch.setattr(comparing.Neighbours, "get", lambda *_, **query: None)  # This stands for a 404.
    assert "/v1/articles/states; check the address" in report()["problem"]
    assert contents(client, LIVE) == before


def test_comparison_counts_all_repairs_and_logs_only_the_first(histories, client: Redis, monkeypatch, caplog) -> None:
    monkeypatch.setattr(comparing, "NAMED_MAX", 1)
    for article_id in ("100", "101"):
        corrupt(client, article_id, "likes", count=99)
    assert report()["repaired"] == 2
    assert caplog.text.count("repaired: ") == 1


def test_prune_logs_a_valkey_outage(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    monkeypatch.setattr(Redis, "execute_command", Mock(side_effect=RedisConnectionError))
    tasks.prune()
    assert "no texts were dropped: valkey: " in caplog.text


def test_the_tasks_keep_the_names_that_queues_store(settings: Any) -> None:
    assert (tasks.compare.name, tasks.prune.name) == ("read_view.tasks.compare", "read_view.tasks.prune")
    assert {tasks.compare.name, tasks.prune.name} <= settings.JOBS.keys()
