"""The comments of a deleted or hidden article can be neither read nor written. Also tests the routes that locate comments.

`others.hold()` freezes read-view's copy, and `others.down` names the services that fail. AUTHOR wrote the article, and WRITER the
comments.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from board_services import BoardServices
from comment import articles
from comment.api import comments, writers
from comment.models import Comment
from django.test import Client
from private_reading import Reading, reading
from service_suite import client_of
from servicekit.rest.problems import Unavailable

__all__ = ["reading"]

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
AUTHOR, WRITER, STAFF = 7, 8, 9
JSON = "application/json"


@pytest.fixture
def others(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[BoardServices]:
    """A fake of the article service and read-view."""
    found = BoardServices()
    for name, value in found.settings.items():
        setattr(settings, name, value)
    fresh = articles.Articles()  # An empty cache of the articles' states.
    for module in (comments, writers):
        monkeypatch.setattr(module, "articles", fresh)
    yield found
    found.stop()


def write(article_id: str, by: int = WRITER, **more: str) -> Any:
    return client_of(by).post("/v1/comments", {"article_id": article_id, "content": "secret", **more}, JSON)


def read_results(client: Client, comment: dict[str, Any]) -> tuple[set[int], list[int]]:
    """Return the statuses of the routes about the comment's article, and how many comments each cross-article route shows."""
    comment_id, article = comment["id"], comment["article_id"]
    paths = [f"comments?article_id={article}", f"comments/{comment_id}", f"comments/{comment_id}/place"]
    paths += [f"articles/{article}/comment-count", f"articles/{article}/first-comment", f"articles/{article}/last-comment"]
    lists = [
        len(client.get(f"/v1/{path}").json()["items"]) for path in (f"comments/states?ids={comment_id}", "writers/8/comments")
    ]
    count = client.get(f"/v1/comment-counts?ids={article}").json()["items"][0]["comment_count"]
    return {client.get(f"/v1/{path}").status_code for path in paths}, [*lists, count]


def write_statuses(comment: dict[str, Any]) -> set[int]:
    """Return the statuses of commenting (as WRITER and as AUTHOR), replying and editing."""
    article = comment["article_id"]
    edit = client_of(WRITER).patch(f"/v1/comments/{comment['id']}", {"content": "other", "version": 9}, JSON)
    return {
        response.status_code
        for response in (write(article), write(article, AUTHOR), write(article, parent_id=comment["id"]), edit)
    }


def delete(others: BoardServices, article_id: str) -> None:
    del others.now.articles[article_id]
    others.now.deleted.add(article_id)


def test_comments_of_a_hidden_article_are_readable_only_by_its_author_and_staff(others: BoardServices) -> None:
    post = others.article(writer_id=AUTHOR)
    comment = write(post["id"]).json()
    others.hold()
    post["hidden_reason"] = "spam"
    assert read_results(Client(), comment) == read_results(client_of(WRITER), comment) == ({403}, [0, 0, 0])
    assert read_results(client_of(AUTHOR), comment) == read_results(client_of(STAFF, staff=True), comment) == ({200}, [1, 1, 1])
    assert write_statuses(comment) == {403}
    assert Client().get(f"/v1/comment-counts?ids={post['id']}").json()["items"][0]["withheld"] is True
    post["hidden_reason"] = ""
    assert read_results(Client(), comment) == ({200}, [1, 1, 1])
    assert write(post["id"]).status_code == 201


@pytest.mark.ci
@pytest.mark.parametrize("read_view", ["current", "behind", "down"])
def test_comments_of_a_deleted_article_get_a_410_for_everybody(others: BoardServices, read_view: str) -> None:
    post = others.article(writer_id=AUTHOR)
    comment = write(post["id"]).json()
    if read_view == "behind":
        others.hold()
    others.down = {"read-view"} if read_view == "down" else set()
    delete(others, post["id"])
    assert read_results(Client(), comment) == read_results(client_of(STAFF, staff=True), comment) == ({410}, [0, 0, 0])
    assert write_statuses(comment) == {410}
    assert client_of(WRITER).delete(f"/v1/comments/{comment['id']}").status_code == 204


def test_read_view_and_then_the_cache_decide_while_the_article_service_is_down(others: BoardServices) -> None:
    shown, hidden, deleted = posts = [others.article() for _ in range(3)]
    for post in posts:
        write(post["id"])
    hidden["hidden_reason"] = "spam"
    delete(others, deleted["id"])
    for down in ({"article"}, {"article", "read-view"}):
        others.down = down
        assert [write(post["id"]).status_code for post in posts] == [201, 410, 410]
        assert {item["article_id"] for item in Client().get("/v1/writers/8/comments").json()["items"]} == {shown["id"]}


def test_a_board_serves_no_comments_of_an_article_that_no_service_vouches_for(
    others: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    known = write(others.article()["id"]).json()
    others.hold()
    unknown = write(others.article()["id"]).json()  # It could as well have been deleted since.
    monkeypatch.setattr("comment.articles.mode", SimpleNamespace(is_checking=lambda: True))  # The policy stays public.
    for down, statuses in (({"article"}, [200, 503]), ({"article", "read-view"}, [503, 503])):
        others.down = down
        assert [Client().get(f"/v1/comments/{comment['id']}").status_code for comment in (known, unknown)] == statuses
        assert write(unknown["article_id"]).status_code == 201


def test_lagging_read_view_does_not_reopen_a_hidden_article(others: BoardServices) -> None:
    post = others.article()
    post["hidden_reason"] = "spam"
    assert write(post["id"]).status_code == 403
    others.down, post["hidden_reason"] = {"article"}, None  # as read-view still has it
    assert write(post["id"]).status_code == 403
    others.down = set()
    assert write(post["id"]).status_code == 201


def test_an_article_that_never_existed_takes_comments_only_while_the_article_service_is_down(others: BoardServices) -> None:
    assert write("123").status_code == 404
    assert not Comment.objects.exists()
    others.down = {"article"}
    comment = write("123").json()
    others.down = set()
    assert write("123", parent_id=comment["id"]).status_code == 404
    assert read_results(Client(), comment) == ({200}, [1, 1, 1])
    assert client_of(WRITER).patch(f"/v1/comments/{comment['id']}", {"content": "other"}, JSON).status_code == 200


def test_a_new_article_takes_comments_before_read_view_has_it(others: BoardServices) -> None:
    others.hold()
    assert write(others.article()["id"]).status_code == 201


def test_paging_a_writers_comments_skips_those_of_hidden_articles(others: BoardServices) -> None:
    shown, hidden = others.article(), others.article()
    wanted = [write(shown["id"]).json()["id"] for _ in range(3)][::-1]
    for _ in range(5):
        write(hidden["id"])
    hidden["hidden_reason"] = "spam"
    first = Client().get("/v1/writers/8/comments?page_size=2").json()
    second = Client().get(f"/v1/writers/8/comments?page_size=2&cursor={first['next_cursor']}").json()
    assert [[item["id"] for item in page["items"]] for page in (first, second)] == [wanted[:2], wanted[2:]]
    assert second["next_cursor"] is None


def test_last_comment_route_uses_thread_order_and_not_time(others: BoardServices) -> None:
    path = f"/v1/articles/{(post := others.article()['id'])}/last-comment"
    assert Client().get(path).json()["comment_id"] is None
    first, second = write(post).json(), write(post).json()
    write(post, parent_id=first["id"])
    assert Client().get(path).json() == {"article_id": post, "comment_id": second["id"]}


def test_first_comment_route_finds_the_first_new_comment_by_somebody_else(others: BoardServices) -> None:
    """`since` is a Unix time in milliseconds. The response's `cursor` leads to the comment's page, and is None for the first."""
    post = others.article()["id"]
    old, later = write(post).json(), write(post).json()
    Comment.objects.filter(id=old["id"]).update(created_at=datetime.fromtimestamp(1, UTC))
    mine, reply = write(post, AUTHOR, parent_id=old["id"]).json(), write(post, parent_id=old["id"]).json()

    def first(client: Client, **query: Any) -> Any:
        return client.get(f"/v1/articles/{post}/first-comment", {"since": 1000, "page_size": 2, **query}).json()

    assert first(Client()) == {"article_id": post, "comment_id": mine["id"], "cursor": None}
    found = first(client_of(AUTHOR))
    assert found["comment_id"] == reply["id"] and found["cursor"] is not None
    assert first(Client(), cursor=Comment.objects.get(id=reply["id"]).path)["comment_id"] == later["id"]
    assert first(Client(), since=10**14)["comment_id"] is None


def test_new_comments_are_counted_by_writer_from_the_time_of_each_article(others: BoardServices) -> None:
    post, seen, hidden = (others.article() for _ in range(3))
    for article in (post, post, seen, hidden):
        write(article["id"])
    Comment.objects.filter(id=write(post["id"], AUTHOR).json()["id"]).update(hidden_reason="spam")
    Comment.objects.filter(article_id=hidden["id"]).update(article_id=(unread := others.article(hidden_reason="spam")["id"]))
    # `since` is a list of `<article id>-<Unix milliseconds>`. Hidden comments, and those of hidden articles, do not count.
    found = Client().get("/v1/comment-counts/new", {"since": f"{post['id']}-0,{seen['id']}-{'9' * 14},{unread}-0"}).json()
    assert found == {"items": [{"article_id": post["id"], "writer_id": str(WRITER), "count": 2}], "has_more": False}
    assert Client().get("/v1/comment-counts/new?since=1").status_code == 400


def test_a_private_comment_looks_like_a_missing_one(others: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    path, other = f"/v1/comments/{write(others.article()['id']).json()['id']}", client_of(AUTHOR)

    def responses() -> list[tuple[int, Any]]:
        found = other.get(path), other.get(f"{path}/place"), other.patch(path, {"content": "x"}, JSON), other.delete(path)
        return [(response.status_code, response.json() | {"correlation_id": ""}) for response in found]

    monkeypatch.setattr(articles, "_access", lambda _: articles.Access.PRIVATE)
    while_private = responses()
    assert client_of(WRITER).delete(path).status_code == 204
    assert while_private == responses()


def test_deletion_of_an_article_is_revealed_only_to_the_readers_of_its_board(others: BoardServices, reading: Reading) -> None:
    reading.set(boards={1: "everybody", 2: "staff"}, posts={101: 1, 102: 2})
    assert Client().get("/v1/comments?article_id=101").status_code == 410
    assert Client().get("/v1/comments?article_id=102").status_code == 404


def test_read_view_does_not_stand_in_once_a_board_is_private(others: BoardServices, reading: Reading) -> None:
    path = f"/v1/comments?article_id={others.article()['id']}"
    reading.set(boards={1: "everybody", 2: "staff"})
    assert Client().get(path).status_code == 200
    others.down = {"article"}
    assert Client().get(path).status_code == 503


def test_services_that_time_out_delay_only_the_first_request(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(articles, "CIRCUIT_OPEN_SECONDS", 3600)
    client = articles.Articles()
    request = Mock(side_effect=Unavailable("timed out"))
    monkeypatch.setattr(articles.Neighbours, "get", staticmethod(request))
    monkeypatch.setattr(articles, "TIMEOUT_SECONDS", 0)
    for _ in range(3):
        assert client.readable([100], None) == {100}
    assert request.call_count == 2  # One went to the article service, and one to read-view.


def test_cache_of_closed_articles_is_bounded(others: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(articles, "CACHE_ENTRIES_MAX", 1)
    client = articles.Articles()
    hidden_ids = [int(others.article(hidden_reason="spam")["id"]) for _ in range(3)]
    for article_id in hidden_ids:
        assert client.readable([article_id], None) == set()
    assert list(client._closed) == hidden_ids[-1:]


def test_writers_comments_are_filtered_by_a_literal_part_of_the_content(others: BoardServices) -> None:
    article_id = others.article()["id"]
    write(article_id, content="Now 50% off")
    write(article_id, content="Now 50 left")
    for scope in writers.SCOPES:
        page = client_of(WRITER).get("/v1/writers/8/comments", {"containing": "50%", "scope": scope}).json()
        assert [item["content"] for item in page["items"]] == ["Now 50% off"]
