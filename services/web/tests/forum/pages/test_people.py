"""Tests of a member's profile page, with their posts and comments, and of the links that lead to it.

`services.hold()` freezes read-view, like a stalled consumer, until `release()`.

/u/NAME is a profile, /a/ID a post and /c/ID a comment. In the test data, 글 means "post" and 댓글 "comment".
"""

import re
from collections.abc import Callable
from html.parser import HTMLParser
from typing import Any
from urllib.parse import quote

import pytest
from board_services import BoardServices

Join = Callable[..., Any]


def links(html: str, path: str) -> list[str]:
    """The texts of the links whose address begins with `path`."""
    return re.findall(rf'<a(?: class="person")? href="{path}[^"]*">([^<]*)</a>', html)


def test_profile_lists_the_members_posts(guest: Any, join: Join, services: BoardServices) -> None:
    minji, jun = join("minji"), join("jun")
    services.article(title="민지의 글", writer_id=minji.id, board_id="2")
    services.article(title="준의 글", writer_id=jun.id)
    services.asked.clear()
    page = guest.get("/u/minji")
    assert page.status == 200 and "질문" in page.text  # "Questions", the name of board 2
    assert links(page.html, "/a/") == ["민지의 글"]
    assert services.asked == [("read-view", "GET", f"/v1/writers/{minji.id}/articles")]


def test_profile_lists_the_members_comments_with_their_posts(guest: Any, join: Join, services: BoardServices) -> None:
    minji, jun = join("minji"), join("jun")
    own = services.article(title="민지의 글", writer_id=minji.id)
    other = services.article(title="준의 <글>", writer_id=jun.id)
    older = services.comment(other["id"], content="첫\n\n댓글", writer_id=minji.id)
    newer = services.comment(own["id"], content="<b>둘째</b>", writer_id=minji.id)
    services.comment(own["id"], content="준의 댓글", writer_id=jun.id)
    services.comment(own["id"], content="", writer_id=minji.id, deleted=True)
    services.asked.clear()
    page = guest.get("/u/minji/comments")
    assert re.findall(r'<a href="(/[ac]/\d+)">([^<]*)</a>', page.html) == [
        (f"/c/{newer['id']}", "&lt;b&gt;둘째&lt;/b&gt;"),
        (f"/a/{own['id']}", "민지의 글"),
        (f"/c/{older['id']}", "첫 댓글"),
        (f"/a/{other['id']}", "준의 &lt;글&gt;"),
    ]
    assert services.asked == [("comment", "GET", f"/v1/writers/{minji.id}/comments"), ("read-view", "GET", "/v1/articles")]


def test_comments_of_a_deleted_post_leave_the_profile(guest: Any, join: Join, services: BoardServices) -> None:
    minji, jun = join("minji", is_staff=True), join("jun")
    article = services.article()
    services.comment(article["id"], content="댓글", writer_id=jun.id)
    services.hold()
    minji.post(f"/a/{article['id']}/delete")
    # The person who deleted the post sees the change before its event is processed.
    assert links(minji.get("/u/jun/comments").html, "/c/") == []
    assert links(guest.get("/u/jun/comments").html, "/c/") == ["댓글"]
    services.release()
    assert "작성한 댓글이 없습니다" in guest.get("/u/jun/comments").text  # "has written no comments"


# As stored, in lower case, with a decomposed (NFD) Korean syllable, and with a full-width M.
@pytest.mark.parametrize("spelling", ["김Minji", "김minji", "\u1100\u1175\u11b7MINJI", "김\uff2dinji"])
@pytest.mark.full
def test_a_name_is_found_however_it_is_spelled(spelling: str, guest: Any, join: Join) -> None:
    join("김Minji")
    assert "<h1>김Minji</h1>" in guest.get(f"/u/{quote(spelling)}").html


@pytest.mark.ci
@pytest.mark.parametrize("name", ["nobody", "%00", "a%20b", "x" * 300, "%ff", "7"])
def test_unknown_name_is_404(name: str, guest: Any) -> None:
    for page in (guest.get(f"/u/{name}"), guest.get(f"/u/{name}/comments")):
        assert page.status == 404
        assert "존재하지 않는 사용자입니다" in page.text and 'href="/"' in page.html  # "No such user"


def test_empty_profile_says_that_there_are_no_posts_or_comments(guest: Any, join: Join) -> None:
    join("minji")
    assert "작성한 글이 없습니다" in guest.get("/u/minji").text  # "has written no posts"
    assert "작성한 댓글이 없습니다" in guest.get("/u/minji/comments").text


def test_posts_and_comments_are_paginated(guest: Any, join: Join, services: BoardServices) -> None:
    minji = join("minji")
    for number in range(25):
        article = services.article(title=f"글 {number}", writer_id=minji.id)
        services.comment(article["id"], content=f"댓글 {number}", writer_id=minji.id)
    for path, kind, word in (("/u/minji", "/a/", "글"), ("/u/minji/comments", "/c/", "댓글")):
        first = guest.get(path)
        (older,) = re.findall(r'href="(\?before=[^"]+)"', first.html)
        assert links(first.html, kind) == [f"{word} {number}" for number in range(24, 4, -1)]
        assert links(guest.get(path + older).html, kind) == [f"{word} {number}" for number in range(4, -1, -1)]
    assert guest.get("/u/minji?before=x").status == 404


def test_outage_of_a_service_affects_only_its_part_of_the_profile(guest: Any, join: Join, services: BoardServices) -> None:
    minji = join("minji")
    services.comment(services.article(title="글", writer_id=minji.id)["id"], content="댓글", writer_id=minji.id)
    services.down = {"comment"}
    assert links(guest.get("/u/minji").html, "/a/") == ["글"]
    assert "지금은 댓글을 불러올 수 없습니다" in guest.get("/u/minji/comments").text  # "Comments cannot be loaded right now"
    services.down = {"read-view"}
    assert "지금은 글을 불러올 수 없습니다" in guest.get("/u/minji").text  # "Posts cannot be loaded right now"
    assert links(guest.get("/u/minji/comments").html, "/c/") == ["댓글"]


def test_new_post_appears_on_its_authors_profile_at_once(join: Join, services: BoardServices) -> None:
    minji, jun = join("minji"), join("jun")
    services.hold()
    minji.post("/b/free/new", board="free", title="방금 쓴 글", content="내용")
    # The author sees the post marked as "pending" (반영 중), and nobody else sees it yet.
    assert links(minji.get("/u/minji").html, "/a/") == ["방금 쓴 글"] and "반영 중" in minji.get("/u/minji").text
    assert links(minji.get("/u/jun").html, "/a/") == [] == links(jun.get("/u/minji").html, "/a/")


class Nesting(HTMLParser):
    """Detects an <a> nested in another, where browsers would end the outer one."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.open = 0
        self.is_nested = False
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag == "a":
            self.is_nested |= self.open > 0
            self.open += 1

    def handle_endtag(self, tag: str) -> None:
        self.open -= tag == "a"


def test_every_name_links_to_its_profile_without_nested_links(join: Join, services: BoardServices) -> None:
    minji, jun = join("minji"), join("준서")
    article = services.article(writer_id=jun.id, like_count=1, like_version=1)
    comment = services.comment(article["id"], writer_id=jun.id)
    for path in ("/", "/b/free", "/popular", f"/a/{article['id']}", f"/c/{comment['id']}/reply"):
        html = minji.get(path).html
        assert "준서" in links(html, "/u/준서") and re.search('href="/u/minji">.{0,150}>minji<', html), path
        assert not Nesting(html).is_nested


def test_a_writer_from_before_there_were_accounts_has_no_page(guest: Any, services: BoardServices) -> None:
    services.article(writer_id=7)
    page = guest.get("/b/free")
    assert "사용자 7" in page.text and links(page.html, "/u/") == []  # "User 7": no account has this id.
