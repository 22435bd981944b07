"""Editing a comment: only its author and staff may, and optimistic locking keeps two editors from overwriting each other.

An edit may name the `version` that it is based on, and gets a 409 if the comment has changed since.
"""

from typing import Any

import pytest
from django.test import Client
from service_suite import client_of

pytestmark = pytest.mark.usefixtures("database")
AUTHOR, OTHER = 7, 8
VALID_BODY = {"article_id": "182736451234816", "content": "처음"}


@pytest.fixture
def author() -> Client:
    return client_of(AUTHOR)


@pytest.fixture
def own_comment(author: Client) -> dict[str, Any]:
    found: dict[str, Any] = author.post("/v1/comments", VALID_BODY, content_type="application/json").json()
    return found


def edit(client: Client, comment: dict[str, Any], **change: Any) -> tuple[int, Any]:
    """Send an edit, and return the status and the body of the response."""
    response = client.patch(f"/v1/comments/{comment['id']}", change, content_type="application/json")
    return response.status_code, response.json()


def read(comment: dict[str, Any]) -> Any:
    return Client().get(f"/v1/comments/{comment['id']}").json()


def test_its_author_changes_a_comment_and_no_other_member(author: Client, own_comment: dict[str, Any]) -> None:
    assert edit(client_of(OTHER), own_comment, content="다른 말")[0] == 403
    for bad in ({}, {"content": " "}, {"content": "가" * 4097}):
        status, problem = edit(author, own_comment, **bad)
        assert (status, [error["field"] for error in problem["errors"]]) == (400, ["content"])
    assert read(own_comment) == own_comment
    status, changed = edit(author, own_comment, content="  고침")
    assert status == 200 and changed["modified_at"] >= own_comment["created_at"]
    assert (
        changed == own_comment | {"content": "  고침", "modified_at": changed["modified_at"], "version": 2} == read(own_comment)
    )
    thread = author.get(f"/v1/articles/{VALID_BODY['article_id']}/comment-count").json()
    assert (thread["comment_count"], thread["comment_version"]) == (1, 2)


def test_two_editors_do_not_overwrite_each_other(author: Client, own_comment: dict[str, Any]) -> None:
    first = edit(author, own_comment, content="first", version=1)
    assert (first[0], first[1]["version"]) == (200, 2)
    # The client retries the same request, because the response was lost.
    assert edit(author, own_comment, content="first", version=1) == first
    status, problem = edit(author, own_comment, content="second", version=1)
    assert status == 409 and problem["current"] == first[1] == read(own_comment)
    assert edit(author, own_comment, content="second", version=2)[1]["content"] == "second"


def test_editing_a_deleted_comment_gets_a_404(author: Client, own_comment: dict[str, Any]) -> None:
    author.post("/v1/comments", VALID_BODY | {"parent_id": own_comment["id"]}, content_type="application/json")
    author.delete(f"/v1/comments/{own_comment['id']}")
    assert edit(author, own_comment, content="c")[0] == 404
