"""Browser tests of read-your-own-writes: writers see their changes at once, even when read-view has not processed the events.

The `late` fixture runs each test with read-view's consumer paused, and with read-view down altogether.

`board` is the running site: `stopped()` pauses processes, `page()` fetches HTML, and `post()`, `comment()` and `made()` call the
REST API.

Korean labels: 반영 중 (pending), 수정 (edit), 내용 (content), 저장 (save), 삭제 (delete), 글이 저장되었습니다 (your post is
saved), 댓글 (comments), 좋아요 (likes).
"""

import re
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager

import pytest
from browser.conftest import NewVisitor
from playwright.sync_api import expect
from running_board import EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


@pytest.fixture(params=["consumer paused", "read-view down"])
def late(request: pytest.FixtureRequest, board: EmbeddedBoard) -> Iterator[AbstractContextManager[None]]:
    """Yield a context manager inside which read-view processes no events."""
    names = ["read-view worker"] if request.param == "consumer paused" else ["read-view worker", "read-view"]
    yield board.stopped(*names)
    board.wait_ready()
    # The pages skip a silent service for some seconds, which the next test must not see. Only read-view has a second page.
    wait_until(lambda: 'rel="next"' in board.page("/b/free"), "lists from read-view")


def test_writer_sees_a_new_post_in_the_list_marked_as_pending(visitor: NewVisitor, late: AbstractContextManager[None]) -> None:
    user = visitor()
    user.join()
    with late:
        title = f"방금 쓴 글 {user.name}"
        path = user.write(title)
        row = user.open("/b/free").locator(".posts li", has_text=title)
        expect(row).to_contain_text("반영 중")
        # The text can be changed meanwhile, and the change is seen.
        user.open(path)
        user.choose("수정")
        user.page.get_by_label("내용").fill("고친 본문입니다.")
        user.press("저장")
        expect(user.page.locator("article .prose")).to_have_text("고친 본문입니다.")
    # The events were late, not lost.
    row = user.page.locator(".posts li", has_text=title)
    wait_until(lambda: bool(user.open("/b/free")) and "반영 중" not in row.inner_text(), "the pending mark to go")


def test_post_is_marked_as_pending_until_its_event_is_processed(visitor: NewVisitor, late: AbstractContextManager[None]) -> None:
    user = visitor()
    user.join()
    with late:
        path = user.write(f"늦는 글 {user.name}")
        saved = user.page.get_by_text("글이 저장되었습니다.")
        wait_until(lambda: bool(user.open(path)) and saved.count() == 1, "the page of the post says that it is late")
        lists = user.page.context.new_page()
        lists.goto("/b/free")
        expect(lists.get_by_text("글이 저장되었습니다.")).to_be_visible()
    # The notices disappear without a reload.
    expect(saved).to_have_count(0)
    expect(lists.get_by_text("글이 저장되었습니다.")).to_have_count(0)
    expect(lists.get_by_text("반영 중")).to_have_count(0)


def test_writer_no_longer_sees_a_deleted_post_in_the_list(visitor: NewVisitor, late: AbstractContextManager[None]) -> None:
    user = visitor()
    user.join()
    title = f"곧 지울 글 {user.name}"
    path = user.write(title)
    with late:
        user.open(f"{path}/delete")
        user.press("삭제")
        expect(user.open("/b/free").locator(".posts li", has_text=title)).to_have_count(0)


def test_writer_sees_own_comment_and_like_counted_at_once(visitor: NewVisitor, late: AbstractContextManager[None]) -> None:
    user = visitor()
    user.join()
    path = user.write(f"글 {user.name}")
    with late:
        user.comment(path, "내 댓글")
        expect(user.page.get_by_role("heading", name=re.compile("댓글"), level=2)).to_have_text("댓글 1")
        user.page.get_by_role("button", name=re.compile("좋아요 0")).click()
        expect(user.page.get_by_role("button", name=re.compile("좋아요 1"))).to_have_attribute("aria-pressed", "true")
        expect(user.open(path).get_by_role("button", name=re.compile("좋아요 1"))).to_have_attribute("aria-pressed", "true")


@pytest.mark.soak
def test_frequently_read_page_shows_an_edit_on_the_next_request(board: EmbeddedBoard) -> None:
    article_id = board.post()["id"]
    comment_id = board.comment(article_id)["id"]
    for text in ("first edit", "second edit"):
        # Read until the page is cached, which it is only after the marker of its last change has expired.
        until = time.monotonic() + 3
        while time.monotonic() < until:
            assert text not in board.page(f"/a/{article_id}")
        board.made("comment", "PATCH", f"comments/{comment_id}", {"content": text})
        assert text in board.page(f"/a/{article_id}")
