"""Emptying an article erases its title and content, but keeps the row so that its comments stay readable.

`DELETE /v1/articles/ID/text` empties an article. That also unpins it, but leaves it locked. `OutboxEvent` has the events that
wait to be sent to Kafka. The sample texts mean "title" and "body".
"""

from datetime import timedelta
from importlib import import_module
from typing import Any
from unittest.mock import Mock

import pytest
from article import withdrawing
from article.models import Article, PollBackfill
from article.services import emptied_filter
from article.upkeep import poll_backfill
from article.upkeep.importing import articles_import
from article.upkeep.republishing import Articles
from django.db import IntegrityError, connection, transaction
from rest_framework.exceptions import ValidationError
from service_suite import client_of
from servicekit.ids import IMPORT_MARK
from servicekit.outbox import now
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.problems import Unavailable
from servicekit.testing import published

JSON = "application/json"


def test_only_the_author_can_empty_an_article_and_a_repeat_changes_nothing(database: Any) -> None:
    author, staff = client_of(5), client_of(6, staff=True)
    written = author.post("/v1/articles", {"board_id": "1", "title": "제목", "content": "본문"}, JSON).json()
    path = f"/v1/articles/{written['id']}"
    for decision in ("locked", "pinned"):
        assert staff.put(f"{path}/{decision}", {}, JSON).status_code == 200
    OutboxEvent.objects.all().delete()
    # Another member and staff are refused. The author's second request succeeds, but adds no version and no event.
    assert [client.delete(f"{path}/text").status_code for client in (client_of(7), staff, author, author)] == [403, 403, 204, 204]
    assert Article.objects.values_list("title", "content", "version", "locked", "pinned").get() == (
        "[deleted]",
        "",
        2,
        True,
        False,
    )
    updated, moderated = (event.data for event in published())
    assert (updated["title"], updated["content"], updated["version"], moderated["pinned"]) == ("[deleted]", "", 2, False)
    assert author.delete("/v1/articles/1/text").status_code == 404


def test_emptying_an_article_again_keeps_a_pin_that_staff_have_set_since(database: Any) -> None:
    author, staff = client_of(5), client_of(6, staff=True)
    written = author.post("/v1/articles", {"board_id": "1", "title": "제목", "content": "본문"}, JSON).json()
    path = f"/v1/articles/{written['id']}"
    assert author.delete(f"{path}/text").status_code == 204
    assert staff.put(f"{path}/pinned", {}, JSON).status_code == 200
    assert author.delete(f"{path}/text").status_code == 204
    assert staff.get(path).json()["pinned"] is True


def test_keep_if_commented_only_empties_while_the_comment_service_is_down(database: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(withdrawing._neighbours, "put", Mock(side_effect=Unavailable("comment is down")))
    author = client_of(5)
    path = "/v1/articles/" + author.post("/v1/articles", {"board_id": "1", "title": "제목", "content": "본문"}, JSON).json()["id"]
    assert author.delete(f"{path}/text?keep=never").json()["errors"][0]["field"] == "keep"
    assert author.delete(f"{path}/text?keep=if_commented").status_code == 204
    assert author.get(path).json()["content"] == ""


def write(title: str = "제목", content: str = "본문") -> str:
    """Post as member 5, and return the article's path."""
    return (
        "/v1/articles/"
        + client_of(5).post("/v1/articles", {"board_id": "1", "title": title, "content": content}, JSON).json()["id"]
    )


def flags(path: str) -> tuple[bool, bool]:
    """Return `is_emptied` of the response, and of the newest event."""
    return client_of(5).get(path).json()["is_emptied"], published()[-1].data.get("is_emptied", False)


@pytest.mark.ci
def test_the_flag_outlasts_hiding_and_ends_with_the_authors_edit(database: Any) -> None:
    author, staff, path = client_of(5), client_of(6, staff=True), write()
    assert flags(path) == (False, False)
    author.delete(f"{path}/text")
    assert flags(path) == (True, True)
    assert staff.put(f"{path}/hidden", {"reason": "spam"}, JSON).status_code == 200
    assert staff.delete(f"{path}/hidden").status_code == 200
    assert [event.data for event in published() if event.type == "article.updated"][-1]["version"] == 4
    assert [event.data["is_emptied"] for event in published() if event.type == "article.updated"] == [True, True]
    assert author.patch(path, {"content": "again", "version": 4}, JSON).status_code == 200
    assert flags(path) == (False, False)


@pytest.mark.ci
def test_a_member_who_types_the_title_has_emptied_nothing(database: Any) -> None:
    edited, emptied = write("[deleted]", ""), write("[deleted]", "")
    assert flags(emptied) == (False, False)
    assert client_of(6, staff=True).patch(edited, {"title": "A question"}, JSON).status_code == 200
    client_of(5).delete(f"{emptied}/text")
    assert flags(emptied) == (True, True)


@pytest.mark.ci
def test_an_earlier_release_cannot_give_a_text_to_a_marked_article(database: Any) -> None:
    client_of(5).delete(f"{write()}/text")
    with pytest.raises(IntegrityError, match="emptied_has_no_text"), transaction.atomic():
        Article.objects.update(content="again")


@pytest.mark.ci
def test_an_import_keeps_the_flag_and_refuses_it_beside_a_text(database: Any) -> None:
    record = {"id": 9, "board_id": 1, "writer_id": 5, "created_at": "2026-01-02T03:04:05Z", "title": "[deleted]", "content": ""}
    with pytest.raises(ValidationError, match="an emptied article needs the title"):
        articles_import([record | {"is_emptied": True, "content": "text"}])
    articles_import([record | {"is_emptied": True}])
    assert flags("/v1/articles/9") == (True, True)
    articles_import([record | {"id": 10}])
    assert flags("/v1/articles/10") == (False, False)


def test_a_republish_notices_an_event_without_the_flag() -> None:
    data = {"article_id": "9", "board_id": "1", "created_at": "2026-01-02T03:04:05Z", "title": "[deleted]", "content": ""}
    assert (
        Articles().fact("article.updated", data).digest != Articles().fact("article.updated", data | {"is_emptied": True}).digest
    )


@pytest.mark.ci
def test_upgrade_marks_emptied_articles_and_publishes_each_once_in_a_new_version(database: Any) -> None:
    time = now()
    emptied = {"title": "[deleted]", "content": "", "modified_at": time + timedelta(seconds=1), "version": 2}
    rows = {
        1: emptied,
        2: emptied | {"hidden_reason": "spam"},
        IMPORT_MARK: emptied | {"modified_at": time},
        3: emptied | {"modified_at": time},  # Its author has typed the title.
        4: emptied | {"content": "again"},
        5: emptied | {"edited_by_staff": True},
        6: emptied | {"poll": {"question": "Go?", "options": ["yes", "no"]}},
        7: emptied | {"title": "제목"},
    }
    Article.objects.bulk_create(Article(id=key, board_id=1, writer_id=5, created_at=time, **row) for key, row in rows.items())
    PollBackfill.objects.create(article_id=1)  # An earlier migration has listed it too.
    with connection.cursor() as cursor:
        for statement in import_module("article.migrations.0017_mark_emptied").Migration.operations[0].sql:
            cursor.execute(statement)
    assert [poll_backfill.publish_batch() for _ in range(2)] == [True, False]
    assert set(Article.objects.filter(is_emptied=True).values_list("id", flat=True)) == {1, 2, IMPORT_MARK}
    assert sorted(
        (int(event.subject), event.type, event.data["version"], event.data.get("is_emptied")) for event in published()
    ) == [
        (1, "article.updated", 3, True),
        (2, "article.hidden", 3, None),
        (IMPORT_MARK, "article.updated", 3, True),
    ]


def test_a_flagged_article_that_still_has_something_to_erase_is_emptied(database: Any) -> None:
    """The upgrade looks only at the title and the content. The poll stands in here for an optional text."""
    author = client_of(5)
    article_id = author.post("/v1/articles", {"board_id": "1", "title": "[deleted]", "content": "x"}, JSON).json()["id"]
    Article.objects.update(content="", is_emptied=True, poll={"question": "본문", "options": ["a", "b"]})
    assert not Article.objects.filter(emptied_filter()).exists()
    assert author.delete(f"/v1/articles/{article_id}/text").status_code == 204
    assert Article.objects.get(emptied_filter()).poll is None
