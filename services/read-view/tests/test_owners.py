"""Asking the owners, over real HTTP: within a time, one question for all, and never over what is newer."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

import pytest
from event_histories import History
from fake_owners import FakeOwners
from read_view import owners as owners_module
from read_view.owners import OwningServices
from servicekit.consuming.reads import Ranking
from servicekit.correlation import correlated
from servicekit.rest import neighbours
from servicekit.rest.problems import Unavailable
from waiting import wait_until


@pytest.fixture
def asking(store, owners) -> Iterator[OwningServices]:
    found = OwningServices(store)
    yield found
    # What is still under way must not be written to the store of the next test.
    found._pool.shutdown()


def history(number: int = 100) -> History:
    found = History(str(number))
    found.create()
    found.like()
    found.comment()
    found.comment()
    return found


def stored(store, article_id: str = "100"):
    return store.documents("article", [article_id])[0]


def test_an_answer_is_written_to_the_projection(asking, owners: FakeOwners, store) -> None:
    owners.know(history())
    found = asking.articles(["100"])[0]
    assert found == stored(store)
    assert (found["content"]["version"], found["likes"]["count"], found["comments"]["count"]) == (1, 1, 2)
    assert found["text"]["content"] == "본문"
    look = store.read("article", Ranking("board:1", 5))
    assert [one.id for one in look.found] == ["100"]
    # It is no event: the projection is not younger by it.
    assert look.age_ms() is None


def test_what_is_not_there_is_nothing_leaves_nothing_and_is_not_asked_for_again_at_once(
    asking, owners: FakeOwners, store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(owners_module, "ABSENT_SECONDS", 60.0)
    assert asking.articles(["100"]) == asking.articles(["100"]) == [None]
    assert owners.paths == ["/v1/articles/states"]
    assert stored(store) is None
    monkeypatch.setattr(owners_module, "ABSENT_SECONDS", 0.0)
    asking.articles(["101"])
    owners.know(history(101))
    assert asking.articles(["101"]) != [None]


def test_what_is_cached_as_absent_is_bounded(asking, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(owners_module, "ABSENT_MAX", 10)
    for number in range(30):
        asking.articles([str(number + 1)])
        assert len(asking._absent) <= 10


def test_the_correlation_id_goes_along(asking, owners: FakeOwners) -> None:
    owners.know(history())
    with correlated("from-the-caller"):
        asking.articles(["100"])
    assert {asked.correlation_id for asked in owners.requests} == {"from-the-caller"}


def test_all_who_ask_for_one_article_meanwhile_share_one_question(asking, owners: FakeOwners) -> None:
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30)
    with ThreadPoolExecutor(owners_module.WAITING_MAX) as pool:
        asked = [pool.submit(asking.articles, ["100"]) for _ in range(owners_module.WAITING_MAX)]
        wait_until(lambda: asking._slots._value == 0, "all wait")
        gate.set()
        answers = [one.result(30)[0] for one in asked]
    assert len({str(answer) for answer in answers}) == 1
    assert owners.paths == ["/v1/articles/states", "/v1/comment-counts"]
    # Those who ask afterwards ask anew.
    asking.articles(["100"])
    assert len(owners.paths) == 4


def test_many_articles_are_one_question_to_each_service(asking, owners: FakeOwners) -> None:
    owners.know(*(history(100 + number) for number in range(20)))
    found = asking.articles([str(100 + number) for number in range(20)])
    assert [document["likes"]["count"] for document in found] == [1] * 20
    assert owners.paths == ["/v1/articles/states", "/v1/comment-counts"]


def test_without_the_comment_service_there_are_articles_without_comments(asking, owners: FakeOwners, settings) -> None:
    settings.COMMENT_URL = "http://127.0.0.1:1"
    owners.know(history())
    found = asking.articles(["100"])[0]
    assert (found["likes"]["count"], "comments" in found) == (1, False)


@pytest.mark.full
def test_a_silent_owner_is_given_up_within_the_time_and_then_left_alone(
    asking, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(neighbours, "TIMEOUT_SECONDS", 0.6)
    monkeypatch.setattr(asking._breaker, "open_seconds", 60.0)
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30)
    began = time.monotonic()
    with pytest.raises(Unavailable):
        asking.articles(["100"])
    assert time.monotonic() - began < 20
    gate.set()
    count = len(owners.paths)
    for _ in range(5):
        with pytest.raises(Unavailable, match="try again soon"):
            asking.articles(["100"])
    assert len(owners.paths) == count
    # The next one is not stuck behind the one that failed.
    asking._breaker.record_success("articles")
    assert asking.articles(["100"])[0] is not None


def test_few_wait_for_a_silent_owner_and_the_others_hear_so_at_once(asking, owners: FakeOwners) -> None:
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30)
    with ThreadPoolExecutor(owners_module.WAITING_MAX) as pool:
        asked = [pool.submit(asking.articles, ["100"]) for _ in range(owners_module.WAITING_MAX)]
        wait_until(lambda: asking._slots._value == 0, "all wait")
        with pytest.raises(Unavailable):
            asking.articles(["100"])
        gate.set()
        assert all(one.result(30)[0] is not None for one in asked)


def test_nobody_waits_longer_than_his_patience(asking, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch) -> None:
    """However slow each single answer is."""
    monkeypatch.setattr(owners_module, "TIMEOUT_SECONDS", 0.3)
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(1.5)
    with pytest.raises(Unavailable, match=r"0\.3 s"):
        asking.articles(["100"])
    gate.set()


@pytest.mark.full
def test_a_comment_service_that_hangs_costs_one_wait(asking, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(neighbours, "TIMEOUT_SECONDS", 0.6)
    monkeypatch.setattr(asking._breaker, "open_seconds", 60.0)
    owners.know(history(100), history(101))
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30) if path == "/v1/comment-counts" else None
    assert [asking.articles([one])[0]["content"]["version"] for one in ("100", "101")] == [1, 1]
    gate.set()
    assert owners.paths.count("/v1/comment-counts") == 1


def test_a_slow_answer_about_a_like_costs_nothing_else(asking, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(owners_module, "LIKED_SECONDS", 0.1)
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30) if path.endswith("/likes/me") else None
    assert asking.wait_for_liked(asking.request_liked("100", "Bearer minji")) is None
    assert asking.articles(["100"])[0] is not None
    gate.set()


@pytest.mark.parametrize("status", [500, 503, 400])
def test_an_owner_that_fails_is_unavailable(asking, owners: FakeOwners, status: int) -> None:
    owners.know(history())
    owners.is_down, owners.status = True, status
    with pytest.raises(Unavailable):
        asking.articles(["100"])
    with pytest.raises(Unavailable):
        asking.page("1", number=1, size=20, cursor=None)


def test_an_owner_that_is_not_there_is_unavailable(store, no_owner) -> None:
    with pytest.raises(Unavailable):
        OwningServices(store).articles(["100"])


def test_a_page_further_on_is_found_by_the_cursors_before_it(asking, owners: FakeOwners) -> None:
    owners.know(*(history(100 + number) for number in range(5)))

    def ids(number: int) -> list[str]:
        return [article["id"] for article, _ in asking.page(None, number=number, size=2, cursor=None).items]

    assert [ids(number) for number in (1, 2, 3, 4)] == [["104", "103"], ["102", "101"], ["100"], []]


def test_a_slow_answer_never_overwrites_what_came_meanwhile(asking, owners: FakeOwners, feed, store) -> None:
    """The origin answered with version 1; before it was written the projection has taken version 2 and a like more."""
    known = history()
    owners.know(known)

    def overtake(path: str) -> None:
        if path == "/v1/articles/states":
            feed.deliver(*known.article_events, known.update(title="newer"), known.like())

    owners.after = overtake
    found = asking.articles(["100"])[0]
    assert found == stored(store)
    assert (found["content"]["title"], found["content"]["version"], found["likes"]["count"]) == ("newer", 2, 2)
    assert found["comments"]["count"] == 2


def test_a_slow_answer_does_not_bring_a_deleted_article_back(asking, owners: FakeOwners, feed, store) -> None:
    known = history()
    owners.know(known)

    def overtake(path: str) -> None:
        if path == "/v1/articles/states":
            feed.deliver(*known.article_events, known.delete())

    owners.after = overtake
    found = asking.articles(["100"])[0]
    assert found["content"]["deleted"]
    assert "text" not in found
    assert store.read("article", Ranking("board:1", 5)).found == []


def test_an_older_event_after_the_answer_changes_nothing(asking, owners: FakeOwners, feed, store) -> None:
    known = history()
    known.update(title="newer")
    owners.know(known)
    asking.articles(["100"])
    before = stored(store)
    feed.deliver(*known.events)
    assert stored(store) == before


def test_a_finished_request_is_not_shared_though_it_is_still_listed(asking, owners: FakeOwners) -> None:
    owners.know(history())
    finished = asking._flights["100",] = Future()
    finished.set_result([None])
    assert asking.articles(["100"])[0]["content"]["version"] == 1
