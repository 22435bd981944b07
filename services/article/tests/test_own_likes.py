"""The popular service learns whether authors like their own articles, even if the log has lost the single likes."""

from importlib import import_module
from types import SimpleNamespace

import pytest
from article import services
from article.upkeep import poll_backfill
from article.upkeep.republishing import Articles
from django.apps import apps
from django.db import connection, transaction
from django.test import Client
from servicekit.rest import service_key
from servicekit.rest.identity import Caller
from servicekit.testing import published
from servicekit.upkeep.republishing.tables import Logged

pytestmark = pytest.mark.ci
AUTHOR = Caller(7, "author")


@pytest.fixture
def ids(database) -> list[int]:
    """An article that its author likes, and one that somebody else does."""
    made = [services.article_create(board_id=1, title="t", content="", by=AUTHOR).id for _ in range(2)]
    for article_id, user_id in zip(made, (AUTHOR.id, 8), strict=True):
        services.like_set(article_id=article_id, user_id=user_id, liked=True)
    return made


def test_republish_states_the_authors_like(ids: list[int]) -> None:
    with transaction.atomic():
        restated = [event.data for event in Articles().restate({key: Logged(Articles(), {}) for key in ids})]
    assert [data["liked_by_writer"] for data in restated if "liked_by_writer" in data] == [True, False]


def test_upgrade_publishes_the_authors_like_once(ids: list[int]) -> None:
    earlier_count = len(published())
    import_module("article.migrations.0015_backfill_own_likes").list_articles(apps, SimpleNamespace(connection=connection))
    assert poll_backfill.publish_batch()
    assert not poll_backfill.publish_batch()
    (event,) = published()[earlier_count:]
    assert (int(event.subject), event.data["writer_id"], event.data["liked_by_writer"]) == (ids[0], "7", True)


def test_states_show_the_authors_like_only_to_services(ids: list[int]) -> None:
    def own_likes(headers: dict[str, str]) -> list[bool | None]:
        items = Client().get("/v1/articles/states", {"ids": ",".join(map(str, ids))}, headers=headers).json()["items"]
        return [item.get("liked_by_writer") for item in sorted(items, key=lambda item: int(item["id"]))]

    assert own_likes(service_key.headers()) == [True, False]
    assert own_likes({}) == [None, None]
