"""Tests of the cache of frequently read posts: it is never out of date, and never shows one reader's data to another.

A post is hot after HOT_VIEWS views. A service that changes a post sets a marker in Valkey (`Changes.note`), and the cache is
bypassed while that marker exists or cannot be checked. An uncached page takes two requests to other services.
"""

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts.models import User
from board_web.caching import hot_posts
from board_web.clients import comment_cache
from board_web.clients.http import Response
from board_web.personal import leaving
from cachetools import LRUCache
from page_visitor import Visitor
from peers.valkey import ValkeyServer
from servicekit.outbox import changes

Join = Callable[..., Visitor]


@pytest.fixture(autouse=True)
def _time_stands_still(server: ValkeyServer, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Start with an empty cache, in which nothing expires during a test. `server` is a real Valkey server."""
    settings.VALKEY_URL = server.url
    for module, name in ((hot_posts, "TTL_SECONDS"), (changes, "NOTED_SECONDS"), (changes, "TIMEOUT_SECONDS")):
        monkeypatch.setattr(module, name, 600)
    monkeypatch.setattr(hot_posts, "_pages", LRUCache(hot_posts.PAGES_MAX))
    monkeypatch.setattr(hot_posts, "changes", changes.Changes())
    yield
    with server.client() as client:
        client.flushall()


def make_hot(visitor: Visitor, services: BoardServices, post: dict[str, Any]) -> str:
    """View the post until it is cached, forget the requests so far, and return its path."""
    for _ in range(hot_posts.HOT_VIEWS):
        visitor.get(f"/a/{post['id']}")
    services.asked.clear()
    return f"/a/{post['id']}"


def test_hot_post_is_served_from_the_cache_until_it_changes(guest: Visitor, services: BoardServices) -> None:
    post = services.article()
    comment = services.comment(post["id"], content="before")
    path = make_hot(guest, services, post)
    assert "before" in guest.get(path).text and services.asked == []
    comment["content"] = "after"
    changes.Changes().note(post["id"])
    assert "after" in guest.get(path).text
    # The marker still exists, so this change needs no new one to be seen.
    post["hidden_reason"] = "spam"
    assert guest.get(path).status == 403


def test_guests_share_a_page_per_language_and_deleted_accounts_are_left_out(join: Join, services: BoardServices) -> None:
    guest, minji, post = Visitor(), join("minji"), services.article()
    services.comment(post["id"], content="secret", writer_id=minji.id)
    path = make_hot(guest, services, post)
    # A guest who reads English must not fill the cache for guests who read Korean, the default.
    assert "Log in to comment" in Visitor("en").get(path).text
    first_page, second_page = guest.get(path), guest.get(path)
    assert first_page.html == second_page.html and "secret" in second_page.text and "Log in to comment" not in second_page.text
    # The second response rendered no template, so it came from the cache.
    assert first_page.response.templates and not second_page.response.templates and "Cookie" in second_page.response["Vary"]
    # The comment of a deleted account disappears at once, although the services are not asked again.
    leaving.account_delete(User.objects.get(id=minji.id), by=None)
    assert "secret" not in guest.get(path).html and services.asked == []


def test_nothing_is_cached_while_valkey_fails(guest: Visitor, services: BoardServices, server: ValkeyServer) -> None:
    path = make_hot(guest, services, services.article())
    with server.client() as client:
        client.execute_command("ACL SETUSER default -exists")  # Forbid the command that checks the marker.
        guest.get(path)
        client.execute_command("ACL SETUSER default +exists")
    assert len(services.asked) == 2


@pytest.mark.ci
def test_each_reader_has_their_own_likes_blocks_and_links(join: Join, guest: Visitor, services: BoardServices) -> None:
    minji, jun, post = join("minji"), join("jun"), services.article()
    comment = services.comment(post["id"], content="by minji", writer_id=minji.id)
    # Jun blocks minji, and minji likes the post. On a page, `aria-pressed` marks the reader's own like.
    jun.post("/u/minji/block", form_at="/u/minji")
    services.now.likes.add((post["id"], minji.id))
    path = make_hot(minji, services, post)
    minjis_html, guests_html = minji.get(path).html, guest.get(path).html
    assert services.asked == []
    assert 'aria-pressed="true"' in minjis_html and f"/c/{comment['id']}/edit" in minjis_html
    assert "by minji" in guests_html and f"/c/{comment['id']}/edit" not in guests_html
    for html in (jun.get(path).html, jun.get(path).html):
        assert 'aria-pressed="true"' not in html and "by minji" not in html
    assert [service for service, _, _ in services.asked] == ["read-view"]  # Only to ask, once, whether jun likes the post.


@pytest.mark.ci
def test_hidden_posts_and_comments_are_not_cached_for_others(join: Join, guest: Visitor, services: BoardServices) -> None:
    boss, post, hidden_post = join("boss", is_staff=True), services.article(), services.article(hidden_reason="spam")
    minji = join("minji")
    services.comment(post["id"], content="secret", hidden_reason="spam", writer_id=minji.id)
    # Staff and the comment's author may read the hidden comment, and their views make the post hot.
    for reader in (boss, minji):
        path = make_hot(reader, services, post)
        assert "secret" in reader.get(path).text
    assert "secret" not in guest.get(path).html
    assert guest.get(make_hot(boss, services, hidden_post)).status == 403


def test_comment_page_is_reused_when_its_etag_is_unchanged(database: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """`comment_cache` keeps pages of comments, and revalidates each with the comment service by its ETag."""
    # The comment service's responses, with the ETags a, a, b, b. None stands for 304 Not Modified.
    pages = [{"items": [{"content": "one"}]}, None, {"items": [{"content": "two"}]}, None]
    answers = iter(zip(pages, "aabb", strict=True))
    sent_etags = []

    def ask(*_: str, headers: dict[str, str] | None, **__: Any) -> Response:
        sent_etags.append(headers["If-None-Match"] if headers else None)
        body, tag = next(answers)
        return Response(body, {"ETag": tag, "Content-Length": "30"})

    monkeypatch.setattr(comment_cache, "ask", ask)
    monkeypatch.setattr(comment_cache, "_cache", LRUCache(1))
    # `pop` changes each returned page. That page must be a copy, or else the next 304 would return it without its content.
    contents = [comment_cache.fetch_page("comments", None, {})["items"][0].pop("content") for _ in pages]
    assert (contents, sent_etags) == (["one", "one", "two", "two"], [None, "a", "a", "b"])


@pytest.mark.ci
def test_hidden_post_read_by_its_author_or_staff_is_not_cached_while_read_view_lags(
    join: Join, guest: Visitor, services: BoardServices
) -> None:
    minji = join("minji")
    for reader in (minji, join("boss", is_staff=True)):
        post = services.article(writer_id=minji.id)
        services.hold()
        post["hidden_reason"] = "spam"
        assert guest.get(make_hot(reader, services, post)).status == 403


@pytest.mark.ci
def test_responses_cached_for_staff_serve_staff_only(join: Join, guest: Visitor, services: BoardServices) -> None:
    boss = join("boss", is_staff=True)
    path = make_hot(boss, services, services.article())
    assert boss.get(path).status == 200 and services.asked == []
    assert guest.get(path).status == 200 and len(services.asked) == 2
