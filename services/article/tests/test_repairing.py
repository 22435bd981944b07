"""A repair corrects imported articles, and spares those that somebody has changed since the import listed them."""

from unittest.mock import Mock

import pytest
from article.models import Article
from article.services import article_delete, article_update, like_set
from article.upkeep import repairing
from article.upkeep.importing import articles_import
from django.core.management import call_command
from rest_framework.exceptions import ValidationError
from servicekit.ids import IMPORT_MARK
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.identity import Caller
from servicekit.rest.problems import Unavailable
from servicekit.upkeep.importing import StoredText, read_listing

ID = (1 << 60) | IMPORT_MARK
WRITER = Caller(7, "kim")
CORRECTION = {"id": str(ID), "title": "Hike", "content": "Bring tents", "writer_id": "8"}


@pytest.fixture(autouse=True)
def articles(database):
    fields = {"board_id": "1", "title": "…", "content": "Bring", "writer_id": "7", "created_at": "2019-01-02T03:04:05Z"}
    articles_import([fields | {"id": str(ID)}, fields | {"id": "5"}])


def test_listing_has_only_imported_articles(tmp_path):
    like_set(article_id=ID, user_id=9, liked=True)
    call_command("repair_articles", list=tmp_path / "listing")
    assert list(read_listing(tmp_path / "listing")) == [StoredText(ID, 7, "Bring", board_id=1, is_liked=True)]


def test_correction_keeps_likes_and_is_no_edit():
    like_set(article_id=ID, user_id=9, liked=True)
    event_count = OutboxEvent.objects.count()
    assert [repairing.articles_repair([CORRECTION]) for _ in range(2)] == [1, 0]
    article = Article.objects.get(id=ID)
    assert (article.title, article.content, article.writer_id, article.like_count) == ("Hike", "Bring tents", 8, 1)
    assert (article.modified_at, article.version, OutboxEvent.objects.count()) == (article.created_at, 2, event_count + 1)


def test_correction_spares_an_edited_a_deleted_and_a_members_article():
    article_update(article_id=ID, by=WRITER, content="Mine")
    assert repairing.articles_repair([CORRECTION]) == 0
    assert Article.objects.get(id=ID).content == "Mine"
    article_delete(article_id=ID, by=WRITER)
    assert repairing.articles_repair([CORRECTION]) == 0
    with pytest.raises(ValidationError, match="not imported"):
        repairing.articles_repair([CORRECTION | {"id": "5"}])


def test_refused_records_change_nothing():
    with pytest.raises(ValidationError, match="not imported"):
        repairing.articles_repair([CORRECTION, CORRECTION | {"id": "5"}])
    assert Article.objects.get(id=ID).version == 1


@pytest.mark.parametrize("change", [None, "comment", "like", "edit", "pin"])
def test_removal_spares_an_article_that_was_touched_meanwhile(change, monkeypatch):
    monkeypatch.setattr(repairing._neighbours, "put", close_thread := Mock(return_value={"is_closed": change != "comment"}))
    like_set(article_id=ID, user_id=9, liked=change == "like")
    Article.objects.update(pinned=change == "pin")
    if change == "edit":
        article_update(article_id=ID, by=WRITER, content="Mine")
    repairing.articles_repair([{"id": str(ID), "remove": True}])
    assert Article.objects.filter(id=ID).exists() == (change is not None)
    assert close_thread.called == (change in (None, "comment"))  # A post that stays anyway must still take comments.


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_repeated_removal_publishes_nothing(monkeypatch):
    monkeypatch.setattr(repairing._neighbours, "put", lambda url: {"is_closed": True})
    event_count = OutboxEvent.objects.count()
    repairing.articles_repair([{"id": str(ID), "remove": True}] * 2)
    assert OutboxEvent.objects.count() == event_count + 1


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_removal_closes_the_thread_before_the_article_goes(monkeypatch):
    requests = []

    def respond(method, url, *, query, headers):
        requests.append((method, url.partition("/v1/")[2], query, Article.objects.filter(id=ID).exists()))
        return Mock(status=200, json=lambda: {"is_closed": True, "comment_count": 0})

    monkeypatch.setattr(repairing._neighbours, "request", respond)
    monkeypatch.setattr("servicekit.rest.service_key.headers", dict)
    repairing.articles_repair([{"id": str(ID), "remove": True}])
    # No writer is named, because the comments of the post's own author count too.
    assert requests == [("PUT", f"internal/articles/{ID}/closed", {}, True)]
    assert not Article.objects.filter(id=ID).exists()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_removal_spares_an_article_that_is_liked_while_its_thread_is_closed(monkeypatch):
    def close_thread(url):
        like_set(article_id=ID, user_id=9, liked=True)
        return {"is_closed": True}

    monkeypatch.setattr(repairing._neighbours, "put", close_thread)
    repairing.articles_repair([{"id": str(ID), "remove": True}])
    assert Article.objects.filter(id=ID).exists()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("outcome", [Unavailable("comment is down"), [None]], ids=["down", "without the route"])
def test_removal_stops_the_import_if_the_thread_cannot_be_closed(outcome, monkeypatch):
    monkeypatch.setattr(repairing._neighbours, "put", Mock(side_effect=outcome))
    with pytest.raises(Unavailable):
        repairing.articles_repair([{"id": str(ID), "remove": True}])
    assert Article.objects.filter(id=ID).exists()
