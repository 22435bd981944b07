"""The client of the article and comment services (the owners), against HTTP fakes: timeouts, circuit breakers and coalescing.

read-view uses this client for articles that its projection (its copy in Valkey, the fixture `store`) lacks, and stores the
responses there.

The fixture `owners` calls `owners.before` before it reads a response's data, and `owners.after` before it sends that, so tests
can block or overtake a request. `owners.paths` lists the requests. At most WAITING_MAX callers may wait at once; the semaphore
`_slots` counts the free places.
"""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

import pytest
from event_histories import History
from fake_owners import FakeOwners
from read_view import owners as owners_module
from read_view.owners import OwningServices
from servicekit.correlation import correlated
from servicekit.projections.reads import Ranking
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable
from waiting import wait_until


@pytest.fixture
def services(store, owners) -> Iterator[OwningServices]:
    found = OwningServices(store)
    yield found
    # A request that is still in flight must not write to the store of the next test.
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


def test_fetched_article_is_stored_in_the_projection(services, owners: FakeOwners, store) -> None:
    owners.know(history())
    found = services.articles(["100"])[0]
    assert found == stored(store)
    assert (found["content"]["version"], found["likes"]["count"], found["comments"]["count"]) == (1, 1, 2)
    assert found["text"]["content"] == "본문"
    result = store.read("article", Ranking("board:1", 5))
    assert [article.id for article in result.found] == ["100"]
    # A response is not an event, so the projection still has no age.
    assert result.age_ms() is None


def test_missing_article_is_not_stored_and_is_briefly_cached_as_absent(
    services, owners: FakeOwners, store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(owners_module, "ABSENT_SECONDS", 60.0)
    assert services.articles(["100"]) == services.articles(["100"]) == [None]
    assert owners.paths == ["/v1/articles/states"]
    assert stored(store) is None
    monkeypatch.setattr(owners_module, "ABSENT_SECONDS", 0.0)
    services.articles(["101"])
    owners.know(history(101))
    assert services.articles(["101"]) != [None]


def test_cache_of_absent_articles_is_bounded(services, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(owners_module, "ABSENT_MAX", 10)
    for number in range(30):
        services.articles([str(number + 1)])
        assert len(services._absent) <= 10


def test_correlation_id_is_forwarded(services, owners: FakeOwners) -> None:
    owners.know(history())
    with correlated("from-the-caller"):
        services.articles(["100"])
    assert {request.correlation_id for request in owners.requests} == {"from-the-caller"}


def test_concurrent_reads_of_one_article_share_one_request(services, owners: FakeOwners) -> None:
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30)
    with ThreadPoolExecutor(owners_module.WAITING_MAX) as pool:
        futures = [pool.submit(services.articles, ["100"]) for _ in range(owners_module.WAITING_MAX)]
        wait_until(lambda: services._slots._value == 0, "all callers to be waiting")
        gate.set()
        results = [future.result(30)[0] for future in futures]
    assert len({str(result) for result in results}) == 1
    assert owners.paths == ["/v1/articles/states", "/v1/comment-counts"]
    # A later call sends new requests.
    services.articles(["100"])
    assert len(owners.paths) == 4


def test_many_articles_take_one_request_to_each_service(services, owners: FakeOwners) -> None:
    owners.know(*(history(100 + number) for number in range(20)))
    found = services.articles([str(100 + number) for number in range(20)])
    assert [document["likes"]["count"] for document in found] == [1] * 20
    assert owners.paths == ["/v1/articles/states", "/v1/comment-counts"]


def test_article_is_returned_without_counts_while_the_comment_service_is_down(services, owners: FakeOwners, settings) -> None:
    settings.COMMENT_URL = "http://127.0.0.1:1"
    owners.know(history())
    found = services.articles(["100"])[0]
    assert (found["likes"]["count"], "comments" in found) == (1, False)


@pytest.mark.ci
def test_timeout_opens_the_circuit_breaker(services, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(services, "_neighbours", Neighbours(2, timeout=0.6))
    monkeypatch.setattr(services._breaker, "open_seconds", 60.0)
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30)
    began = time.monotonic()
    with pytest.raises(Unavailable):
        services.articles(["100"])
    assert time.monotonic() - began < 20
    gate.set()
    count = len(owners.paths)
    for _ in range(5):
        with pytest.raises(Unavailable, match="try again soon"):
            services.articles(["100"])
    assert len(owners.paths) == count
    # Once the circuit breaker is closed, the next call does not wait for the one that failed.
    services._breaker.record_success("articles")
    assert services.articles(["100"])[0] is not None


def test_callers_beyond_the_bulkhead_limit_fail_fast(services, owners: FakeOwners) -> None:
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30)
    with ThreadPoolExecutor(owners_module.WAITING_MAX) as pool:
        futures = [pool.submit(services.articles, ["100"]) for _ in range(owners_module.WAITING_MAX)]
        wait_until(lambda: services._slots._value == 0, "all callers to be waiting")
        with pytest.raises(Unavailable):
            services.articles(["100"])
        gate.set()
        assert all(future.result(30)[0] is not None for future in futures)


def test_caller_waits_no_longer_than_the_overall_timeout(services, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch) -> None:
    """The overall timeout applies even if no single request has timed out."""
    monkeypatch.setattr(owners_module, "TIMEOUT_SECONDS", 0.3)
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(1.5)
    with pytest.raises(Unavailable, match=r"0\.3 s"):
        services.articles(["100"])
    gate.set()


@pytest.mark.ci
def test_hanging_comment_service_delays_only_the_first_request(
    services, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(services, "_neighbours", Neighbours(2, timeout=0.6))
    monkeypatch.setattr(services._breaker, "open_seconds", 60.0)
    owners.know(history(100), history(101))
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30) if path == "/v1/comment-counts" else None
    assert [services.articles([article_id])[0]["content"]["version"] for article_id in ("100", "101")] == [1, 1]
    gate.set()
    assert owners.paths.count("/v1/comment-counts") == 1


def test_slow_like_lookup_does_not_block_fetching_articles(services, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(owners_module, "LIKED_SECONDS", 0.1)
    owners.know(history())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(30) if path.endswith("/likes/me") else None
    assert services.wait_for_liked(services.request_liked("100", "Bearer minji")) is None
    assert services.articles(["100"])[0] is not None
    gate.set()


@pytest.mark.parametrize("status", [500, 503, 400])
def test_error_status_raises_unavailable(services, owners: FakeOwners, status: int) -> None:
    owners.know(history())
    owners.is_down, owners.status = True, status
    with pytest.raises(Unavailable):
        services.articles(["100"])
    with pytest.raises(Unavailable):
        services.page("1", number=1, size=20, cursor=None)


def test_refused_connection_raises_unavailable(store, no_owner) -> None:
    with pytest.raises(Unavailable):
        OwningServices(store).articles(["100"])


def test_numbered_page_is_reached_by_following_cursors(services, owners: FakeOwners) -> None:
    owners.know(*(history(100 + number) for number in range(5)))

    def ids(number: int) -> list[str]:
        return [article["id"] for article, _ in services.page(None, number=number, size=2, cursor=None).items]

    assert [ids(number) for number in (1, 2, 3, 4)] == [["104", "103"], ["102", "101"], ["100"], []]


def test_slow_response_does_not_overwrite_newer_events(services, owners: FakeOwners, feed, store) -> None:
    """The service responds with version 1. Before that is stored, events bring version 2 and another like."""
    known = history()
    owners.know(known)

    def overtake(path: str) -> None:
        if path == "/v1/articles/states":
            feed.deliver(*known.article_events, known.update(title="newer"), known.like())

    owners.after = overtake
    found = services.articles(["100"])[0]
    assert found == stored(store)
    assert (found["content"]["title"], found["content"]["version"], found["likes"]["count"]) == ("newer", 2, 2)
    assert found["comments"]["count"] == 2


def test_slow_response_does_not_bring_a_deleted_article_back(services, owners: FakeOwners, feed, store) -> None:
    known = history()
    owners.know(known)

    def overtake(path: str) -> None:
        if path == "/v1/articles/states":
            feed.deliver(*known.article_events, known.delete())

    owners.after = overtake
    found = services.articles(["100"])[0]
    assert found["content"]["deleted"]
    assert "text" not in found
    assert store.read("article", Ranking("board:1", 5)).found == []


def test_older_event_after_the_response_changes_nothing(services, owners: FakeOwners, feed, store) -> None:
    known = history()
    known.update(title="newer")
    owners.know(known)
    services.articles(["100"])
    before = stored(store)
    feed.deliver(*known.events)
    assert stored(store) == before


def test_a_finished_request_is_not_shared_though_it_is_still_listed(services, owners: FakeOwners) -> None:
    owners.know(history())
    # `_flights` has the requests in flight, by their tuple of article ids.
    finished = services._flights["100",] = Future()
    finished.set_result([None])
    assert services.articles(["100"])[0]["content"]["version"] == 1


def test_totals_are_cached_and_the_cache_is_bounded(services, owners: FakeOwners, monkeypatch) -> None:
    monkeypatch.setattr(owners_module, "TOTALS_MAX", 1)
    monkeypatch.setattr(owners_module, "TOTAL_SECONDS", 3600)
    owners.know(history())
    assert services.total(board_id="1") == 1
    owners.know(history(101))
    assert services.total(board_id="1") == 1
    assert services.total(board_id="2") == 0
    assert services.total(board_id="1") == 2


def test_article_service_without_a_route_is_reported_as_outdated(services, monkeypatch) -> None:
    monkeypatch.setattr(services._neighbours, "get", lambda url, **query: None)
    with pytest.raises(Unavailable, match=r"nothing found at .*/v1/articles/total"):
        services.count()


def test_likes_are_not_requested_after_a_timeout(store, owners: FakeOwners, monkeypatch) -> None:
    monkeypatch.setattr(owners_module, "CIRCUIT_OPEN_SECONDS", 3600)
    monkeypatch.setattr(owners_module, "LIKED_SECONDS", 0)
    services = OwningServices(store)
    assert services.wait_for_liked(Future()) is None
    assert services.request_liked("100", "Bearer token").result(30) is None
    assert owners.requests == []
