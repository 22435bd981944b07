"""Tests of read-your-own-writes: writers see their changes at once, even while read-view lags or is down.

The writer's session remembers recent writes, and pages merge them in. A new post is marked 반영 중 ("pending") until its event is
processed.

`services.hold()` freezes read-view, like a stalled consumer, until `release()`; services in `services.down` answer 503.

Korean test data: 글 "post", 먼저 있던 글 "earlier post", 방금 쓴 글 "just written", 처음 제목 "first title", 고친 제목 "edited
title", 내용 "content", 숨긴 "hidden", 옮긴 "moved", 지울 "to delete". On pages, 좋아요 is "likes" and 댓글 "comments".
"""

import re
from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices

Join = Callable[..., Any]


@pytest.fixture
def minji(join: Join) -> Any:
    return join("minji")


def titles_on(page: Any) -> list[str]:
    return re.findall(r'<a href="/a/\d+">([^<]*)</a>', page.html)


def write(visitor: Any, title: str) -> str:
    """Write a post and return its path."""
    answer = visitor.post("/b/free/new", board="free", title=title, content="내용")
    assert answer.status == 303
    return str(answer.location)


def test_only_the_newest_list_has_own_posts_on_top(minji: Any, services: BoardServices) -> None:
    services.article(title="먼저 있던 글")
    services.hold()
    path = write(minji, "방금 쓴 글")
    for sort in ("active", "liked"):
        assert titles_on(minji.get(f"/b/free?sort={sort}")) == ["먼저 있던 글"]
    assert titles_on(minji.get("/b/free?sort=new")) == ["방금 쓴 글", "먼저 있던 글"]
    services.release()
    minji.post(f"{path}/delete")
    assert titles_on(minji.get("/b/free?sort=active")) == ["먼저 있던 글"]


@pytest.mark.ci
def test_a_new_post_is_on_top_of_its_list_and_marked(minji: Any, guest: Any, services: BoardServices) -> None:
    services.article(title="먼저 있던 글")
    services.hold()
    path = write(minji, "방금 쓴 글")
    for page in ("/", "/b/free"):
        shown = minji.get(page)
        assert titles_on(shown)[-2:] == ["방금 쓴 글", "먼저 있던 글"] and "반영 중" in shown.text
        assert titles_on(guest.get(page)) == ["먼저 있던 글"]
    assert titles_on(minji.get("/b/questions")) == []
    # Opening the post makes read-view fetch it from the article service. It is then listed, but stays pending until its event.
    assert "방금 쓴 글" in minji.get(path).text
    shown, others = minji.get("/b/free"), guest.get("/b/free")
    assert titles_on(shown) == titles_on(others) == ["방금 쓴 글", "먼저 있던 글"]
    assert "반영 중" in shown.text and "반영 중" not in others.text
    services.release()
    shown = minji.get("/b/free")
    assert titles_on(shown) == ["방금 쓴 글", "먼저 있던 글"] and "반영 중" not in shown.text


def test_delayed_post_gets_an_explanation_after_a_few_seconds(
    minji: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    services.hold()
    write(minji, "글")
    assert "조금 늦게" not in minji.get("/b/free").text  # "a little late"
    monkeypatch.setattr("board_web.shared.ui.own_writes.LATE_SECONDS", -1)
    # "Your post is saved. Others will see it a little late"
    assert "글이 저장되었습니다. 다른 사람에게는 조금 늦게" in minji.get("/b/free").text


@pytest.mark.ci
def test_post_that_staff_hid_or_moved_is_not_marked_as_pending(
    minji: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    hidden, moved = (services.now.articles[write(minji, title).removeprefix("/a/")] for title in ("숨긴 글", "옮긴 글"))
    hidden.update(hidden_reason="광고", version=2)
    moved.update(board_id="2", version=2)
    monkeypatch.setattr("board_web.shared.ui.own_writes.LATE_SECONDS", -1)
    for path, titles in (("/b/free", []), ("/b/questions", ["옮긴 글"]), ("/", ["옮긴 글"])):
        page = minji.get(path)
        assert set(titles_on(page)) == set(titles) and "반영 중" not in page.text


@pytest.mark.ci
def test_an_edit_is_visible_at_once(minji: Any, guest: Any, services: BoardServices) -> None:
    path = write(minji, "처음 제목")
    services.hold()
    minji.post(f"{path}/edit", title="고친 제목", content="고친 내용", version=1)
    assert titles_on(minji.get("/b/free")) == ["고친 제목"] and titles_on(guest.get("/b/free")) == ["처음 제목"]
    page = minji.get(path)
    assert "고친 제목" in page.text and "고친 내용" in page.text


def test_a_deleted_post_is_gone_at_once(minji: Any, guest: Any, services: BoardServices) -> None:
    path = write(minji, "지울 글")
    services.hold()
    minji.post(f"{path}/delete")
    assert titles_on(minji.get("/b/free")) == [] and titles_on(guest.get("/b/free")) == ["지울 글"]
    page = minji.get(path)
    assert page.status == 410 and "삭제된 글입니다" in page.text  # "This post was deleted"


def test_own_like_is_counted_exactly_once(minji: Any, services: BoardServices) -> None:
    path = f"/a/{services.article(like_count=3, like_version=3)['id']}"
    services.hold()
    minji.post(f"{path}/like", form_at=path, liked="1")
    assert "좋아요 4" in minji.get(path).text and "좋아요 4" in minji.get("/b/free").text
    services.release()
    assert "좋아요 4" in minji.get(path).text
    next(iter(services.now.articles.values())).update(like_count=9, like_version=9)
    assert "좋아요 9" in minji.get(path).text and "좋아요 9" in minji.get("/b/free").text


def test_own_comment_is_shown_and_counted_at_once(minji: Any, services: BoardServices) -> None:
    path = f"/a/{services.article()['id']}"
    services.hold()
    minji.post(f"{path}/comments", form_at=path, content="내 댓글", parent_id="")
    page = minji.get(path)
    assert "내 댓글" in page.text and "댓글 1" in page.text


def test_own_like_does_not_change_the_popular_list(minji: Any, services: BoardServices) -> None:
    path = f"/a/{services.article(title='글')['id']}"
    services.hold()
    minji.post(f"{path}/like", form_at=path, liked="1")
    assert titles_on(minji.get("/popular")) == []


def test_own_post_is_shown_while_read_view_is_down(minji: Any, services: BoardServices) -> None:
    """The post and its list come from the article service meanwhile."""
    services.down = {"read-view"}
    path = write(minji, "글")
    assert "내용" in minji.get(path).text
    shown = minji.get("/b/free")
    assert titles_on(shown) == titles_on(minji.get("/")) == ["글"] and "반영 중" in shown.text


def test_own_writes_expire_from_the_session(minji: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    services.hold()
    write(minji, "글")
    monkeypatch.setattr("board_web.shared.ui.own_writes.TTL_SECONDS", -1)
    assert titles_on(minji.get("/b/free")) == []
