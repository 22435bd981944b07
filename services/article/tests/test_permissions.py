"""Permissions of the REST API: reading is open, writing needs a token, and members cannot change each other's articles."""

from typing import Any

import pytest
from article.models import Article
from django.test import Client
from service_suite import client_of

pytestmark = pytest.mark.usefixtures("database")
AUTHOR, OTHER = 7, 8
CHANGE = {"title": "changed", "version": 99}  # The version is wrong, so a missing permission check would give a 409.


@pytest.fixture
def path() -> str:
    """Create an article by AUTHOR, and return its path."""
    body = {"board_id": "1", "title": "t", "content": "c"}
    made = client_of(AUTHOR).post("/v1/articles", body, content_type="application/json").json()
    return f"/v1/articles/{made['id']}"


def status(client: Client, method: str, path: str, body: Any = None) -> int:
    call = getattr(client, method)
    found: int = (call(path) if body is None else call(path, body, content_type="application/json")).status_code
    return found


def test_guests_can_read_without_a_token(path: str) -> None:
    for url in (path, f"{path}/likes", "/v1/articles", "/v1/articles/states", "/v1/boards"):
        assert status(Client(), "get", url) == 200


def test_writing_needs_a_token(path: str) -> None:
    asked = [
        ("post", "/v1/articles", {}),
        ("post", "/v1/boards", {}),
        ("patch", path, CHANGE),
        ("delete", path, None),
        ("get", f"{path}/likes/me", None),
        ("put", f"{path}/likes/me", None),
        ("delete", f"{path}/likes/me", None),
    ]
    for method, url, body in asked:
        assert status(Client(), method, url, body) == 401, (method, url)
    assert Article.objects.get().version == 1


def test_only_the_author_and_staff_change_an_article(path: str) -> None:
    assert status(client_of(OTHER), "patch", path, CHANGE) == 403
    assert status(client_of(OTHER, staff=True), "patch", path, {"title": "corrected"}) == 200
    assert status(client_of(AUTHOR), "patch", path, {"title": "changed"}) == 200


def test_author_can_delete_an_article_and_another_member_cannot(path: str) -> None:
    assert status(client_of(OTHER), "delete", path) == 403
    assert status(client_of(AUTHOR), "delete", path) == 204


def test_staff_can_delete_any_article(path: str) -> None:
    assert status(client_of(OTHER, staff=True), "delete", path) == 204
