"""Comparing the projection with its owners: what is wrong is put right, and nothing else is touched or reported."""

import json
import logging
import random
from typing import Any

import pytest
from django.test import Client
from event_histories import History
from fake_owners import FakeOwners
from read_view import tasks
from read_view.projection import SHAPE
from reading_suite import Feed, contents
from redis import Redis
from servicekit.consuming import comparing

LIVE = f"read_view:{SHAPE}.1"


@pytest.fixture(autouse=True)
def _no_patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """The events that these tests do not deliver will not come."""
    monkeypatch.setattr(comparing, "EVENT_TIMEOUT_SECONDS", 0.0)
    monkeypatch.setattr(comparing, "PAUSE_SECONDS", 0.0)
    monkeypatch.setattr(tasks, "is_read", lambda *_: True)


@pytest.fixture
def histories(owners: FakeOwners, feed: Feed) -> list[History]:
    """Five articles that the projection knows as their owners do; the last one is deleted."""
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
    """What a run says that is over now."""
    tasks.compare()
    found: dict[str, Any] = Client().get("/v1/comparison").json()
    return found


def seen(**expected: Any) -> dict[str, Any]:
    """What `report` has to say."""
    return {"repaired": 0, "left_to_events": 0, "complete": True, "problem": None} | expected


def falsify(client: Redis, article_id: str, part: str, **changes: Any) -> None:
    key = f"{LIVE}:document:article:{article_id}"
    document = json.loads(str(client.get(key)))
    document[part] |= changes
    client.set(key, json.dumps(document))


def test_before_the_first_run_there_is_no_report(client: Redis) -> None:
    assert Client().get("/v1/comparison").status_code == 404


def test_a_projection_that_is_right_is_left_alone(histories: list[History], client: Redis) -> None:
    before = contents(client, LIVE)
    found = report()
    assert found == seen(began=found["began"], compared=5)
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
def test_what_was_falsified_is_right_after_the_next_run(
    histories: list[History], client: Redis, caplog: pytest.LogCaptureFixture, part: str, changes: dict[str, Any]
) -> None:
    before = contents(client, LIVE)
    falsify(client, "101", part, **changes)
    with caplog.at_level(logging.INFO):
        found = report()
    assert found == seen(began=found["began"], compared=5, repaired=1)
    assert contents(client, LIVE) == before
    assert f"repaired: 101: {part} was " in caplog.text
    assert "compared 5 with their origins, repaired 1" in caplog.text


def test_a_whole_text_is_compared_too(histories: list[History], client: Redis) -> None:
    before = contents(client, LIVE)
    client.set(f"{LIVE}:text:article:101", '{"content":"falsified","version":2}')
    assert report()["repaired"] == 1
    assert contents(client, LIVE) == before


def test_only_the_newest_texts_are_kept_and_the_others_come_from_the_owner(
    histories: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = contents(client, LIVE)
    monkeypatch.setattr(tasks, "TEXTS_MAX", 2)
    tasks.prune()
    # The one with the highest id is deleted, and has none.
    assert before.keys() - contents(client, LIVE).keys() == {":text:article:100", ":text:article:101"}
    assert report()["repaired"] == 0
    sources = []
    for _ in range(2):
        answer = Client().get("/v1/articles/100")
        assert answer.json()["content"] == "본문"
        sources.append(answer["X-Source"])
    assert sources == ["origin", "projection"]
    tasks.prune()
    assert ":text:article:100" not in contents(client, LIVE)
    monkeypatch.setattr(tasks, "TEXTS_MAX", 100)
    tasks.prune()
    assert ":text:article:102" in contents(client, LIVE)


@pytest.mark.parametrize("index", ["board:1", "all:active", "board:1:liked", "writer:5"])
@pytest.mark.full
def test_a_place_in_a_list_is_compared_too(histories: list[History], client: Redis, index: str) -> None:
    before = contents(client, LIVE)
    client.delete(f"{LIVE}:index:{index}")
    client.zadd(f"{LIVE}:index:{index}", {"0000000000000000104": 0})
    assert report()["repaired"] == 5
    assert contents(client, LIVE) == before


def test_articles_that_the_projection_never_heard_of_are_found(histories: list[History], client: Redis) -> None:
    before = contents(client, LIVE)
    for article_id in ("100", "103"):
        client.delete(f"{LIVE}:document:article:{article_id}")
    client.delete(f"{LIVE}:index:board:1")
    assert report()["repaired"] >= 2
    assert contents(client, LIVE) == before


def test_an_article_that_is_gone_at_its_owner_is_gone(histories: list[History], client: Redis, feed: Feed) -> None:
    """As if by its event, which changes nothing when it comes after all."""
    event = histories[1].delete()
    # Its content and its text.
    assert report()["repaired"] == 2
    repaired = {key: value for key, value in contents(client, LIVE).items() if "document" in key or "index" in key}
    assert client.zrange(f"{LIVE}:index:board:1", 0, -1) == [f"{one:019d}" for one in (100, 102, 103)]
    feed.deliver(event)
    assert repaired.items() <= contents(client, LIVE).items()


@pytest.mark.full
def test_what_changes_while_it_is_compared_is_no_difference(histories: list[History], owners: FakeOwners, feed: Feed) -> None:
    """Something happens before, between and after the answers, and its events come at once, or after the next answers."""
    rng = random.Random(7)
    waiting: list[Any] = []

    def happen(path: str) -> None:
        # A service commits, then answers; its events come in their order.
        history = rng.choice([one for one in histories if not one.deleted])
        steps = [history.like, history.update, history.comment, history.unlike]
        waiting.append(rng.choice(steps)())
        if rng.random() < 0.1 and sum(not one.deleted for one in histories) > 1:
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


def test_what_the_consumer_has_yet_to_read_is_left_to_it(
    histories: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = contents(client, LIVE)
    histories[0].like()
    monkeypatch.setattr(tasks, "is_read", lambda *_: False)
    found = report()
    assert found == seen(began=found["began"], compared=5, left_to_events=1)
    assert contents(client, LIVE) == before


@pytest.mark.full
def test_a_large_board_is_compared_in_slices(
    histories: list[History], client: Redis, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(comparing, "PAGE_SIZE", 2)
    monkeypatch.setattr(comparing, "PAGES_MAX", 3)
    before = contents(client, LIVE)
    falsify(client, "102", "likes", count=99)
    client.delete(f"{LIVE}:document:article:100")
    for _ in range(30):
        owners.requests.clear()
        assert report()["problem"] is None
        # To each origin one question for each page at most, and one for a page of its list.
        assert len(owners.paths) <= 3 * (3 + 2)
    assert contents(client, LIVE) == before


def test_other_keys_in_valkey_do_not_use_up_a_run(
    histories: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(comparing, "PAGES_MAX", 3)
    client.mset({f"other:{number}": "" for number in range(2000)})
    found = report()
    assert (found["complete"], found["compared"]) == (True, len(histories))


def test_without_its_owners_a_run_says_so_and_the_next_one_repairs(
    histories: list[History], client: Redis, owners: FakeOwners
) -> None:
    before = contents(client, LIVE)
    falsify(client, "101", "likes", count=99)
    owners.is_down = True
    found = report()
    assert (found["complete"], found["repaired"]) == (False, 0)
    assert "the origin does not answer: 503 at " in found["problem"]
    owners.is_down = False
    assert report()["repaired"] == 1
    assert contents(client, LIVE) == before


def test_without_valkey_a_run_says_so(settings: Any, caplog: pytest.LogCaptureFixture) -> None:
    settings.VALKEY_URL = "redis://127.0.0.1:1/0"
    tasks.compare()
    assert "ended early: valkey: " in caplog.text
    assert Client().get("/v1/comparison").status_code == 503


@pytest.mark.parametrize("damaged", ["no json", "5", "[]", "{}", '{"likes":{"count":9}}'])
@pytest.mark.full
def test_a_damaged_document_is_made_anew(histories: list[History], client: Redis, damaged: str) -> None:
    before = contents(client, LIVE)
    client.set(f"{LIVE}:document:article:101", damaged)
    assert report()["problem"] is None
    assert contents(client, LIVE) == before


def test_a_defect_is_said_and_ends_one_run(histories: list[History], client: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(tasks.projection, "expected", lambda *_: 1 / 0)
        assert "division by zero" in report()["problem"]
    assert report()["problem"] is None


@pytest.mark.parametrize(("state", "said"), [("lost database", "has lost its database"), ("not examined", "has a new database")])
def test_a_lost_database_deletes_nothing(histories: list[History], owners: FakeOwners, state: str, said: str) -> None:
    owners.histories, owners.log = {}, state
    found = report()
    assert (found["repaired"], found["complete"]) == (0, False)
    assert said in found["problem"]
    assert Client().get(f"/v1/articles/{histories[0].article_id}").status_code == 200
    owners.log = "agrees"
    assert report()["repaired"] > 0
    assert Client().get(f"/v1/articles/{histories[0].article_id}").status_code == 410
