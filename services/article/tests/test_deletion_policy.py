"""The site's setting `keeps_comments`, which applies the pages' rule to every route by which authors delete articles."""

from typing import Any

import pytest
from article import withdrawing
from article.models import Article
from django.test import Client
from service_suite import client_of

JSON = "application/json"
POLICY = "/v1/deletion-policy"
AUTHOR, STAFF, OTHER = 5, 6, 7
ALL_OF_AUTHOR = f"/v1/writers/{AUTHOR}/articles"
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


@pytest.fixture
def ids(database: Any, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The ids of two articles. Another member has commented on the second."""
    body = {"board_id": "1", "title": "Rota", "content": "April"}
    written = [int(client_of(AUTHOR).post("/v1/articles", body, JSON).json()["id"]) for _ in range(2)]

    def get_comments(url: str, *, article_id: int, **query: Any) -> Any:
        writer_id = OTHER if article_id == written[1] else AUTHOR
        return {"items": [{"writer_id": str(writer_id), "deleted": False}], "next_cursor": None}

    monkeypatch.setattr(withdrawing._neighbours, "get", get_comments)
    return written


def choose(keeps_comments: bool) -> None:
    body = {"keeps_comments": keeps_comments}
    assert client_of(STAFF, staff=True).put(POLICY, body, JSON).json() == body


@on_sqlite
def test_everybody_reads_the_setting_and_only_staff_change_it(database: Any) -> None:
    assert [client.put(POLICY, {"keeps_comments": True}, JSON).status_code for client in (Client(), client_of(OTHER))] == [
        401,
        403,
    ]
    assert Client().get(POLICY).json() == {"keeps_comments": False}
    reading = Client().get("/v1/reading").json()
    choose(True)
    assert Client().get("/v1/reading").json() == reading
    client_of(STAFF, staff=True).put("/v1/reading", {"site": "everybody"}, JSON)
    assert Client().get(POLICY).json() == {"keeps_comments": True}


@on_sqlite
@pytest.mark.parametrize("is_bulk", [False, True])
@pytest.mark.parametrize(
    ("keeps_comments", "caller_id", "stays"), [(False, AUTHOR, False), (True, AUTHOR, True), (True, STAFF, False)]
)
def test_setting_keeps_a_commented_article_from_its_authors_deletion(
    ids: list[int], is_bulk: bool, keeps_comments: bool, caller_id: int, stays: bool
) -> None:
    choose(keeps_comments)
    for path in [ALL_OF_AUTHOR] if is_bulk else [f"/v1/articles/{article_id}" for article_id in ids]:
        assert client_of(OTHER).delete(path).status_code == 403
        assert client_of(caller_id, staff=caller_id == STAFF).delete(path).status_code == (200 if is_bulk else 204)
    assert list(Article.objects.values_list("id", "title", "content")) == ([(ids[1], "[deleted]", "")] if stays else [])


def test_slow_bulk_removal_moves_past_emptied_articles_and_ends(ids: list[int], monkeypatch: pytest.MonkeyPatch) -> None:
    choose(True)
    monkeypatch.setattr(withdrawing, "_BATCH_SECONDS", 0)
    batches = [client_of(AUTHOR).delete(ALL_OF_AUTHOR).json() for _ in range(3)]
    assert [(batch["removed"], batch["remaining"]) for batch in batches] == [(1, 1), (1, 0), (0, 0)]


@on_sqlite
def test_if_match_also_holds_under_the_setting(ids: list[int]) -> None:
    choose(True)
    for article_id in ids:
        assert client_of(AUTHOR).delete(f"/v1/articles/{article_id}", headers={"If-Match": '"old"'}).status_code == 412


@on_sqlite
def test_bulk_removal_goes_on_after_an_article_that_was_deleted_meanwhile(
    ids: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    def delete_the_newest(url: str, **query: Any) -> Any:
        Article.objects.filter(id=ids[1]).delete()
        return {"items": [], "next_cursor": None}

    choose(True)
    monkeypatch.setattr(withdrawing._neighbours, "get", delete_the_newest)
    assert client_of(AUTHOR).delete(ALL_OF_AUTHOR).json() == {"removed": 1, "remaining": 0}
