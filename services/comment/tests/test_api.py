"""The comment service's REST API through Django's test client: responses, validation, thread order, paging and deletion.

A tombstone is a deleted comment that stays as an empty placeholder because it has replies. A thread is all comments of an
article; its version rises with each change.
"""

import json
import re
from typing import Any

import pytest
from comment.models import Comment, Thread
from django.http import HttpResponse
from django.test import Client
from service_suite import client_of
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.fields import ID_MAX
from servicekit.testing import published
from statements import statements_of

pytestmark = pytest.mark.usefixtures("database")
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z")
ARTICLE = "182736451234816"
VALID_BODY = {"article_id": ARTICLE, "content": "좋은 글 감사합니다 🙂\n둘째 줄"}
WRITER = 2**53 + 1  # Too large for a JavaScript number, which is why the API has ids as strings.
MISSING = "/v1/comments/123456789"


@pytest.fixture
def client() -> Client:
    """A client that is logged in as WRITER."""
    return client_of(WRITER)


def send(client: Client, method: str, path: str, body: Any = None) -> HttpResponse:
    return client.generic(method, path, "" if body is None else json.dumps(body), "application/json")


def create(client: Client, parent: dict[str, Any] | None = None, **change: Any) -> dict[str, Any]:
    body = VALID_BODY | ({"parent_id": parent["id"]} if parent is not None else {}) | change
    response = send(client, "POST", "/v1/comments", body)
    assert response.status_code == 201, response.content
    found: dict[str, Any] = response.json()
    return found


def delete(client: Client, comment: dict[str, Any]) -> None:
    response = send(client, "DELETE", f"/v1/comments/{comment['id']}")
    assert (response.status_code, response.content) == (204, b"")


def get(client: Client, path: str) -> Any:
    response = client.get(path)
    assert response.status_code == 200, response.content
    return response.json()


def listed_comments(client: Client, article_id: str = ARTICLE) -> list[dict[str, Any]]:
    items: list[dict[str, Any]] = get(client, f"/v1/comments?article_id={article_id}&page_size=100")["items"]
    return items


def count_and_version(client: Client, article_id: str = ARTICLE) -> tuple[int, int]:
    found = get(client, f"/v1/articles/{article_id}/comment-count")
    assert found["article_id"] == article_id
    return found["comment_count"], found["comment_version"]


def assert_problem(response: HttpResponse, status: int) -> list[str]:
    """Assert that the response is a problem document with this status, and return the fields that its errors name."""
    assert response.status_code == status, response.content
    assert response["Content-Type"] == "application/problem+json"
    found = response.json()
    assert found["status"] == status
    return [error["field"] for error in found.get("errors", [])]


# Creating and reading a comment.


def test_created_comment_is_returned_with_all_its_fields(client: Client) -> None:
    created = create(client)
    assert set(created) >= {
        "id",
        "hidden_reason",
        "article_id",
        "parent_id",
        "content",
        "writer_id",
        "created_at",
        "modified_at",
        "version",
        "depth",
        "deleted",
    }
    assert {name: created[name] for name in VALID_BODY} == VALID_BODY
    assert created["writer_id"] == str(WRITER)
    assert re.fullmatch("[1-9][0-9]{17,18}", created["id"])
    assert TIME.fullmatch(created["created_at"])
    assert (created["parent_id"], created["modified_at"], created["depth"], created["deleted"]) == (None, None, 1, False)
    assert get(client, f"/v1/comments/{created['id']}") == created


def test_reply_has_its_parents_id_and_a_greater_depth(client: Client) -> None:
    parent = create(client)
    reply = create(client, parent)
    assert (reply["parent_id"], reply["depth"]) == (parent["id"], 2)


def test_comment_on_an_unknown_article_is_accepted(client: Client) -> None:
    """The comment service stores no articles. The read side shows the count once the article's event arrives."""
    created = create(client, article_id=str(ID_MAX))
    assert listed_comments(client, str(ID_MAX)) == [created]


def test_texts_of_the_maximum_length_are_stored_whole(client: Client) -> None:
    created = create(client, content="가" * 4096)
    assert len(get(client, f"/v1/comments/{created['id']}")["content"]) == 4096


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"article_id": None}, "article_id"),
        ({"article_id": "0"}, "article_id"),
        ({"article_id": str(ID_MAX + 1)}, "article_id"),
        ({"article_id": 2**53 + 1}, "article_id"),  # A JSON number this large may have been rounded.
        ({"parent_id": "0"}, "parent_id"),
        ({"parent_id": ""}, "parent_id"),
        ({"content": ""}, "content"),
        ({"content": " \n "}, "content"),
        ({"content": "\u3164"}, "content"),  # An invisible Hangul filler.
        ({"content": None}, "content"),
        ({"content": "가" * 4097}, "content"),
        ({"content": "a\x00b"}, "content"),
        ({"content": "\udc00"}, "content"),  # A lone surrogate.
    ],
)
def test_invalid_field_gets_a_400_that_names_it_and_nothing_is_written(
    client: Client, change: dict[str, Any], field: str
) -> None:
    assert assert_problem(send(client, "POST", "/v1/comments", VALID_BODY | change), 400) == [field]
    assert (Comment.objects.count(), Thread.objects.count(), OutboxEvent.objects.count()) == (0, 0, 0)


@pytest.mark.parametrize("missing", sorted(VALID_BODY))
def test_missing_field_gets_a_400_that_names_it(client: Client, missing: str) -> None:
    body = {name: value for name, value in VALID_BODY.items() if name != missing}
    assert assert_problem(send(client, "POST", "/v1/comments", body), 400) == [missing]


def test_repeated_idempotency_key_returns_the_first_result_until_that_is_deleted(client: Client) -> None:
    headers = {"Idempotency-Key": "8e03978e-40d5"}
    created = [client.post("/v1/comments", VALID_BODY, content_type="application/json", headers=headers) for _ in range(2)]
    assert [response.status_code for response in created] == [201, 201]
    assert created[0].json() == created[1].json()
    assert (count_and_version(client), len(published())) == ((1, 1), 1)
    # With a reply, the deleted comment stays as a tombstone.
    create(client, created[0].json())
    delete(client, created[0].json())
    retry = client.post("/v1/comments", VALID_BODY, content_type="application/json", headers=headers)
    assert (retry.status_code, retry.json()["errors"][0]["code"]) == (409, "deleted")
    assert count_and_version(client) == (1, 3)


def test_unknown_parent_or_one_of_another_article_gets_a_409(client: Client) -> None:
    for parent_id in ("5", create(client, article_id="8")["id"]):
        assert assert_problem(send(client, "POST", "/v1/comments", VALID_BODY | {"parent_id": parent_id}), 409) == ["parent_id"]
    assert count_and_version(client) == (0, 0)


def test_reply_to_a_deleted_comment_gets_a_409(client: Client) -> None:
    parent = create(client)
    create(client, parent)
    delete(client, parent)
    response = send(client, "POST", "/v1/comments", VALID_BODY | {"parent_id": parent["id"]})
    assert assert_problem(response, 409) == ["parent_id"]
    assert "was deleted" in response.json()["errors"][0]["problem"]


def test_reply_beyond_the_maximum_depth_gets_a_409_that_names_the_limit(client: Client) -> None:
    created = [create(client)]
    for _ in range(9):
        created.append(create(client, created[-1]))
    assert [comment["depth"] for comment in listed_comments(client)] == list(range(1, 11))
    response = send(client, "POST", "/v1/comments", VALID_BODY | {"parent_id": created[-1]["id"]})
    assert assert_problem(response, 409) == ["parent_id"]
    assert "10 deep" in response.json()["errors"][0]["problem"]
    assert create(client, created[-2])["depth"] == 10


@pytest.mark.parametrize("body", [b"{", b"[]", b'{"content": "a", "content": "b"}', b"\xff"])
def test_malformed_json_body_gets_a_400(client: Client, body: bytes) -> None:
    assert len(assert_problem(client.generic("POST", "/v1/comments", body, "application/json"), 400)) == 1


def test_oversized_body_gets_a_413_and_a_form_body_a_415(client: Client) -> None:
    assert_problem(send(client, "POST", "/v1/comments", VALID_BODY | {"content": "a" * (1 << 20)}), 413)
    assert_problem(client.post("/v1/comments", VALID_BODY), 415)


# Threads.


def test_comments_are_listed_depth_first_with_replies_below_their_parent(client: Client) -> None:
    a = create(client)
    b = create(client)
    a1, b1 = create(client, a), create(client, b)
    a2, a11, c = create(client, a), create(client, a1), create(client)
    a12 = create(client, a1)
    expected = [a, a1, a11, a12, a2, b, b1, c]
    assert [comment["id"] for comment in listed_comments(client)] == [comment["id"] for comment in expected]


def test_cursor_paging_is_stable_while_comments_are_added_and_deleted(client: Client) -> None:
    a, b = create(client), create(client)
    a1 = create(client, a)
    create(client, b)
    first = get(client, f"/v1/comments?article_id={ARTICLE}&page_size=2")
    assert [item["id"] for item in first["items"]] == [a["id"], a1["id"]]
    delete(client, a1)  # The cursor points at this comment.
    a2 = create(client, a)  # It sorts after the cursor, and before b.
    second = get(client, f"/v1/comments?article_id={ARTICLE}&page_size=2&cursor={first['next_cursor']}")
    assert [item["id"] for item in second["items"]] == [a2["id"], b["id"]]
    third = get(client, f"/v1/comments?article_id={ARTICLE}&page_size=2&cursor={second['next_cursor']}")
    assert len(third["items"]) == 1
    assert third["next_cursor"] is None


@pytest.mark.ci
def test_every_page_size_yields_the_same_comments(client: Client) -> None:
    a = create(client)
    for _ in range(3):
        create(client, create(client, a))
    create(client)
    whole = listed_comments(client)
    assert len(whole) == 8
    for size in (1, 2, 3, 7, 8, 9):
        found, cursor = [], ""
        while cursor is not None:
            page = get(client, f"/v1/comments?article_id={ARTICLE}&page_size={size}&cursor={cursor}")
            found += page["items"]
            cursor = page["next_cursor"]
        assert found == whole


def test_page_includes_the_threads_count_and_version(client: Client) -> None:
    created = [create(client) for _ in range(3)]
    delete(client, created[0])
    page = get(client, f"/v1/comments?article_id={ARTICLE}&page_size=1")
    assert (page["comment_count"], page["comment_version"]) == (2, 4) == count_and_version(client)


def test_the_comments_of_a_writer_are_newest_first_without_deleted_ones(client: Client) -> None:
    first = create(client)
    create(client_of(5))
    deleted = create(client, article_id="8")
    create(client_of(5), deleted, article_id="8")  # So that a tombstone stays.
    reply = create(client, first)
    last = create(client, article_id="8")
    delete(client, deleted)
    assert get(client, f"/v1/writers/{WRITER}/comments") == {"items": [last, reply, first], "next_cursor": None}
    assert get(client, "/v1/writers/6/comments") == {"items": [], "next_cursor": None}


def test_paging_a_writers_comments_is_stable_while_some_are_added_and_deleted(client: Client) -> None:
    created = [create(client)]
    created += [create(client, created[0]), create(client, article_id="8"), create(client)]
    page = get(client, f"/v1/writers/{WRITER}/comments?page_size=1")
    assert page["items"] == [created[3]]
    delete(client, created[3])  # The cursor points at this comment.
    create(client)
    found = []
    while page["next_cursor"] is not None:
        page = get(client, f"/v1/writers/{WRITER}/comments?page_size=1&cursor={page['next_cursor']}")
        found += page["items"]
    assert found == created[2::-1]


def test_cursor_beyond_every_id_is_accepted(client: Client) -> None:
    created = create(client)
    assert get(client, f"/v1/writers/{WRITER}/comments?cursor={ID_MAX}")["items"] == [created]
    # A thread's cursor is a comment's path: 16 hex digits for each level, with at most 10 levels.
    assert get(client, f"/v1/comments?article_id={ARTICLE}&cursor={'f' * 16}")["items"] == []


def test_code_keeps_its_indentation(client: Client) -> None:
    assert create(client, content="    return 1\n")["content"] == "    return 1\n"


def test_comment_counts_of_several_articles_come_in_the_requested_order(client: Client) -> None:
    for article_id in ("7", "7", "8"):
        create(client, article_id=article_id)
    found = get(client, "/v1/comment-counts?ids=8,7,9")["items"]
    assert found == [get(client, f"/v1/articles/{article_id}/comment-count") for article_id in (8, 7, 9)]
    assert [item["comment_count"] for item in found] == [1, 2, 0]
    assert found[2]["last_comment_at"] is None


def test_last_comment_at_leaves_out_deleted_comments(client: Client) -> None:
    first = create(client)
    last = create(client)
    delete(client, last)
    assert get(client, f"/v1/comment-counts?ids={ARTICLE}")["items"][0]["last_comment_at"] == first["created_at"]


@pytest.mark.parametrize("path", ["comment-counts", "comments/states"])
@pytest.mark.parametrize("query", ["", "ids=", "ids=1,x", "ids=" + ",".join(["1"] * 101)])
def test_invalid_id_list_gets_a_400_that_names_it(client: Client, path: str, query: str) -> None:
    assert assert_problem(client.get(f"/v1/{path}?{query}"), 400) == ["ids"]


def test_states_route_leaves_out_deleted_and_unknown_comments(client: Client) -> None:
    """The deleted comment has a reply, so its row stays as a tombstone."""
    kept, deleted = create(client), create(client)
    create(client, deleted)
    delete(client, deleted)
    assert get(client, f"/v1/comments/states?ids={kept['id']},{deleted['id']},9")["items"] == [kept]


def test_outbox_route_reports_unsent_events_without_their_content(client: Client) -> None:
    assert get(client, "/v1/outbox") == {"unsent": 0, "oldest_at": None, "refused": [], "events": [], "log": "not examined"}
    create(client)
    found = get(client, f"/v1/outbox?key={ARTICLE}")
    assert found["unsent"] == 1 and TIME.fullmatch(found["oldest_at"])
    assert found["events"] == [{"created_at": found["oldest_at"], "sent_at": None}]
    assert get(client, "/v1/outbox?key=5")["events"] == []


def test_an_article_without_comments_has_an_empty_list_and_count(client: Client) -> None:
    empty = {"items": [], "next_cursor": None, "comment_count": 0, "comment_version": 0}
    assert get(client, "/v1/comments?article_id=5") == empty
    assert count_and_version(client, "5") == (0, 0)
    assert Thread.objects.count() == 0


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ("", "article_id"),
        ("article_id=x", "article_id"),
        ("article_id=0", "article_id"),
        ("article_id=1&page_size=0", "page_size"),
        ("article_id=1&page_size=101", "page_size"),
        ("article_id=1&cursor=x", "cursor"),
        ("article_id=1&cursor=%EA%B0%80", "cursor"),
        (f"article_id=1&cursor={'0' * 17}", "cursor"),
        (f"article_id=1&cursor={'0' * 16 * 11}", "cursor"),
    ],
)
def test_invalid_query_parameter_gets_a_400_that_names_it(client: Client, query: str, field: str) -> None:
    assert assert_problem(client.get(f"/v1/comments?{query}"), 400) == [field]


def test_a_bad_query_for_a_writer_names_its_parameter(client: Client) -> None:
    assert assert_problem(client.get("/v1/writers/1/comments?cursor=x"), 400) == ["cursor"]


# Deleting.


def test_deleted_comment_without_replies_disappears(client: Client) -> None:
    created = create(client)
    delete(client, created)
    assert_problem(client.get(f"/v1/comments/{created['id']}"), 404)
    assert_problem(send(client, "DELETE", f"/v1/comments/{created['id']}"), 404)
    assert listed_comments(client) == []
    assert count_and_version(client) == (0, 2)


@pytest.mark.full
def test_place_route_returns_the_cursor_of_the_page_with_the_comment(client: Client) -> None:
    """This holds for any page size, and with a reply between the comments."""
    created = [create(client) for _ in range(5)]
    created.insert(2, create(client, parent=created[1]))
    for size in (1, 2, 4, 6):
        for comment in created:
            place = get(client, f"/v1/comments/{comment['id']}/place?page_size={size}")
            cursor = f"&cursor={place['cursor']}" if place["cursor"] else ""
            page = get(client, f"/v1/comments?article_id={place['article_id']}&page_size={size}{cursor}")
            assert comment["id"] in [item["id"] for item in page["items"]]


def test_a_deleted_parent_stays_as_a_tombstone_until_its_last_child_goes(client: Client) -> None:
    parent = create(client)
    first, second = create(client, parent), create(client, parent)
    delete(client, parent)
    tombstone = parent | {"content": "", "deleted": True, "writer_id": "8999999999999999999"}
    assert get(client, f"/v1/comments/{parent['id']}") == tombstone
    assert listed_comments(client) == [tombstone, first, second]
    assert count_and_version(client) == (2, 4)
    delete(client, first)
    assert listed_comments(client) == [tombstone, second]
    delete(client, second)
    assert listed_comments(client) == []
    assert count_and_version(client) == (0, 6)


def test_deleting_a_tombstone_again_gets_a_404(client: Client) -> None:
    parent = create(client)
    create(client, parent)
    delete(client, parent)
    assert_problem(send(client, "DELETE", f"/v1/comments/{parent['id']}"), 404)
    assert count_and_version(client) == (1, 3)


def test_deleting_the_last_reply_removes_all_tombstones_above_it(client: Client) -> None:
    a = create(client)
    b = create(client, a)
    c = create(client, b)
    d = create(client, c)
    for comment in (b, c, a):
        delete(client, comment)
    assert [comment["deleted"] for comment in listed_comments(client)] == [True, True, True, False]
    delete(client, d)
    assert Comment.objects.count() == 0
    assert count_and_version(client) == (0, 8)


def test_tombstone_stays_while_it_has_another_reply(client: Client) -> None:
    a = create(client)
    b, other = create(client, a), create(client, a)
    c = create(client, b)
    for comment in (a, b):
        delete(client, comment)
    delete(client, c)
    assert [(comment["id"], comment["deleted"]) for comment in listed_comments(client)] == [(a["id"], True), (other["id"], False)]


def test_deleting_a_reply_keeps_its_undeleted_parent(client: Client) -> None:
    a = create(client)
    delete(client, create(client, a))
    assert listed_comments(client) == [a]


# Who may do what.


def test_writing_needs_a_token(client: Client) -> None:
    created = create(client)
    anybody = Client()
    assert_problem(send(anybody, "POST", "/v1/comments", VALID_BODY), 401)
    for method in ("PATCH", "DELETE"):
        assert_problem(send(anybody, method, f"/v1/comments/{created['id']}", {"content": "c"}), 401)
    for path in (f"/v1/comments/{created['id']}", f"/v1/comments?article_id={ARTICLE}", "/v1/comment-counts?ids=1"):
        get(anybody, path)


def test_only_its_author_and_staff_delete_a_comment(client: Client) -> None:
    created = [create(client) for _ in range(2)]
    assert_problem(send(client_of(8), "DELETE", f"/v1/comments/{created[0]['id']}"), 403)
    assert count_and_version(client) == (2, 2)
    delete(client, created[0])
    delete(client_of(8, staff=True), created[1])
    assert count_and_version(client) == (0, 4)


# The service as a whole.


@pytest.mark.parametrize(("method", "path"), [("GET", MISSING), ("DELETE", MISSING)])
def test_missing_comment_gets_a_404_that_names_its_id(client: Client, method: str, path: str) -> None:
    response = send(client, method, path)
    assert assert_problem(response, 404) == []
    assert "123456789" in response.json()["title"]


@pytest.mark.parametrize(
    "path", ["/v1/comments/0", f"/v1/comments/{2**63}", "/v1/articles/x/comment-count", "/v1/articles/1", "/"]
)
def test_unknown_path_or_invalid_id_gets_a_404(client: Client, path: str) -> None:
    assert_problem(client.get(path), 404)


@pytest.mark.parametrize(
    ("method", "path", "allowed"),
    [
        ("PUT", "/v1/comments", "GET, POST, HEAD, OPTIONS"),
        ("PUT", MISSING, "GET, PATCH, DELETE, HEAD, OPTIONS"),
        ("POST", "/v1/articles/1/comment-count", "GET, HEAD, OPTIONS"),
    ],
)
def test_unsupported_method_gets_a_405_with_the_allowed_ones(client: Client, method: str, path: str, allowed: str) -> None:
    response = send(client, method, path)
    assert_problem(response, 405)
    assert response["Allow"] == allowed


def test_liveness_and_readiness_probes_succeed(client: Client) -> None:
    assert get(client, "/livez") == {"status": "ok"}
    assert get(client, "/readyz") == {"status": "ok", "problems": {}}


def test_callers_correlation_id_is_in_the_event_and_the_response(client: Client) -> None:
    response = client.post("/v1/comments", VALID_BODY, content_type="application/json", headers={"X-Correlation-Id": "mine-1"})
    assert response["X-Correlation-Id"] == "mine-1"
    assert [event.correlationid for event in published()] == ["mine-1"]


def test_an_article_id_may_be_a_number(client: Client) -> None:
    assert create(client, article_id=int(ARTICLE))["article_id"] == ARTICLE


@pytest.mark.parametrize("writer_id", [str(WRITER), "8", None])
def test_a_new_text_that_names_a_writer_is_refused(client: Client, writer_id: str | None) -> None:
    create(client)
    response = send(client, "POST", "/v1/comments", VALID_BODY | {"writer_id": writer_id})
    assert (response.status_code, [error["field"] for error in response.json()["errors"]]) == (400, ["writer_id"])
    assert len(published()) == 1


def test_an_edit_may_name_only_the_caller_as_its_writer(client: Client) -> None:
    created = create(client)
    path = f"/v1/comments/{created['id']}"
    response = send(client, "PATCH", path, {"content": "c", "writer_id": "8"})
    assert (response.status_code, [error["field"] for error in response.json()["errors"]]) == (403, ["writer_id"])
    assert send(client, "PATCH", path, created | {"content": "c"}).json()["content"] == "c"


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_statements_of_a_comment(client: Client, database: object) -> None:
    create(client)
    assert len(statements_of(lambda: create(client))) == 6
