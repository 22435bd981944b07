"""Tests the parameters `order` and `below` of the list of comments."""

from datetime import UTC, datetime
from typing import Any

import pytest
from comment.models import DEPTH_MAX, Comment
from django.test import Client
from service_suite import client_of

pytestmark = pytest.mark.usefixtures("database")
ARTICLE = "7"


def write(parent_id: str | None = None, article_id: str = ARTICLE) -> str:
    body = {"article_id": article_id, "parent_id": parent_id, "content": "text"}
    return client_of(9).post("/v1/comments", body, "application/json").json()["id"]


def read(**query: Any) -> Any:
    return Client().get("/v1/comments", {"article_id": ARTICLE, "page_size": 1, **query}).json()


def all_ids(cursor: str | None = "", **query: Any) -> list[str]:
    ids = []
    while cursor is not None:
        page = read(cursor=cursor, **query)
        ids += [comment["id"] for comment in page["items"]]
        cursor = page["next_cursor"]
    return ids


def test_newest_first_goes_by_time_and_then_by_id() -> None:
    first = write()
    second = write()
    reply = write(first)
    imported = [write(), write()]
    Comment.objects.filter(id__in=imported).update(created_at=datetime(1969, 7, 20, tzinfo=UTC))
    assert all_ids(order="newest") == [reply, second, first, *reversed(imported)]


def test_a_cursor_keeps_its_order_and_outlives_its_comment() -> None:
    first, second, third = write(), write(), write()
    cursor = read(order="newest")["next_cursor"]
    assert client_of(9).delete(f"/v1/comments/{third}").status_code == 204
    write()
    assert all_ids(cursor) == [second, first]


def test_below_lists_all_descendants_and_nothing_else() -> None:
    write()
    chain = [write()]
    write(write())
    while len(chain) < DEPTH_MAX:
        chain.append(write(chain[-1]))
    replies = [*chain[1:], write(chain[0])]
    assert all_ids(below=chain[0]) == replies
    assert all_ids(below=chain[0], order="newest") == replies[::-1]
    assert all_ids(below=chain[-1]) == []
    assert read(below=write(article_id="8"))["status"] == 404
