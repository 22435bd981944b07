"""Tests `GET /v1/threads/{id}` against the post's page, with fakes of the other services."""

from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts.selectors import forget_names
from board_web.shared.clients import like_cache
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from page_visitor import Visitor
from service_suite import client_of
from servicekit.outbox.changes import changes

Join = Callable[..., Visitor]


@pytest.fixture(autouse=True)
def _empty_caches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(like_cache, "_cache", {})


def read(post: dict[str, Any], member: Visitor | None = None, **query: Any) -> Any:
    client = client_of(int(member.id)) if member else Client()
    return client.get(f"/v1/threads/{post['id']}", query).json()


def test_the_html_is_that_of_the_page(join: Join, services: BoardServices) -> None:
    minji = join("minji", language="en")
    content = '# Hi\n\n@minji <script>x</script> <hr class="next-text"> [a](/ \'<hr class="next-text">\')\n\n' + "> long\n" * 12
    post = services.article(writer_id=minji.id, content=content)
    services.comment(post["id"], writer_id=minji.id, content=content)
    thread = read(post)
    page = minji.get(f"/a/{post['id']}").html
    for text in (thread["article"], thread["comments"][0]):
        assert (text["writer_name"], text["content"]) == ("minji", content)
        assert f'<div class="prose">{text["content_html"]}</div>' in page
        assert 'href="/u/minji"' in text["content_html"]
        assert "<script" not in text["content_html"]
    assert "<h3" in thread["comments"][0]["content_html"]


def test_blocked_deleted_and_hidden_comments_have_no_text(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    pest = join("pest")
    post = services.article(writer_id=pest.id)
    services.comment(post["id"], writer_id=pest.id)
    services.comment(post["id"], writer_id=pest.id, deleted=True, content="")
    services.comment(post["id"], hidden_reason="spam")
    minji.post("/u/pest/block", form_at="/u/pest")
    thread = read(post, minji)
    blocked, deleted, hidden = thread["comments"]
    assert {comment["content"] + comment["content_html"] for comment in thread["comments"]} == {""}
    assert (blocked["is_blocked"], blocked["writer_id"], blocked["writer_name"]) == (True, pest.id, None)
    assert (deleted["is_blocked"], deleted["writer_id"], deleted["writer_name"]) == (False, None, None)
    assert hidden["hidden_reason"] == "spam"
    assert (thread["article"]["is_blocked"], thread["article"]["content"]) == (True, post["content"])
    with_cookie = minji.client.get(f"/v1/threads/{post['id']}").json()
    assert with_cookie == read(post)


def test_writes_show_at_once_while_read_view_lags(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    post = services.article(writer_id=minji.id)
    services.hold()
    assert read(post, minji)["article"]["is_liked"] is False
    post.update(content="new", version=2, like_count=1, like_version=1)
    services.now.likes.add((post["id"], minji.id))
    article = read(post, minji)["article"]
    assert (article["content"], article["version"], article["is_liked"]) == ("new", 2, True)
    post["hidden_reason"] = "spam"
    assert read(post)["status"] == 403
    assert read(post, minji)["article"]["is_closed"]


def test_the_poll_has_names_and_an_outage_leaves_the_rest(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    poll = {"question": "When?", "options": ["Sat", "Sun"], "multiple": False, "names_shown": True, "closes_at": None}
    post = services.article(poll=poll)
    services.now.votes[post["id"], minji.id] = ["Sun"]
    sunday = read(post, minji)["article"]["poll"]["results"][1]
    assert sunday == {"text": "Sun", "count": 1, "is_chosen": True, "voters": [{"id": minji.id, "name": "minji"}]}
    assert not read(post)["may_be_stale"]
    services.down = {"article", "comment"}
    thread = read(post)
    assert (thread["article"]["title"], thread["article"]["poll"], thread["comments"]) == (post["title"], None, None)
    assert thread["may_be_stale"]
    services.down.add("read-view")
    assert read(post)["status"] == 503


def test_queries_and_requests_do_not_grow_with_the_comments(join: Join, services: BoardServices) -> None:
    minji = join("minji")

    def cost(comment_count: int) -> tuple[int, int]:
        post = services.article()
        for number in range(comment_count):
            services.comment(post["id"], writer_id=100 + number, content=f"@name{number} and @minji")
        forget_names()
        services.asked.clear()
        with CaptureQueriesContext(connection) as queries:
            assert len(read(post, minji, page_size=100)["comments"]) == comment_count
        return len(queries), len(services.asked)

    assert cost(1) == cost(100)


@pytest.mark.usefixtures("web_cache")
def test_a_cached_thread_is_shared_until_it_changes(join: Join, services: BoardServices) -> None:
    minji, pest = join("minji"), join("pest")
    post = services.article()
    services.comment(post["id"], writer_id=pest.id, content="first")
    services.comment(post["id"])
    minji.post("/u/pest/block", form_at="/u/pest")
    readers = (minji, pest, None)
    assert [read(post, reader)["comments"][0]["content"] for reader in readers] == ["", "first", "first"]
    services.asked.clear()
    assert [read(post, reader)["comments"][0]["content"] for reader in readers] == ["", "first", "first"]
    assert services.asked == []
    assert [len(read(post, reader, page_size=1)["comments"]) for reader in readers] == [1, 1, 1]
    post["title"] = "new"
    changes.note(post["id"])
    assert {read(post, reader)["article"]["title"] for reader in readers} == {"new"}


@pytest.mark.ci
@pytest.mark.usefixtures("web_cache")
def test_a_shared_thread_has_the_callers_own_marks_at_once(join: Join, services: BoardServices) -> None:
    minji, jun, post = join("minji"), join("jun"), services.article()

    def marks() -> list[tuple[bool, bool]]:
        articles = [read(post, reader)["article"] for reader in (minji, jun, None)]
        return [(article["is_liked"], article["is_saved"]) for article in articles]

    assert marks() == [(False, False)] * 3
    client_of(int(minji.id)).put(f"/v1/saved/{post['id']}")
    assert marks() == [(False, True), (False, False), (False, False)]
    post.update(like_count=1, like_version=1)
    services.now.likes.add((post["id"], minji.id))
    changes.note(post["id"])
    assert marks() == marks() == [(True, True), (False, False), (False, False)]
