"""After staff hide an article, only they and its author can read it, and its events do not have its content.

The route `states` gives other services the current state of articles, and `access` tells them who may read one.
"""

from typing import Any

import pytest
from django.test import Client
from service_suite import client_of
from servicekit.envelope import Envelope
from servicekit.testing import published

pytestmark = pytest.mark.usefixtures("database")
AUTHOR, READER, STAFF = 7, 8, 9
REASON = {"reason": "광고"}  # "advertising"


@pytest.fixture
def staff() -> Client:
    return client_of(STAFF, staff=True)


@pytest.fixture
def article_id() -> str:
    body = {"board_id": "1", "title": "t", "content": "secret"}
    made: str = client_of(AUTHOR).post("/v1/articles", body, content_type="application/json").json()["id"]
    return made


def hide(client: Client, article_id: str, body: Any = REASON) -> Any:
    return client.put(f"/v1/articles/{article_id}/hidden", body, content_type="application/json")


def article_events() -> list[Envelope]:
    """Return the outbox's events about the article's text, without those of likes and decisions."""
    return [event for event in published() if event.aggregate == "article"]


def test_only_the_author_and_staff_can_read_a_hidden_article(staff: Client, article_id: str) -> None:
    response = hide(staff, article_id)
    assert (response.status_code, response.json()["version"], response.json()["hidden_reason"]) == (200, 2, "광고")
    path = f"/v1/articles/{article_id}"
    for reader in (Client(), client_of(READER)):
        for url in (path, f"{path}/likes"):
            refusal = reader.get(url)
            assert refusal.status_code == 403
            assert "secret" not in refusal.content.decode()
    for reader in (staff, client_of(AUTHOR)):
        assert reader.get(path).json()["content"] == "secret"


def test_hidden_article_is_in_no_list(staff: Client, article_id: str) -> None:
    hide(staff, article_id)
    for path in ("/v1/articles", "/v1/articles?board_id=1", "/v1/articles/states", f"/v1/articles/states?ids={article_id}"):
        assert staff.get(path).json()["items"] == []


def test_hidden_article_cannot_be_liked_or_unliked(staff: Client, article_id: str) -> None:
    hide(staff, article_id)
    for method in (client_of(READER).put, client_of(AUTHOR).put, client_of(READER).delete):
        assert method(f"/v1/articles/{article_id}/likes/me").status_code == 403


def test_events_have_no_content_while_the_article_is_hidden(staff: Client, article_id: str) -> None:
    for _ in range(2):
        hide(staff, article_id)
    changed = client_of(AUTHOR).patch(f"/v1/articles/{article_id}", {"content": "changed"}, content_type="application/json")
    assert changed.status_code == 200
    for _ in range(2):
        assert staff.delete(f"/v1/articles/{article_id}/hidden").json()["hidden_reason"] == ""
    assert [(event.type, event.aggregateversion) for event in article_events()] == [
        ("article.created", 1),
        ("article.hidden", 2),
        ("article.hidden", 3),
        ("article.updated", 4),
    ]
    # The edit of the hidden article is published as a second `article.hidden`, and only the restoration has the new content.
    assert [event.data.get("content") for event in article_events()] == ["secret", None, None, "changed"]
    assert Client().get(f"/v1/articles/{article_id}").json()["content"] == "changed"


def test_only_staff_can_hide_and_restore_an_article(staff: Client, article_id: str) -> None:
    assert hide(Client(), article_id).status_code == 401
    assert hide(client_of(AUTHOR), article_id).status_code == 403
    hide(staff, article_id)
    assert client_of(AUTHOR).delete(f"/v1/articles/{article_id}/hidden").status_code == 403
    assert len(article_events()) == 2


@pytest.mark.parametrize("body", [{}, {"reason": ""}, {"reason": " "}, {"reason": "a" * 201}])
def test_hiding_requires_a_valid_reason(staff: Client, article_id: str, body: Any) -> None:
    response = hide(staff, article_id, body)
    assert (response.status_code, response.json()["errors"][0]["field"]) == (400, "reason")
    assert hide(staff, "5").status_code == 404


def test_access_route_reports_who_may_read_a_hidden_article(staff: Client, article_id: str) -> None:
    path = f"/v1/articles/access?ids={article_id},123"
    assert Client().get(path).json()["items"] == [{"id": article_id, "hidden": False, "locked": False, "readable": True}]
    hide(staff, article_id)
    found = [reader.get(path).json()["items"] for reader in (Client(), client_of(READER), client_of(AUTHOR), staff)]
    assert found == [
        [{"id": article_id, "hidden": True, "locked": False, "readable": readable}] for readable in (False, False, True, True)
    ]
