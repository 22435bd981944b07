"""read-view's REST API through Django's test client: bodies, headers and errors.

For what the projection lacks, read-view falls back to the article and comment services, and then reports the source "origin".
`no_owner` makes the article and comment services unreachable.
"""

from pathlib import Path

import pytest
import yaml
from django.core.management import call_command
from django.test import Client
from event_histories import History, joined
from fake_owners import FakeOwners
from openapi_suite import served
from read_view import api, projection, results
from read_view import owners as owners_module
from read_view.urls import urlpatterns
from service_suite import bearer


@pytest.fixture
def web() -> Client:
    return Client()


def written(number: int) -> History:
    """Return the history of an article with this id that was edited, liked and commented on once each."""
    found = History(str(number))
    found.create()
    found.update(title="고친 글")
    found.like()
    found.comment()
    return found


def mark_caught_up(store) -> None:
    """Record that the consumer has reached the end of the log. Until then, lists come from the fallback."""
    store.mark_ends(results.ALL_PARTITIONS)


def test_article_response_has_its_counts_and_source_headers(web: Client, feed, no_owner) -> None:
    feed.deliver(joined("5", "민지"), *written(9007199254740993).events)
    response = web.get("/v1/articles/9007199254740993")
    assert response.status_code == 200
    released = {
        "id": "9007199254740993",
        "board_id": "1",
        "title": "고친 글",
        "content": "본문",
        "picture": None,
        "writer_id": "5",
        "writer_name": "민지",
        "created_at": "2026-03-01T03:00:00.000Z",
        "modified_at": "2026-03-01T03:01:00.000Z",
        "version": 2,
        "locked": False,
        "pinned": False,
        "moderation_version": 0,
        "has_poll": False,
        "edited_by_staff": False,
        "is_emptied": False,
        "like_count": 1,
        "like_version": 1,
        "comment_count": 1,
        "comment_version": 1,
        "last_comment_at": "2026-03-01T03:03:00.000Z",
        "event": {"topic": "comment-topic", "partition": 0, "offset": 0},
        "liked": None,
    }
    assert released.items() <= response.json().items()
    assert response.json().keys() <= api.ArticleOutput().fields.keys(), "describe it in ArticleOutput in read-view's api.py"
    assert (response["X-Source"], response["X-Version"]) == ("projection", "2")
    assert int(response["X-Projection-Age-Ms"]) > 0


@pytest.mark.parametrize("path", ["/v1/articles/100", "/v1/articles"])
def test_unchanged_response_gets_a_304_for_its_etag(web: Client, feed, store, no_owner, path: str) -> None:
    history = written(100)
    feed.deliver(*history.events)
    mark_caught_up(store)
    tag = web.get(path)["ETag"]
    again = web.get(path, headers={"If-None-Match": tag})
    assert (again.status_code, again.content) == (304, b"")
    feed.deliver(history.like())
    assert web.get(path, headers={"If-None-Match": tag}).status_code == 200


def test_fallback_response_equals_the_one_from_the_projection(web: Client, owners: FakeOwners) -> None:
    owners.know(written(100))
    first, second = (web.get("/v1/articles/100") for _ in range(2))
    assert first.json() == second.json()
    assert [(response["X-Source"], response["X-Version"]) for response in (first, second)] == [
        ("origin", "2"),
        ("projection", "2"),
    ]
    # No event has arrived yet, so the projection has no age.
    assert "X-Projection-Age-Ms" not in first


def test_list_is_paginated_and_has_source_and_lag_headers(web: Client, feed, store, no_owner) -> None:
    for number in (100, 101, 102):
        feed.deliver(*written(number).events)
    mark_caught_up(store)
    first = web.get("/v1/articles?board_id=1&page_size=2")
    assert [item["id"] for item in first.json()["items"]] == ["102", "101"]
    assert (first["X-Source"], int(first["X-Projection-Age-Ms"]) > 0) == ("projection", True)
    assert 0 <= int(first["X-Projection-Lag-Ms"]) < 60_000
    assert web.get("/v1/articles?page=2&page_size=2").json()["items"] == web.get("/v1/articles?ids=100").json()["items"]
    second = web.get("/v1/articles", {"board_id": "1", "page_size": "2", "cursor": first.json()["next_cursor"]})
    assert [item["id"] for item in second.json()["items"]] == ["100"]
    assert second.json()["next_cursor"] is None


LISTS = ["/v1/articles?board_id=1", "/v1/articles?ids=101,100", "/v1/writers/5/articles?page=1"]


def contents(response) -> list[str | None]:
    return [item["content"] for item in response.json()["items"]]


@pytest.mark.parametrize("path", LISTS)
def test_lists_have_the_content_unless_the_short_view_is_asked_for(web: Client, feed, store, no_owner, path: str) -> None:
    feed.deliver(*written(100).events, *written(101).events)
    mark_caught_up(store)
    full, short = web.get(path), web.get(f"{path}&view=short")
    assert (contents(full), full["X-Source"]) == (["본문", "본문"], "projection")
    assert [item | {"content": "본문"} for item in short.json()["items"]] == full.json()["items"]
    assert not any("content" in item for item in short.json()["items"])


@pytest.mark.parametrize("path", LISTS)
def test_pruned_texts_are_fetched_from_the_article_service(web: Client, feed, store, owners: FakeOwners, path: str) -> None:
    histories = [written(100), written(101)]
    owners.know(*histories)
    feed.deliver(*histories[0].events, *histories[1].events)
    mark_caught_up(store)
    assert store.drop_parts(projection.TEXT, projection.ARTICLE, projection.ALL_BOARDS, 1) == 1  # Keep one text.
    assert (web.get(f"{path}&view=short")["X-Source"], owners.requests) == ("projection", [])
    owners.is_down = True
    assert contents(web.get(path)) == ["본문", None]
    owners.is_down = False
    response = web.get(path)
    assert (contents(response), response["X-Source"]) == (["본문", "본문"], "origin")


def test_fallback_list_respects_the_view_parameter(web: Client, owners: FakeOwners) -> None:
    owners.know(written(100))
    assert "content" not in web.get("/v1/articles?view=short").json()["items"][0]
    assert contents(web.get("/v1/articles")) == ["본문"]
    assert [asked.query["view"] for asked in owners.requests if "/articles" in asked.path] == ["short", "full"]


def test_cursor_keeps_its_sort_order(web: Client, feed, store, no_owner) -> None:
    for number in (100, 101, 102):
        feed.deliver(*written(number).events)
    mark_caught_up(store)
    first = web.get("/v1/articles?sort=liked&page_size=2").json()
    assert ([item["id"] for item in first["items"]], first["sort"]) == (["102", "101"], "liked")
    second = web.get("/v1/articles", {"cursor": first["next_cursor"]}).json()
    assert ([item["id"] for item in second["items"]], second["sort"]) == (["100"], "liked")
    assert [item["id"] for item in web.get("/v1/writers/5/articles").json()["items"]] == ["102", "101", "100"]


def test_a_page_is_counted_from_the_cursor(web: Client, feed, store, no_owner) -> None:
    for number in range(100, 105):
        feed.deliver(*written(number).events)
    mark_caught_up(store)
    for path in ("/v1/articles", "/v1/writers/5/articles"):
        response = web.get(path, {"cursor": "104", "page_size": "2", "page": "2"})
        assert [item["id"] for item in response.json()["items"]] == ["101", "100"]


def test_writers_list_rejects_a_cursor_of_another_sort_order(web: Client) -> None:
    response = web.get("/v1/writers/5/articles?cursor=liked-1-100")
    assert (response.status_code, [error["field"] for error in response.json()["errors"]]) == (400, ["cursor"])


def test_missing_article_gets_a_404_and_a_deleted_one_a_410_with_source_headers(web: Client, owners: FakeOwners, feed) -> None:
    history = written(101)
    history.delete()
    feed.deliver(*history.events)
    for number, status, source in ((100, 404, "origin"), (101, 410, "projection")):
        response = web.get(f"/v1/articles/{number}")
        assert (response.status_code, response["Content-Type"]) == (status, "application/problem+json")
        assert (response["X-Source"], int(response["X-Projection-Age-Ms"]) > 0) == (source, True)


def test_response_says_whether_the_tokens_owner_likes_the_article(web: Client, owners: FakeOwners, feed, monkeypatch) -> None:
    monkeypatch.setattr(owners_module, "LIKED_SECONDS", 60.0)
    feed.deliver(*written(100).events)
    owners.know(written(100))
    headers = bearer(7)
    owners.likes = {("100", headers["Authorization"])}
    assert web.get("/v1/articles/100", headers=headers).json()["liked"] is True
    assert web.get("/v1/articles/100", headers=bearer(8)).json()["liked"] is False
    # A caller who knows the answer for the present like version gets None, which saves the lookup.
    known = [web.get(f"/v1/articles/100?liked_known_at={version}", headers=headers).json() for version in (0, 1)]
    assert [(body["like_version"], body["liked"]) for body in known] == [(1, True), (1, None)]
    response = web.get("/v1/articles/100", headers={"Authorization": "Bearer no-token"})
    assert (response.status_code, response["WWW-Authenticate"]) == (401, "Bearer")


@pytest.mark.parametrize("path", ["/v1/articles/100", "/v1/articles?board_id=1"])
def test_empty_projection_without_the_article_service_gets_a_503_with_retry_after(web: Client, no_owner, path: str) -> None:
    response = web.get(path)
    assert (response.status_code, response["Content-Type"]) == (503, "application/problem+json")
    assert int(response["Retry-After"]) >= 1


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ("board_id=", "board_id"),
        ("page=0", "page"),
        ("page=11", "page"),
        ("page=two", "page"),
        ("ids=1,x", "ids"),
        ("board_id=x", "board_id"),
        ("board_id=0", "board_id"),
        ("board_id=1&page_size=0", "page_size"),
        ("board_id=1&page_size=101", "page_size"),
        ("board_id=1&page_size=ten", "page_size"),
        ("page_size=00000000199999999", "page_size"),
        ("page=" + "0" * 4500 + "1", "page"),
        ("board_id=1&cursor=%21", "cursor"),
        ("cursor=best-1-100", "cursor"),
        ("cursor=liked-100", "cursor"),
        ("cursor=liked-" + "9" * 16 + "-100", "cursor"),
        ("sort=best", "sort"),
        ("view=long", "view"),
        ("ids=1&sort=best", "sort"),
    ],
)
def test_invalid_query_parameter_gets_a_400_that_names_it(web: Client, query: str, field: str) -> None:
    response = web.get(f"/v1/articles?{query}")
    assert (response.status_code, response["Content-Type"]) == (400, "application/problem+json")
    assert [error["field"] for error in response.json()["errors"]] == [field]


@pytest.mark.parametrize("version", ["0", "-1", "new", "9" * 5000])
def test_invalid_at_least_version_gets_a_400(web: Client, version: str) -> None:
    response = web.get("/v1/articles/100", {"at_least": version})
    assert (response.status_code, [error["field"] for error in response.json()["errors"]]) == (400, ["at_least"])


@pytest.mark.parametrize("article_id", ["0", "x", "9223372036854775808"])
def test_path_with_an_invalid_id_gets_a_404(web: Client, article_id: str) -> None:
    response = web.get(f"/v1/articles/{article_id}")
    assert (response.status_code, response["Content-Type"]) == (404, "application/problem+json")


def test_correlation_id_is_returned_and_forwarded(web: Client, owners: FakeOwners) -> None:
    response = web.get("/v1/articles/100", headers={"X-Correlation-Id": "abc-1"})
    assert response["X-Correlation-Id"] == "abc-1"
    assert [asked.correlation_id for asked in owners.requests] == ["abc-1"]


def test_openapi_document_is_valid_and_has_every_path(web: Client, tmp_path: Path) -> None:
    call_command("spectacular", "--validate", "--fail-on-warn", "--file", str(tmp_path / "schema.yaml"))
    paths = yaml.safe_load(web.get("/v1/openapi").content)["paths"]
    own = {"/v1/articles", "/v1/articles/{article_id}", "/v1/writers/{writer_id}/articles"}
    assert set(paths) == {path for path, _ in served(urlpatterns)} >= {*own, "/v1/comparison", "/v1/replays"}
