"""What this service does for read-view's copy of the likers: the internal route with their pages, and the note of each like."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from article import services
from article.api import likers
from board_rules import like_versions
from board_rules.reading.lag import BEHIND_MS
from django.test import Client
from peers.valkey import valkey
from reading_suite import closing_new_clients
from redis import Redis
from service_suite import client_of
from servicekit.outbox.changes import changes
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest import service_key
from servicekit.runtime.circuit_breaker import CircuitBreaker

pytestmark = pytest.mark.usefixtures("database")


@pytest.fixture
def article_id() -> int:
    body = {"board_id": "1", "title": "t", "content": "c"}
    return int(client_of(1).post("/v1/articles", body, content_type="application/json").json()["id"])


@pytest.fixture
def notes(tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Redis]:
    monkeypatch.setattr(like_versions.changes, "_breaker", CircuitBreaker(1))
    with valkey(tmp_path) as server, server.client() as client, closing_new_clients():
        settings.VALKEY_URL = server.url
        yield client


def page(article_id: int, **query: str) -> Any:
    return Client().get(f"/v1/internal/articles/{article_id}/likers", query, headers=service_key.headers())


def test_likers_come_in_pages_with_the_version_that_each_shows(article_id: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(likers, "PAGE_SIZE", 2)
    assert page(article_id).json() == {"items": [], "next_cursor": None, "like_version": 0}
    for user_id in (10, 9, 30, 20, 40):
        services.like_set(article_id=article_id, user_id=user_id, liked=True)
    assert page(article_id).json() == {"items": ["9", "10"], "next_cursor": "10", "like_version": 5}
    services.like_set(article_id=article_id, user_id=20, liked=False)
    assert page(article_id, cursor="10").json() == {"items": ["30", "40"], "next_cursor": None, "like_version": 6}
    assert (page(article_id + 1).status_code, page(article_id, cursor="x").status_code) == (404, 400)


def test_only_a_service_may_list_the_likers(article_id: int) -> None:
    clients = (Client(), client_of(1), client_of(2, staff=True), Client(headers={service_key.HEADER: "wrong"}))
    assert {client.get(f"/v1/internal/articles/{article_id}/likers").status_code for client in clients} <= {401, 403}


@pytest.mark.ci
def test_like_is_noted_after_its_commit_and_before_the_caches_are_told(
    article_id: int, notes: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    key, noted_versions = like_versions.key_of(article_id), []
    monkeypatch.setattr(changes, "note", lambda _, **__: noted_versions.append(notes.get(key)))
    with unit_of_work():
        services.like_store(services.article_for_update(article_id), 7, liked=True)
        assert not notes.exists(key)
    services.like_set(article_id=article_id, user_id=7, liked=False)
    assert noted_versions == ["1", "2"]
    assert BEHIND_MS < notes.pttl(key) <= 1000 * like_versions.NOTED_SECONDS
