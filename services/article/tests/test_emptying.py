"""Emptying an article erases its title and content, but keeps the row so that its comments stay readable.

`DELETE /v1/articles/ID/text` empties an article. That also unpins it, but leaves it locked. `OutboxEvent` has the events that
wait to be sent to Kafka. The sample texts mean "title" and "body".
"""

from typing import Any

import pytest
from article import withdrawing
from article.models import Article
from service_suite import client_of
from servicekit.outbox.models import OutboxEvent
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


def comment(writer_id: int, *, deleted: bool = False) -> dict[str, Any]:
    return {"writer_id": str(writer_id), "deleted": deleted}


@pytest.mark.ci
@pytest.mark.parametrize(
    ("pages", "stays"),
    [
        ([[]], False),
        ([[comment(5)], [comment(7, deleted=True), comment(5)]], False),
        ([[comment(5)], [comment(5), comment(7)]], True),
        ([[comment(5)]] * (withdrawing.PAGES_SEARCHED_MAX + 1), True),
        (None, True),
    ],
    ids=["no comments", "own and deleted ones", "another's on the last page", "too many pages", "closed to the author"],
)
def test_keep_if_commented_deletes_an_article_only_if_nobody_else_has_commented(
    database: Any, monkeypatch: pytest.MonkeyPatch, pages: list[Any] | None, stays: bool
) -> None:
    def get(url: str, *, authorization: str, cursor: int = 0, **query: Any) -> Any:
        assert authorization.startswith("Bearer ") and str(query["article_id"]) == written["id"]
        return pages and {"items": pages[cursor], "next_cursor": cursor + 1 if cursor + 1 < len(pages) else None}

    monkeypatch.setattr(withdrawing._neighbours, "get", get)
    written = client_of(5).post("/v1/articles", {"board_id": "1", "title": "제목", "content": "본문"}, JSON).json()
    path = f"/v1/articles/{written['id']}/text?keep=if_commented"
    assert [client.delete(path).status_code for client in (client_of(7), client_of(6, staff=True), client_of(5))] == [
        403,
        403,
        204,
    ]
    assert list(Article.objects.values_list("title", "content")) == ([("[deleted]", "")] if stays else [])


def test_keep_if_commented_only_empties_while_the_comment_service_is_down(database: Any) -> None:
    author = client_of(5)
    path = "/v1/articles/" + author.post("/v1/articles", {"board_id": "1", "title": "제목", "content": "본문"}, JSON).json()["id"]
    assert author.delete(f"{path}/text?keep=never").json()["errors"][0]["field"] == "keep"
    assert author.delete(f"{path}/text?keep=if_commented").status_code == 204
    assert author.get(path).json()["content"] == ""
