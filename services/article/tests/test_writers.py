"""The routes that list all articles and likes of one person, and remove them in batches. They are for that person and staff."""

from typing import Any

import pytest
from article import moderation, services, writers
from article.models import Article
from django.test import Client
from service_suite import client_of
from servicekit.rest.identity import Caller
from servicekit.testing import published

pytestmark = pytest.mark.usefixtures("database")
WRITER, OTHER, STAFF = Caller(7, "writer"), Caller(8, "other"), Caller(9, "staff", is_staff=True)


@pytest.fixture
def posts(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the ids of three articles that WRITER wrote and likes, newest first. The newest is hidden. OTHER has one too."""
    monkeypatch.setattr(writers, "BATCH", 2)  # One request removes at most two.
    made = [services.article_create(board_id=1, title="t", content="c", by=by).id for by in (OTHER, WRITER, WRITER, WRITER)]
    for article_id in made:
        services.like_set(article_id=article_id, user_id=OTHER.id if article_id == made[0] else WRITER.id, liked=True)
    moderation.article_hide(article_id=made[-1], by=STAFF, hidden=True, reason="spam")
    return [str(article_id) for article_id in made[:0:-1]]


def removals() -> list[tuple[Any, ...]]:
    """Return the moderation log's entries about users, newest first, as (action, user id, staff id, reason)."""
    rows = Client().get("/v1/decisions").json()["items"]
    return [(row["action"], row["subject_id"], row["staff_id"], row["reason"]) for row in rows if row["kind"] == "user"]


@pytest.mark.parametrize(("what", "key"), [("articles", "id"), ("likes", "article_id")])
def test_only_the_person_and_staff_can_list_all_articles_and_likes(posts: list[str], what: str, key: str) -> None:
    path = f"/v1/writers/7/{what}"
    for client in (client_of(WRITER.id), client_of(STAFF.id, staff=True)):
        first = client.get(f"{path}?page_size=2").json()
        second = client.get(f"{path}?page_size=2&cursor={first['next_cursor']}").json()
        assert ([item[key] for item in first["items"] + second["items"]], second["next_cursor"]) == (posts, None)
    for client, status in ((Client(), 401), (client_of(OTHER.id), 403)):
        assert client.get(path).status_code == client.delete(path).status_code == status


@pytest.mark.parametrize("by", [WRITER, STAFF], ids=["own", "staff"])
@pytest.mark.full
def test_removal_works_in_batches_and_is_logged_once_if_staff_do_it(posts: list[str], by: Caller) -> None:
    client = client_of(by.id, staff=by.is_staff)
    for what, event_type in (("likes", "article.unliked"), ("articles", "article.deleted")):
        responses = [client.delete(f"/v1/writers/7/{what}?reason=spam").json() for _ in range(3)]
        assert [(response["removed"], response["remaining"]) for response in responses] == [(2, 1), (1, 0), (0, 0)]
        assert [event.subject for event in published(event_type)] == posts
    assert list(Article.objects.values_list("writer_id", "like_count")) == [(OTHER.id, 1)]
    assert removals() == [(action, "7", "9", "spam") for action in ("remove_articles", "remove_likes") if by.is_staff]


def test_list_is_filtered_by_a_literal_part_of_the_content() -> None:
    wanted = services.article_create(board_id=1, title="t", content="Now 50% off", by=WRITER)
    services.article_create(board_id=1, title="t", content="Now 50 left", by=WRITER)
    services.article_create(board_id=1, title="t", content="Now 50% off", by=OTHER)
    items = client_of(WRITER.id).get("/v1/writers/7/articles", {"containing": "50%"}).json()["items"]
    assert [item["id"] for item in items] == [str(wanted.id)]
