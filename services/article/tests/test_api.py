"""The article service's REST API through Django's test client: responses, validation, paging, likes and database outages.

`database_at(url)` points Django at another database. An article has a `version` for its content, and separate ones for its likes
and its moderation. Korean texts are arbitrary samples, except where a comment explains them.
"""

import re
import sqlite3
import unicodedata
from typing import Any

import psycopg
import pytest
from article import selectors
from article.models import Article, Like
from django.db import connections
from django.http import HttpResponse
from django.test import Client
from service_suite import Database, client_of, database_at
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.fields import ID_MAX
from servicekit.testing import published

pytestmark = pytest.mark.usefixtures("database")
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z")
GIVEN = {"board_id": "1", "title": "왜 아웃박스인가", "content": "첫 줄\n둘째 줄 🙂"}  # The body of a valid new article.
WRITER = 2**53 + 1  # A user id that a JavaScript number cannot hold exactly.
MISSING = "/v1/articles/123456789"  # The path of an article that does not exist.


@pytest.fixture
def client() -> Client:
    """A client that is logged in as WRITER."""
    return client_of(WRITER)


def send(client: Client, method: str, path: str, body: Any = None) -> HttpResponse:
    return client.generic(
        method, path, b"" if body is None else Client()._encode_json(body, "application/json"), "application/json"
    )


def create(client: Client, **change: Any) -> dict[str, Any]:
    response = send(client, "POST", "/v1/articles", GIVEN | change)
    assert response.status_code == 201, response.content
    found: dict[str, Any] = response.json()
    return found


def get(client: Client, path: str) -> Any:
    response = client.get(path)
    assert response.status_code == 200, response.content
    return response.json()


def refused(response: HttpResponse, status: int) -> list[str]:
    """Assert that the response is a problem document with this status, and return the fields that its errors name."""
    assert response.status_code == status, response.content
    assert response["Content-Type"] == "application/problem+json"
    found = response.json()
    assert found["status"] == status
    return [error["field"] for error in found.get("errors", [])]


# Creating and reading an article.


def test_created_article_is_returned_with_all_its_fields(client: Client) -> None:
    created = create(client)
    assert set(created) >= {
        *(*GIVEN, "id", "writer_id", "created_at", "modified_at", "version", "like_count", "like_version", "hidden_reason"),
        *("locked", "pinned", "moderation_version", "has_poll", "poll", "vote_version", "is_emptied"),
    }
    assert {name: created[name] for name in GIVEN} == GIVEN
    assert created["writer_id"] == str(WRITER)
    assert re.fullmatch("[1-9][0-9]{17,18}", created["id"])
    assert TIME.fullmatch(created["created_at"])
    assert created["modified_at"] == created["created_at"]
    assert created["version"] == 1
    assert get(client, f"/v1/articles/{created['id']}") == created


def test_decomposed_hangul_is_normalized_before_the_length_check(client: Client) -> None:
    """macOS file names have Hangul decomposed (NFD), which would triple the length."""
    assert create(client, title=unicodedata.normalize("NFD", "각" * 200))["title"] == "각" * 200


def test_korean_is_not_escaped_in_the_response(client: Client) -> None:
    created = create(client)
    body = client.get(f"/v1/articles/{created['id']}").content.decode("utf-8")
    assert "왜 아웃박스인가" in body


def test_content_keeps_its_spaces_and_may_be_empty(client: Client) -> None:
    assert create(client, content="  두 칸\n\n")["content"] == "  두 칸\n\n"
    assert create(client, content="")["content"] == ""
    assert create(client, title="  제목 ")["title"] == "제목"


def test_texts_of_the_maximum_length_are_stored_whole(client: Client) -> None:
    created = create(client, title="가" * 200, content="나" * 65_536)
    found = get(client, f"/v1/articles/{created['id']}")
    assert (len(found["title"]), len(found["content"])) == (200, 65_536)
    assert published()[0].data["content"] == "나" * 65_536


@pytest.mark.full
@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"board_id": None}, "board_id"),
        ({"board_id": "0"}, "board_id"),
        ({"board_id": "one"}, "board_id"),
        ({"board_id": str(2**63)}, "board_id"),
        ({"board_id": 1.0}, "board_id"),
        ({"board_id": 2**53 + 1}, "board_id"),
        ({"title": ""}, "title"),
        ({"title": "   "}, "title"),
        ({"title": "\u3164"}, "title"),  # This title and the next have only invisible characters.
        ({"title": "\u200b \u2800"}, "title"),
        ({"title": "가" * 201}, "title"),
        ({"title": "a\x00b"}, "title"),
        ({"title": "\ud83d"}, "title"),  # A lone surrogate.
        ({"title": ["a"]}, "title"),
        ({"title": 5}, "title"),
        ({"content": "나" * 65_537}, "content"),
        ({"content": "a\x00b"}, "content"),
        ({"content": None}, "content"),
    ],
)
def test_invalid_field_gets_a_400_that_names_it_and_nothing_is_written(
    client: Client, change: dict[str, Any], field: str
) -> None:
    assert refused(send(client, "POST", "/v1/articles", GIVEN | change), 400) == [field]
    assert (Article.objects.count(), OutboxEvent.objects.count()) == (0, 0)


@pytest.mark.parametrize("board_id", ["7", str(ID_MAX)])
def test_posting_to_an_unknown_board_gets_a_409(client: Client, board_id: str) -> None:
    response = send(client, "POST", "/v1/articles", GIVEN | {"board_id": board_id})
    assert (refused(response, 409), response.json()["errors"][0]["code"]) == (["board_id"], "does_not_exist")


@pytest.mark.parametrize("missing", sorted(GIVEN))
def test_missing_field_gets_a_400_that_names_it(client: Client, missing: str) -> None:
    body = {name: value for name, value in GIVEN.items() if name != missing}
    assert refused(send(client, "POST", "/v1/articles", body), 400) == [missing]


def test_all_bad_fields_are_named_at_once(client: Client) -> None:
    assert sorted(refused(send(client, "POST", "/v1/articles", {"title": ""}), 400)) == sorted(GIVEN)


@pytest.mark.parametrize("body", [b"{", b"[]", b'{"board_id": "1", "board_id": "2"}', b"\xff"])
def test_malformed_json_body_gets_a_400(client: Client, body: bytes) -> None:
    assert len(refused(client.generic("POST", "/v1/articles", body, "application/json"), 400)) == 1


def test_oversized_body_gets_a_413_and_a_form_body_a_415(client: Client) -> None:
    refused(send(client, "POST", "/v1/articles", GIVEN | {"content": "a" * (1 << 20)}), 413)
    refused(client.post("/v1/articles", GIVEN), 415)


def test_read_only_fields_in_the_body_are_ignored(client: Client) -> None:
    created = create(client, id="5", version=9, like_count=100)
    assert (created["id"] == "5", created["version"], created["writer_id"]) == (False, 1, str(WRITER))
    assert get(client, f"/v1/articles/{created['id']}/likes")["like_count"] == 0


def test_repeated_idempotency_key_returns_the_first_result_until_that_is_deleted(client: Client) -> None:
    def post(**change: Any) -> HttpResponse:
        headers = {"Idempotency-Key": "8e03978e-40d5"}
        return client.post("/v1/articles", GIVEN | change, content_type="application/json", headers=headers)

    first, second = post(), post()
    assert (first.status_code, second.status_code) == (201, 201)
    assert first.json() == second.json()
    assert (Article.objects.count(), len(published())) == (1, 1)
    assert refused(post(title="another"), 409) == ["Idempotency-Key"]
    send(client, "DELETE", f"/v1/articles/{first.json()['id']}")
    assert refused(post(), 409) == ["Idempotency-Key"]
    assert not Article.objects.exists()


# Changing and deleting.


def test_edit_increases_the_version(client: Client) -> None:
    created = create(client)
    path = f"/v1/articles/{created['id']}"
    changed = send(client, "PATCH", path, {"title": "새 제목"}).json()
    assert changed == created | {"title": "새 제목", "version": 2, "modified_at": changed["modified_at"]}
    assert changed["modified_at"] >= created["modified_at"]
    assert send(client, "PATCH", path, {"content": ""}).json()["content"] == ""
    assert get(client, path)["version"] == 3


@pytest.mark.ci
@pytest.mark.parametrize(
    ("body", "fields"),
    [
        ({}, ["body"]),
        ({"board_id": "2"}, ["body"]),
        ({"title": ""}, ["title"]),
        ({"title": None}, ["title"]),
        ({"version": 1}, ["body"]),
        ({"title": "t", "version": 0}, ["version"]),
        ({"title": "t", "version": "x"}, ["version"]),
        ({"content": "a\x00"}, ["content"]),
        ({"content": "a" * 65_537, "title": "a" * 201}, ["title", "content"]),
    ],
)
def test_invalid_edit_gets_a_400_and_changes_nothing(client: Client, body: Any, fields: list[str]) -> None:
    created = create(client)
    assert sorted(refused(send(client, "PATCH", f"/v1/articles/{created['id']}", body), 400)) == sorted(fields)
    assert get(client, f"/v1/articles/{created['id']}") == created


def test_two_editors_do_not_overwrite_each_other(client: Client) -> None:
    created = create(client)
    path = f"/v1/articles/{created['id']}"
    first = send(client, "PATCH", path, {"title": "first", "version": 1})
    assert (first.status_code, first.json()["version"]) == (200, 2)
    second = send(client, "PATCH", path, {"title": "second", "version": 1})
    refused(second, 409)
    assert second.json()["current"] == first.json() == get(client, path)
    assert send(client, "PATCH", path, {"title": "second", "version": 2}).json()["title"] == "second"


def test_deleted_article_and_its_likes_get_a_404(client: Client) -> None:
    created = create(client)
    path = f"/v1/articles/{created['id']}"
    send(client, "PUT", f"{path}/likes/me")
    response = send(client, "DELETE", path)
    assert (response.status_code, response.content) == (204, b"")
    for method, inner in (("GET", ""), ("DELETE", ""), ("GET", "/likes"), ("GET", "/likes/me"), ("PUT", "/likes/me")):
        refused(send(client, method, path + inner), 404)
    assert (Article.objects.count(), Like.objects.count()) == (0, 0)


@pytest.mark.parametrize(
    ("method", "path"),
    [
        ("GET", MISSING),
        ("DELETE", MISSING),
        ("GET", f"{MISSING}/likes"),
        ("GET", f"{MISSING}/likes/me"),
        ("PUT", f"{MISSING}/likes/me"),
        ("DELETE", f"{MISSING}/likes/me"),
    ],
)
def test_missing_article_gets_a_404_that_names_its_id(client: Client, method: str, path: str) -> None:
    response = send(client, method, path)
    assert refused(response, 404) == []
    assert "123456789" in response.json()["title"]


def test_editing_a_missing_article_gets_a_404(client: Client) -> None:
    refused(send(client, "PATCH", MISSING, {"title": "t"}), 404)


@pytest.mark.parametrize(
    "path", ["/v1/articles/0", f"/v1/articles/{2**63}", "/v1/articles/x", "/v1/articles/07", "/v1/articles/"]
)
def test_path_with_an_invalid_id_gets_a_404(client: Client, path: str) -> None:
    refused(client.get(path), 404)


@pytest.mark.parametrize(
    ("method", "path", "allowed"),
    [
        ("PUT", "/v1/articles", "GET, POST, HEAD, OPTIONS"),
        ("POST", MISSING, "GET, PATCH, DELETE, HEAD, OPTIONS"),
        ("POST", f"{MISSING}/likes", "GET, HEAD, OPTIONS"),
        ("PATCH", f"{MISSING}/likes/me", "GET, PUT, DELETE, HEAD, OPTIONS"),
    ],
)
def test_unsupported_method_gets_a_405_with_the_allowed_ones(client: Client, method: str, path: str, allowed: str) -> None:
    response = send(client, method, path)
    refused(response, 405)
    assert response["Allow"] == allowed


# Lists.


def item(article: dict[str, Any]) -> dict[str, Any]:
    """Return the list item that is expected for an article."""
    found = {name: value for name, value in article.items() if name not in ("hidden_reason", "poll", "vote_version")}
    return found | {"excerpt": " ".join(found.pop("content").split())[:200].rstrip()}


def ids(page: dict[str, Any]) -> list[str]:
    return [item["id"] for item in page["items"]]


def test_lists_are_newest_first_and_of_one_board(client: Client) -> None:
    created = [create(client, title=f"글 {number}") for number in range(5)]
    create(client, board_id="2")
    assert get(client, "/v1/articles?board_id=1&view=short") == {
        "items": [item(article) for article in created[::-1]],
        "next_cursor": None,
        "pinned": [],
    }
    assert get(client, "/v1/articles?board_id=3") == {"items": [], "next_cursor": None, "pinned": []}


def test_list_without_a_board_id_has_the_articles_of_all_boards(client: Client) -> None:
    created = [create(client, board_id=str(number)) for number in (1, 2, 1, 5)]
    assert get(client, "/v1/articles?view=short")["items"] == [item(article) for article in created[::-1]]


def test_lists_have_the_whole_content_unless_the_short_view_is_asked_for(client: Client) -> None:
    created = [create(client, content=content) for content in ("", "가\n" * 30_000)]
    for query in ("", "?view=full", "?board_id=1"):
        assert get(client, f"/v1/articles{query}")["items"] == [
            item(article) | {"content": article["content"]} for article in created[::-1]
        ]
    assert refused(client.get("/v1/articles?view=long"), 400) == ["view"]


def test_lists_have_excerpts_in_one_line(client: Client) -> None:
    create(client, content="\n\n  첫 줄\r\n\t둘째 줄\n" + "가" * 65_000)
    (found,) = get(client, "/v1/articles")["items"]
    assert found["excerpt"] == ("첫 줄 둘째 줄 " + "가" * 200)[:200]


def test_the_excerpt_of_a_list_has_the_reply_to_a_long_quotation(client: Client) -> None:
    # A quotation of 1000 times "인용" ("quote"), and the reply "아니요" ("no"). The excerpt shortens the quotation.
    create(client, content="> " + "인용 " * 1000 + "\n\n아니요")
    (found,) = get(client, "/v1/articles?view=short")["items"]
    assert found["excerpt"].startswith("“인용") and found["excerpt"].endswith("인용 …” 아니요")


def test_cursor_paging_is_stable_while_articles_are_added_and_deleted(client: Client) -> None:
    created = [create(client)["id"] for _ in range(7)]
    first = get(client, "/v1/articles?board_id=1&page_size=3")
    assert ids(first) == created[:3:-1]
    newer = create(client)["id"]
    send(client, "DELETE", f"/v1/articles/{created[4]}")  # The last of the first page, which the cursor names.
    second = get(client, f"/v1/articles?board_id=1&page_size=3&cursor={first['next_cursor']}")
    assert ids(second) == created[3:0:-1]
    third = get(client, f"/v1/articles?board_id=1&page_size=3&cursor={second['next_cursor']}")
    assert ids(third) == [created[0]]
    assert third["next_cursor"] is None
    assert ids(get(client, "/v1/articles?board_id=1&page_size=1")) == [newer]


def test_full_last_page_has_no_next_cursor(client: Client) -> None:
    for _ in range(3):
        create(client)
    assert get(client, "/v1/articles?board_id=1&page_size=3")["next_cursor"] is None


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ("board_id=", "board_id"),
        ("board_id=0", "board_id"),
        ("board_id=%00", "board_id"),
        ("board_id=1&page_size=0", "page_size"),
        ("board_id=1&page_size=101", "page_size"),
        ("board_id=1&page_size=x", "page_size"),
        ("board_id=1&cursor=x", "cursor"),
        ("board_id=1&cursor=0", "cursor"),
        ("board_id=1&cursor=5,6", "cursor"),
        ("board_id=1&cursor=%EA%B0%80", "cursor"),
    ],
)
def test_invalid_query_parameter_gets_a_400_that_names_it(client: Client, query: str, field: str) -> None:
    assert refused(client.get(f"/v1/articles?{query}"), 400) == [field]


# The route `states`, with which other services reconcile their copies.


def test_states_route_lists_the_articles_of_all_boards_with_their_likes(client: Client) -> None:
    created = [create(client, board_id=str(number % 2 + 1)) for number in range(5)]
    send(client, "PUT", f"/v1/articles/{created[3]['id']}/likes/me")
    send(client, "DELETE", f"/v1/articles/{created[4]['id']}")
    states = created[:4]
    states[3] |= {"like_count": 1, "like_version": 1}
    first = get(client, "/v1/articles/states?page_size=3")
    assert first["items"] == states[:0:-1]
    second = get(client, f"/v1/articles/states?page_size=3&cursor={first['next_cursor']}")
    assert second == {"items": states[:1], "next_cursor": None}
    selected = get(client, f"/v1/articles/states?ids={created[0]['id']},{created[4]['id']},5,{created[3]['id']}")
    assert sorted(selected["items"], key=lambda item: int(item["id"])) == [states[0], states[3]]


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ("ids=", "ids"),
        ("ids=1,,2", "ids"),
        ("ids=1,x", "ids"),
        ("ids=" + ",".join(["1"] * 101), "ids"),
        ("page_size=0", "page_size"),
        ("ids=1&page_size=0", "page_size"),
        ("cursor=x", "cursor"),
    ],
)
def test_a_bad_query_for_states_names_its_parameter(client: Client, query: str, field: str) -> None:
    assert refused(client.get(f"/v1/articles/states?{query}"), 400) == [field]


# Likes.


def test_likes_count_each_user_once(client: Client) -> None:
    article_id = create(client)["id"]
    path = f"/v1/articles/{article_id}/likes"
    assert get(client, path) == {"article_id": article_id, "like_count": 0, "like_version": 0}
    liked = {"article_id": article_id, "like_count": 1, "like_version": 1, "user_id": str(WRITER), "liked": True}
    for _ in range(3):
        response = send(client, "PUT", f"{path}/me")
        assert (response.status_code, response.json()) == (200, liked)
    other = client_of(8)
    assert get(other, f"{path}/me")["liked"] is False
    assert send(other, "PUT", f"{path}/me").json()["like_count"] == 2
    assert get(client, f"{path}/me") == liked | {"like_count": 2, "like_version": 2}
    for _ in range(2):
        taken_back = send(client, "DELETE", f"{path}/me")
        assert taken_back.status_code == 200
        assert taken_back.json() == liked | {"liked": False, "like_version": 3}
    assert get(client, f"{path}/me")["liked"] is False
    assert get(client, path) == {"article_id": article_id, "like_count": 1, "like_version": 3}
    found = get(client, f"/v1/articles/{article_id}")
    assert (found["version"], found["like_count"], found["like_version"]) == (1, 1, 3)


@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE"])
def test_a_user_id_in_the_path_of_a_like_gets_a_404_that_names_the_route(client: Client, method: str) -> None:
    path = f"/v1/articles/{create(client)['id']}/likes/{WRITER}"
    response = send(client, method, path)
    refused(response, 404)
    assert response.json()["title"] == f"there is no route {path}; did you mean /v1/articles/{{id}}/likes/me?"
    assert not Like.objects.exists()


def test_an_edit_may_name_only_the_caller_as_its_writer(client: Client) -> None:
    created = create(client)
    path = f"/v1/articles/{created['id']}"
    assert refused(send(client, "PATCH", path, {"title": "t", "writer_id": "8"}), 403) == ["writer_id"]
    assert send(client, "PATCH", path, created | {"title": "t"}).json()["title"] == "t"


def test_a_board_id_may_be_a_number(client: Client) -> None:
    assert create(client, board_id=2)["board_id"] == "2"


@pytest.mark.parametrize("writer_id", [str(WRITER), "8", None])
def test_a_new_text_that_names_a_writer_is_refused(client: Client, writer_id: str | None) -> None:
    create(client)
    assert refused(send(client, "POST", "/v1/articles", GIVEN | {"writer_id": writer_id}), 400) == ["writer_id"]
    assert len(published()) == 1


# The service as a whole.


def test_liveness_and_readiness_probes_succeed(client: Client) -> None:
    assert get(client, "/livez") == {"status": "ok"}
    assert get(client, "/readyz") == {"status": "ok", "problems": {}}


def test_callers_correlation_id_is_in_the_event_and_the_response(client: Client) -> None:
    response = client.post("/v1/articles", GIVEN, content_type="application/json", headers={"X-Correlation-Id": "mine-1"})
    assert response["X-Correlation-Id"] == "mine-1"
    assert [event.correlationid for event in published()] == ["mine-1"]


# Database outages.


def test_database_outage_gets_a_503_with_retry_after(client: Client, database: Database) -> None:
    connections["default"].close()
    with database_at("postgresql://board@127.0.0.1:1/articles"):
        for response in (client.get("/v1/articles?board_id=1"), send(client, "PUT", f"{MISSING}/likes/me")):
            assert refused(response, 503) == []
            assert response["Retry-After"] == "1"
        ready = client.get("/readyz")
        assert (ready.status_code, list(ready.json()["problems"])) == (503, ["database"])
        assert get(client, "/livez") == {"status": "ok"}
    create(client)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_sqlite_lock_timeout_gets_a_503_while_reads_still_work(client: Client, database: Database) -> None:
    other = sqlite3.connect(database.url.removeprefix("sqlite:///"), isolation_level=None)
    other.execute("BEGIN IMMEDIATE")
    try:
        connections["default"].cursor().execute("PRAGMA busy_timeout = 50")
        refused(send(client, "POST", "/v1/articles", GIVEN), 503)
        assert get(client, "/v1/articles?board_id=1")["items"] == []
    finally:
        other.close()
    create(client)


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_postgresql_row_lock_timeout_gets_a_503(client: Client, database: Database) -> None:
    """A forgotten open transaction must not block a thread of the service for ever."""
    path = f"/v1/articles/{create(client)['id']}"
    with psycopg.connect(database.url) as other:
        other.execute("UPDATE article SET title = 'forgotten'")
        connections["default"].cursor().execute("SET lock_timeout = 50")
        refused(send(client, "PUT", f"{path}/likes/me"), 503)
        other.rollback()
    assert send(client, "PUT", f"{path}/likes/me").status_code == 200


def test_sitemap_cursors_divide_the_articles_into_parts(client: Client) -> None:
    """Each cursor starts a page of `every` articles, counted from the oldest. The incomplete newest part needs no cursor."""
    ids = [create(client)["id"] for _ in range(5)]
    assert get(client, "/v1/articles/cursors?every=100") == {"items": []}
    cursors = selectors.article_cursors(every=2, limit=9)
    parts = [get(client, f"/v1/articles?page_size=2&cursor={cursor}")["items"] for cursor in cursors]
    assert [article["id"] for part in parts for article in reversed(part)] == ids[:4]
