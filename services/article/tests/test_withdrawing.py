"""An author's deletion keeps the comments of others, on every route. A function stands in for the comment service."""

from typing import Any
from unittest.mock import Mock

import pytest
from article import withdrawing
from article.models import Article
from service_suite import client_of
from servicekit.rest.problems import Unavailable

JSON = "application/json"
AUTHOR, STAFF, OTHER = 5, 6, 7
ALL_OF_AUTHOR = f"/v1/writers/{AUTHOR}/articles"
ROUTES = ["/v1/articles/{}", "/v1/articles/{}?reason=spam&keep=never", "/v1/articles/{}/text?keep=if_commented", ALL_OF_AUTHOR]
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


@pytest.fixture
def ids(database: Any, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The ids of two articles. Another member has commented on the second."""
    body = {"board_id": "1", "title": "Rota", "content": "April"}
    written = [int(client_of(AUTHOR).post("/v1/articles", body, JSON).json()["id"]) for _ in range(2)]

    def close_thread(url: str, *, writer_id: int) -> Any:
        assert writer_id == AUTHOR
        return {"is_closed": url.endswith(f"/v1/internal/articles/{written[0]}/closed")}

    monkeypatch.setattr(withdrawing._neighbours, "put", close_thread)
    return written


def stored() -> list[tuple[int, str, str]]:
    return list(Article.objects.order_by("id").values_list("id", "title", "content"))


@on_sqlite
@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("is_staff", [False, True])
def test_author_only_empties_an_article_on_which_others_have_commented(ids: list[int], route: str, is_staff: bool) -> None:
    for path in map(route.format, ids):
        assert client_of(OTHER).delete(path).status_code == 403
        assert client_of(AUTHOR, staff=is_staff).delete(path).status_code in (200, 204)
    assert stored() == [(ids[1], "[deleted]", "")]


@on_sqlite
@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("outcome", [Unavailable("comment is down"), [None, None]], ids=["down", "without the route"])
def test_author_only_empties_while_the_comments_are_unknown(
    ids: list[int], monkeypatch: pytest.MonkeyPatch, route: str, outcome: Any
) -> None:
    monkeypatch.setattr(withdrawing._neighbours, "put", Mock(side_effect=outcome))
    for path in map(route.format, ids):
        client_of(AUTHOR).delete(path)
    assert stored() == [(article_id, "[deleted]", "") for article_id in ids]


@on_sqlite
@pytest.mark.parametrize("route", [ROUTES[0], ALL_OF_AUTHOR])
def test_staff_delete_somebody_elses_article_with_its_comments(ids: list[int], route: str) -> None:
    for path in map(route.format, ids):
        client_of(STAFF, staff=True).delete(path)
    assert stored() == []


def test_slow_bulk_removal_moves_past_emptied_articles_and_ends(ids: list[int], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(withdrawing, "_BATCH_SECONDS", 0)
    batches = [client_of(AUTHOR).delete(ALL_OF_AUTHOR).json() for _ in range(3)]
    assert [(batch["removed"], batch["remaining"]) for batch in batches] == [(1, 1), (1, 0), (0, 0)]


@on_sqlite
def test_refused_deletion_closes_no_thread(ids: list[int], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(withdrawing._neighbours, "put", close_thread := Mock())
    path = f"/v1/articles/{ids[0]}"
    assert client_of(AUTHOR).delete(path, headers={"If-Match": '"old"'}).status_code == 412
    assert client_of(STAFF, staff=True).delete(f"{path}/text?keep=if_commented").status_code == 403
    close_thread.assert_not_called()


@on_sqlite
def test_bulk_removal_goes_on_after_an_article_that_was_deleted_meanwhile(
    ids: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    def delete_the_newest(url: str, **query: Any) -> Any:
        Article.objects.filter(id=ids[1]).delete()
        return {"is_closed": True}

    monkeypatch.setattr(withdrawing._neighbours, "put", delete_the_newest)
    assert client_of(AUTHOR).delete(ALL_OF_AUTHOR).json() == {"removed": 1, "remaining": 0}
