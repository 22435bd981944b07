"""The REST API: every path, what it takes, what it answers, and how it refuses."""

import json
import re
from typing import Any

import pytest
from comment.models import Comment, Thread
from django.http import HttpResponse
from django.test import Client
from outbox_events import outbox_events
from service_suite import client_of
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.fields import ID_MAX

pytestmark = pytest.mark.usefixtures("database")
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z")
ARTICLE = "182736451234816"
GIVEN = {"article_id": ARTICLE, "content": "좋은 글 감사합니다 🙂\n둘째 줄"}
WRITER = 2**53 + 1
MISSING = "/v1/comments/123456789"


@pytest.fixture
def client() -> Client:
    """Every request is by WRITER."""
    return client_of(WRITER)


def send(client: Client, method: str, path: str, body: Any = None) -> HttpResponse:
    return client.generic(method, path, "" if body is None else json.dumps(body), "application/json")


def create(client: Client, parent: dict[str, Any] | None = None, **change: Any) -> dict[str, Any]:
    body = GIVEN | ({"parent_id": parent["id"]} if parent is not None else {}) | change
    answer = send(client, "POST", "/v1/comments", body)
    assert answer.status_code == 201, answer.content
    found: dict[str, Any] = answer.json()
    return found


def delete(client: Client, comment: dict[str, Any]) -> None:
    answer = send(client, "DELETE", f"/v1/comments/{comment['id']}")
    assert (answer.status_code, answer.content) == (204, b"")


def get(client: Client, path: str) -> Any:
    answer = client.get(path)
    assert answer.status_code == 200, answer.content
    return answer.json()


def shown(client: Client, article_id: str = ARTICLE) -> list[dict[str, Any]]:
    items: list[dict[str, Any]] = get(client, f"/v1/comments?article_id={article_id}&page_size=100")["items"]
    return items


def count(client: Client, article_id: str = ARTICLE) -> tuple[int, int]:
    found = get(client, f"/v1/articles/{article_id}/comment-count")
    assert found["article_id"] == article_id
    return found["comment_count"], found["comment_version"]


def refused(answer: HttpResponse, status: int) -> list[str]:
    """The fields that are named."""
    assert answer.status_code == status, answer.content
    assert answer["Content-Type"] == "application/problem+json"
    found = answer.json()
    assert found["status"] == status
    return [error["field"] for error in found.get("errors", [])]


# Writing and reading one.


def test_a_comment_comes_back_as_it_was_written(client: Client) -> None:
    made = create(client)
    assert set(made) == {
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
    assert {name: made[name] for name in GIVEN} == GIVEN
    assert made["writer_id"] == str(WRITER)
    assert re.fullmatch("[1-9][0-9]{17,18}", made["id"])
    assert TIME.fullmatch(made["created_at"])
    assert (made["parent_id"], made["modified_at"], made["depth"], made["deleted"]) == (None, None, 1, False)
    assert get(client, f"/v1/comments/{made['id']}") == made


def test_an_answer_names_its_parent(client: Client) -> None:
    parent = create(client)
    answer = create(client, parent)
    assert (answer["parent_id"], answer["depth"]) == (parent["id"], 2)


def test_an_article_that_nobody_has_heard_of_is_accepted(client: Client) -> None:
    """The comment service knows no articles; the read side shows the count once the article is known."""
    made = create(client, article_id=str(ID_MAX))
    assert shown(client, str(ID_MAX)) == [made]


def test_texts_of_the_greatest_length(client: Client) -> None:
    made = create(client, content="가" * 4096)
    assert len(get(client, f"/v1/comments/{made['id']}")["content"]) == 4096


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"article_id": None}, "article_id"),
        ({"article_id": "0"}, "article_id"),
        ({"article_id": str(ID_MAX + 1)}, "article_id"),
        ({"article_id": 2**53 + 1}, "article_id"),
        ({"parent_id": "0"}, "parent_id"),
        ({"parent_id": ""}, "parent_id"),
        ({"content": ""}, "content"),
        ({"content": " \n "}, "content"),
        ({"content": "\u3164"}, "content"),
        ({"content": None}, "content"),
        ({"content": "가" * 4097}, "content"),
        ({"content": "a\x00b"}, "content"),
        ({"content": "\udc00"}, "content"),
    ],
)
def test_a_bad_field_is_named_and_nothing_is_written(client: Client, change: dict[str, Any], field: str) -> None:
    assert refused(send(client, "POST", "/v1/comments", GIVEN | change), 400) == [field]
    assert (Comment.objects.count(), Thread.objects.count(), OutboxEvent.objects.count()) == (0, 0, 0)


@pytest.mark.parametrize("missing", sorted(GIVEN))
def test_a_missing_field_is_named(client: Client, missing: str) -> None:
    body = {name: value for name, value in GIVEN.items() if name != missing}
    assert refused(send(client, "POST", "/v1/comments", body), 400) == [missing]


def test_a_request_that_is_sent_again_writes_nothing_again(client: Client) -> None:
    headers = {"Idempotency-Key": "8e03978e-40d5"}
    made = [client.post("/v1/comments", GIVEN, content_type="application/json", headers=headers) for _ in range(2)]
    assert [answer.status_code for answer in made] == [201, 201]
    assert made[0].json() == made[1].json()
    assert (count(client), len(outbox_events())) == ((1, 1), 1)
    create(client, made[0].json())
    delete(client, made[0].json())
    anew = client.post("/v1/comments", GIVEN, content_type="application/json", headers=headers)
    assert (anew.status_code, anew.json()["deleted"]) == (201, False)


def test_a_parent_of_another_article_is_none(client: Client) -> None:
    for parent_id in ("5", create(client, article_id="8")["id"]):
        assert refused(send(client, "POST", "/v1/comments", GIVEN | {"parent_id": parent_id}), 409) == ["parent_id"]
    assert count(client) == (0, 0)


def test_a_tombstone_cannot_be_answered(client: Client) -> None:
    parent = create(client)
    create(client, parent)
    delete(client, parent)
    answer = send(client, "POST", "/v1/comments", GIVEN | {"parent_id": parent["id"]})
    assert refused(answer, 409) == ["parent_id"]
    assert "was deleted" in answer.json()["errors"][0]["problem"]


def test_the_bound_of_the_depth_is_named(client: Client) -> None:
    made = [create(client)]
    for _ in range(9):
        made.append(create(client, made[-1]))
    assert [comment["depth"] for comment in shown(client)] == list(range(1, 11))
    answer = send(client, "POST", "/v1/comments", GIVEN | {"parent_id": made[-1]["id"]})
    assert refused(answer, 409) == ["parent_id"]
    assert "10 deep" in answer.json()["errors"][0]["problem"]
    assert create(client, made[-2])["depth"] == 10


@pytest.mark.parametrize("body", [b"{", b"[]", b'{"content": "a", "content": "b"}', b"\xff"])
def test_a_bad_body_is_refused(client: Client, body: bytes) -> None:
    assert len(refused(client.generic("POST", "/v1/comments", body, "application/json"), 400)) == 1


def test_a_body_over_the_bound_and_another_type(client: Client) -> None:
    refused(send(client, "POST", "/v1/comments", GIVEN | {"content": "a" * (1 << 20)}), 413)
    refused(client.post("/v1/comments", GIVEN), 415)


# Threads.


def test_threads_are_in_order_answers_below_what_they_answer(client: Client) -> None:
    a = create(client)
    b = create(client)
    a1, b1 = create(client, a), create(client, b)
    a2, a11, c = create(client, a), create(client, a1), create(client)
    a12 = create(client, a1)
    expected = [a, a1, a11, a12, a2, b, b1, c]
    assert [comment["id"] for comment in shown(client)] == [comment["id"] for comment in expected]


def test_pages_stay_what_they_were_while_comments_come_and_go(client: Client) -> None:
    a, b = create(client), create(client)
    a1 = create(client, a)
    create(client, b)
    first = get(client, f"/v1/comments?article_id={ARTICLE}&page_size=2")
    assert [item["id"] for item in first["items"]] == [a["id"], a1["id"]]
    delete(client, a1)  # The cursor names it.
    a2 = create(client, a)  # It comes behind the cursor, before what was there.
    second = get(client, f"/v1/comments?article_id={ARTICLE}&page_size=2&cursor={first['next_cursor']}")
    assert [item["id"] for item in second["items"]] == [a2["id"], b["id"]]
    third = get(client, f"/v1/comments?article_id={ARTICLE}&page_size=2&cursor={second['next_cursor']}")
    assert len(third["items"]) == 1
    assert third["next_cursor"] is None


@pytest.mark.full
def test_every_page_size_gives_the_same_whole(client: Client) -> None:
    a = create(client)
    for _ in range(3):
        create(client, create(client, a))
    create(client)
    whole = shown(client)
    assert len(whole) == 8
    for size in (1, 2, 3, 7, 8, 9):
        found, cursor = [], ""
        while cursor is not None:
            page = get(client, f"/v1/comments?article_id={ARTICLE}&page_size={size}&cursor={cursor}")
            found += page["items"]
            cursor = page["next_cursor"]
        assert found == whole


def test_every_page_tells_the_count_of_the_thread(client: Client) -> None:
    made = [create(client) for _ in range(3)]
    delete(client, made[0])
    page = get(client, f"/v1/comments?article_id={ARTICLE}&page_size=1")
    assert (page["comment_count"], page["comment_version"]) == (2, 4) == count(client)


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


def test_pages_of_a_writer_stay_what_they_were_while_comments_come_and_go(client: Client) -> None:
    made = [create(client)]
    made += [create(client, made[0]), create(client, article_id="8"), create(client)]
    page = get(client, f"/v1/writers/{WRITER}/comments?page_size=1")
    assert page["items"] == [made[3]]
    delete(client, made[3])  # The cursor names it.
    create(client)
    found = []
    while page["next_cursor"] is not None:
        page = get(client, f"/v1/writers/{WRITER}/comments?page_size=1&cursor={page['next_cursor']}")
        found += page["items"]
    assert found == made[2::-1]


def test_a_cursor_beyond_every_id_is_no_error(client: Client) -> None:
    made = create(client)
    assert get(client, f"/v1/writers/{WRITER}/comments?cursor={ID_MAX}")["items"] == [made]
    assert get(client, f"/v1/comments?article_id={ARTICLE}&cursor={'f' * 16}")["items"] == []


def test_code_keeps_its_indentation(client: Client) -> None:
    assert create(client, content="    return 1\n")["content"] == "    return 1\n"


def test_the_counts_of_several_articles(client: Client) -> None:
    for article_id in ("7", "7", "8"):
        create(client, article_id=article_id)
    found = get(client, "/v1/comment-counts?ids=8,7,9")["items"]
    assert found == [get(client, f"/v1/articles/{one}/comment-count") for one in (8, 7, 9)]
    assert [item["comment_count"] for item in found] == [1, 2, 0]
    assert found[2]["last_comment_at"] is None


def test_the_newest_comment_is_the_last_one_be_it_deleted(client: Client) -> None:
    create(client)
    last = create(client)
    delete(client, last)
    assert get(client, f"/v1/comment-counts?ids={ARTICLE}")["items"][0]["last_comment_at"] == last["created_at"]


@pytest.mark.parametrize("path", ["comment-counts", "comments/states"])
@pytest.mark.parametrize("query", ["", "ids=", "ids=1,x", "ids=" + ",".join(["1"] * 101)])
def test_a_bad_query_for_several_names_its_parameter(client: Client, path: str, query: str) -> None:
    assert refused(client.get(f"/v1/{path}?{query}"), 400) == ["ids"]


def test_comments_by_their_ids_without_deleted_ones(client: Client) -> None:
    """Also without a tombstone, which stays because of its reply."""
    kept, deleted = create(client), create(client)
    create(client, deleted)
    delete(client, deleted)
    assert get(client, f"/v1/comments/states?ids={kept['id']},{deleted['id']},9")["items"] == [kept]


def test_the_outbox_says_how_much_waits_and_not_what(client: Client) -> None:
    assert get(client, "/v1/outbox") == {"unsent": 0, "oldest_at": None, "refused": [], "events": [], "log": "not examined"}
    create(client)
    found = get(client, f"/v1/outbox?key={ARTICLE}")
    assert found["unsent"] == 1 and TIME.fullmatch(found["oldest_at"])
    assert found["events"] == [{"created_at": found["oldest_at"], "sent_at": None}]
    assert get(client, "/v1/outbox?key=5")["events"] == []


def test_an_article_without_comments_has_an_empty_list_and_count(client: Client) -> None:
    empty = {"items": [], "next_cursor": None, "comment_count": 0, "comment_version": 0}
    assert get(client, "/v1/comments?article_id=5") == empty
    assert count(client, "5") == (0, 0)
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
def test_a_bad_query_names_its_parameter(client: Client, query: str, field: str) -> None:
    assert refused(client.get(f"/v1/comments?{query}"), 400) == [field]


def test_a_bad_query_for_a_writer_names_its_parameter(client: Client) -> None:
    assert refused(client.get("/v1/writers/1/comments?cursor=x"), 400) == ["cursor"]


# Deleting.


def test_a_comment_without_answers_is_gone(client: Client) -> None:
    made = create(client)
    delete(client, made)
    refused(client.get(f"/v1/comments/{made['id']}"), 404)
    refused(send(client, "DELETE", f"/v1/comments/{made['id']}"), 404)
    assert shown(client) == []
    assert count(client) == (0, 2)


@pytest.mark.full
def test_a_comment_knows_its_page(client: Client) -> None:
    """Whatever the size of pages is, and while others reply in between."""
    made = [create(client) for _ in range(5)]
    made.insert(2, create(client, parent=made[1]))
    for size in (1, 2, 4, 6):
        for comment in made:
            place = get(client, f"/v1/comments/{comment['id']}/place?page_size={size}")
            cursor = f"&cursor={place['cursor']}" if place["cursor"] else ""
            page = get(client, f"/v1/comments?article_id={place['article_id']}&page_size={size}{cursor}")
            assert comment["id"] in [one["id"] for one in page["items"]]


def test_a_deleted_parent_stays_as_a_tombstone_until_its_last_child_goes(client: Client) -> None:
    parent = create(client)
    first, second = create(client, parent), create(client, parent)
    delete(client, parent)
    tombstone = parent | {"content": "", "deleted": True}
    assert get(client, f"/v1/comments/{parent['id']}") == tombstone
    assert shown(client) == [tombstone, first, second]
    assert count(client) == (2, 4)
    delete(client, first)
    assert shown(client) == [tombstone, second]
    delete(client, second)
    assert shown(client) == []
    assert count(client) == (0, 6)


def test_a_tombstone_is_not_deleted_twice(client: Client) -> None:
    parent = create(client)
    create(client, parent)
    delete(client, parent)
    refused(send(client, "DELETE", f"/v1/comments/{parent['id']}"), 404)
    assert count(client) == (1, 3)


def test_with_the_last_child_all_tombstones_above_go(client: Client) -> None:
    a = create(client)
    b = create(client, a)
    c = create(client, b)
    d = create(client, c)
    for comment in (b, c, a):
        delete(client, comment)
    assert [comment["deleted"] for comment in shown(client)] == [True, True, True, False]
    delete(client, d)
    assert Comment.objects.count() == 0
    assert count(client) == (0, 8)


def test_tombstones_go_only_as_far_as_nothing_is_left_below(client: Client) -> None:
    a = create(client)
    b, other = create(client, a), create(client, a)
    c = create(client, b)
    for comment in (a, b):
        delete(client, comment)
    delete(client, c)
    assert [(comment["id"], comment["deleted"]) for comment in shown(client)] == [(a["id"], True), (other["id"], False)]


def test_a_living_parent_stays_when_its_child_goes(client: Client) -> None:
    a = create(client)
    delete(client, create(client, a))
    assert shown(client) == [a]


# Who may do what.


def test_writing_needs_a_token(client: Client) -> None:
    made = create(client)
    anybody = Client()
    refused(send(anybody, "POST", "/v1/comments", GIVEN), 401)
    for method in ("PATCH", "DELETE"):
        refused(send(anybody, method, f"/v1/comments/{made['id']}", {"content": "c"}), 401)
    for path in (f"/v1/comments/{made['id']}", f"/v1/comments?article_id={ARTICLE}", "/v1/comment-counts?ids=1"):
        get(anybody, path)


def test_only_its_author_and_staff_delete_a_comment(client: Client) -> None:
    made = [create(client) for _ in range(2)]
    refused(send(client_of(8), "DELETE", f"/v1/comments/{made[0]['id']}"), 403)
    assert count(client) == (2, 2)
    delete(client, made[0])
    delete(client_of(8, staff=True), made[1])
    assert count(client) == (0, 4)


# The service as a whole.


@pytest.mark.parametrize(("method", "path"), [("GET", MISSING), ("DELETE", MISSING)])
def test_there_is_no_such_comment(client: Client, method: str, path: str) -> None:
    answer = send(client, method, path)
    assert refused(answer, 404) == []
    assert "123456789" in answer.json()["title"]


@pytest.mark.parametrize(
    "path", ["/v1/comments/0", f"/v1/comments/{2**63}", "/v1/articles/x/comment-count", "/v1/articles/1", "/"]
)
def test_no_such_path(client: Client, path: str) -> None:
    refused(client.get(path), 404)


@pytest.mark.parametrize(
    ("method", "path", "allowed"),
    [
        ("PUT", "/v1/comments", "GET, POST, HEAD, OPTIONS"),
        ("PUT", MISSING, "GET, PATCH, DELETE, HEAD, OPTIONS"),
        ("POST", "/v1/articles/1/comment-count", "GET, HEAD, OPTIONS"),
    ],
)
def test_other_methods_are_refused(client: Client, method: str, path: str, allowed: str) -> None:
    answer = send(client, method, path)
    refused(answer, 405)
    assert answer["Allow"] == allowed


def test_it_is_alive_and_ready(client: Client) -> None:
    assert get(client, "/livez") == {"status": "ok"}
    assert get(client, "/readyz") == {"status": "ok", "problems": {}}


def test_the_callers_correlation_id_is_in_the_event_and_the_answer(client: Client) -> None:
    answer = client.post("/v1/comments", GIVEN, content_type="application/json", headers={"X-Correlation-Id": "mine-1"})
    assert answer["X-Correlation-Id"] == "mine-1"
    assert [event.correlationid for event in outbox_events()] == ["mine-1"]


def test_a_body_may_name_only_the_caller_as_its_writer(client: Client) -> None:
    made = create(client_of(7), article_id=int(ARTICLE), writer_id=7)
    assert (made["article_id"], made["writer_id"]) == (ARTICLE, "7")
    for answer in (
        send(client, "POST", "/v1/comments", GIVEN | {"writer_id": "7"}),
        send(client_of(7), "PATCH", f"/v1/comments/{made['id']}", {"content": "c", "writer_id": "8"}),
    ):
        assert (answer.status_code, [error["field"] for error in answer.json()["errors"]]) == (403, ["writer_id"])
    assert len(outbox_events()) == 1
