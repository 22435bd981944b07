"""Tests of what the readers of a post share: it is never out of date, and never shows one reader's data to another.

Guests share the whole page, and members the services' responses. A service that changes a post says so on the feed of changes
(`changes.note`). An uncached page takes two requests to other services.
"""

from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest
from board_services import BoardServices
from board_web.accounts.models import User
from board_web.club.personal import leaving
from board_web.forum.counting.reading import readers
from board_web.forum.pages import member_cache
from board_web.gateway.caching.feed_follower import follower
from board_web.shared.clients import comment_cache
from board_web.shared.clients.http import Response
from cachetools import LRUCache
from page_visitor import Visitor
from peers.valkey import ValkeyServer
from servicekit.outbox.changes import changes
from web_cache import is_hit

Join = Callable[..., Visitor]
pytestmark = pytest.mark.usefixtures("web_cache")


def make_hot(visitor: Visitor, services: BoardServices, post: dict[str, Any]) -> str:
    """View the post so that it is cached, forget the requests so far, and return its path."""
    visitor.get(f"/a/{post['id']}")
    services.asked.clear()
    return f"/a/{post['id']}"


def test_hot_post_is_served_from_the_cache_until_it_changes(join: Join, guest: Visitor, services: BoardServices) -> None:
    for reader in (guest, join("minji")):
        post = services.article()
        comment = services.comment(post["id"], content="before")
        path = make_hot(reader, services, post)
        assert "before" in reader.get(path).text and services.asked == []
        comment["content"] = "after"
        changes.note(post["id"])
        assert "after" in reader.get(path).text
        post["title"] = "projected"
        changes.invalidate(f"read_view:article:{post['id']}")
        assert "projected" in reader.get(path).text
        post["hidden_reason"] = "spam"
        changes.note(post["id"])
        assert reader.get(path).status == 403


def test_guests_share_a_page_per_language_and_deleted_accounts_are_left_out(join: Join, services: BoardServices) -> None:
    guest, minji, post = Visitor(), join("minji"), services.article()
    services.comment(post["id"], content="secret", writer_id=minji.id)
    path = make_hot(guest, services, post)
    # A guest who reads English must not fill the cache for guests who read Korean, the default.
    assert "Log in to comment" in Visitor("en").get(path).text
    first_page, second_page = guest.get(path), guest.get(path)
    assert first_page.html == second_page.html and "secret" in second_page.text and "Log in to comment" not in second_page.text
    assert is_hit(second_page.response) and "Cookie" in second_page.response["Vary"]
    # The comment of a deleted account disappears at once, although the comment service still has it.
    leaving.account_delete(User.objects.get(id=minji.id), by=None)
    assert "secret" not in guest.get(path).html


def test_a_hit_counts_its_view_once_for_each_reader(
    guest: Visitor, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, views = make_hot(guest, services, post := services.article()), []
    monkeypatch.setattr(readers, "_queue", Mock(put_nowait=views.append))

    def views_after(address: str = "127.0.0.1", **headers: str) -> int:
        assert is_hit(guest.client.get(path, headers=headers, REMOTE_ADDR=address))
        return len(views)

    assert [views_after(sec_purpose="prefetch"), views_after(sec_fetch_dest="empty"), views_after(user_agent="a bot")] == [
        0,
        0,
        0,
    ]
    assert [views_after(), views_after(), views_after(user_agent="other"), views_after("127.0.0.2")] == [1, 1, 2, 3]
    assert {view.article_id for view in views} == {int(post["id"])}


def test_nothing_is_cached_while_valkey_fails(join: Join, guest: Visitor, services: BoardServices, server: ValkeyServer) -> None:
    for reader in (guest, join("minji")):
        path = make_hot(reader, services, services.article())
        assert reader.get(path).status == 200 and services.asked == []
        with server.client() as client:
            client.execute_command("ACL SETUSER default -eval")  # Forbid the command that reads the feed to its end.
            reader.get(path)
            client.execute_command("ACL SETUSER default +eval")
        assert len(services.asked) == 2
        follower.catch_up_in_thread()  # The cache starts anew when it finds Valkey working again.


def test_one_request_renews_an_old_entry_while_the_others_still_use_it(
    join: Join, rf: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    minji = User.objects.get(id=join("minji").id)

    def access() -> member_cache.Shared[str]:
        return member_cache.Shared(rf.get("/"), minji, "key", groups=[])

    access().put("old")
    assert access().get() == "old"
    monkeypatch.setattr(member_cache, "RENEW_SECONDS", 0)
    renewing = access()
    assert (renewing.get(), access().get(), access().get()) == (None, "old", "old")
    renewing.put("new")
    assert (access().get(), access().get()) == (None, "new")


def test_members_share_no_page_that_lacks_a_part_and_may_bypass_the_cache(join: Join, services: BoardServices) -> None:
    minji, post = join("minji"), services.article()
    for down in ("comment", "read-view"):
        services.down = {down}
        path = make_hot(minji, services, post)
    services.down = set()
    assert minji.get(path).status == 200 and len(services.asked) == 2
    assert minji.get(path).status == 200 and len(services.asked) == 2
    assert minji.client.get(path, headers={"Cache-Control": "no-cache"}).status_code == 200 and len(services.asked) == 4


@pytest.mark.ci
def test_each_reader_has_their_own_likes_blocks_and_links(join: Join, guest: Visitor, services: BoardServices) -> None:
    minji, jun, post = join("minji"), join("jun"), services.article()
    comment = services.comment(post["id"], content="by minji", writer_id=minji.id)
    # Jun blocks minji, and minji likes the post. On a page, `aria-pressed` marks the reader's own like.
    jun.post("/u/minji/block", form_at="/u/minji")
    services.now.likes.add((post["id"], minji.id))
    path = make_hot(minji, services, post)
    make_hot(guest, services, post)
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
    minji, jun = join("minji"), join("jun")
    services.comment(post["id"], content="secret", hidden_reason="spam", writer_id=minji.id)
    # Staff and the comment's author may read the hidden comment, and their views make the post hot.
    for reader in (boss, minji):
        path = make_hot(reader, services, post)
        assert "secret" in reader.get(path).text
    hidden_path = make_hot(boss, services, hidden_post)
    for reader in (guest, jun):
        assert "secret" not in reader.get(path).html
        assert reader.get(hidden_path).status == 403
    # What another member may see of the hidden comment is not shared with its author either.
    assert "secret" in minji.get(path).text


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
    monkeypatch.setattr(comment_cache, "_cache", LRUCache(comment_cache.CACHE_BYTES))
    # `pop` changes each returned page. That page must be a copy, or else the next 304 would return it without its content.
    contents = [comment_cache.fetch_page("comments", None, {})["items"][0].pop("content") for _ in pages]
    assert (contents, sent_etags) == (["one", "one", "two", "two"], [None, "a", "a", "b"])


@pytest.mark.ci
def test_hidden_post_read_by_its_author_or_staff_is_not_cached_while_read_view_lags(
    join: Join, guest: Visitor, services: BoardServices
) -> None:
    minji, jun = join("minji"), join("jun")
    for reader in (minji, join("boss", is_staff=True)):
        post = services.article(writer_id=minji.id)
        services.hold()
        post["hidden_reason"] = "spam"
        path = make_hot(reader, services, post)
        assert (guest.get(path).status, jun.get(path).status) == (403, 403)


@pytest.mark.ci
def test_responses_cached_for_staff_serve_staff_only(join: Join, guest: Visitor, services: BoardServices) -> None:
    boss = join("boss", is_staff=True)
    path = make_hot(boss, services, services.article())
    assert boss.get(path).status == 200 and services.asked == []
    for reader in (guest, join("minji")):
        services.asked.clear()
        assert reader.get(path).status == 200 and len(services.asked) == 2
