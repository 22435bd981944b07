"""Who writes sees it at once, whatever the events are waiting for: the six rules of own writes, with the consumer of read-view
standing still, and with read-view down."""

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
    """The read side does not hear of anything inside of this."""
    names = ["read-view worker"] if request.param == "consumer paused" else ["read-view worker", "read-view"]
    yield board.stopped(*names)
    board.wait_ready()
    # The pages skip a silent service for some seconds, which the next test must not see. Only read-view has a second page.
    wait_until(lambda: 'rel="next"' in board.page("/b/free"), "lists from read-view")


def test_a_new_post_is_in_the_list_and_on_its_way(visitor: NewVisitor, late: AbstractContextManager[None]) -> None:
    one = visitor()
    one.join()
    with late:
        title = f"방금 쓴 글 {one.name}"
        path = one.write(title)
        row = one.open("/b/free").locator(".posts li", has_text=title)
        expect(row).to_contain_text("반영 중")
        # The text can be changed meanwhile, and the change is seen.
        one.open(path)
        one.choose("수정")
        one.page.get_by_label("내용").fill("고친 본문입니다.")
        one.press("저장")
        expect(one.page.locator("article .prose")).to_have_text("고친 본문입니다.")
    # The events were late, not lost.
    row = one.page.locator(".posts li", has_text=title)
    wait_until(lambda: bool(one.open("/b/free")) and "반영 중" not in row.inner_text(), "the post as its event told it")


def test_a_late_post_says_so_until_its_event_comes(visitor: NewVisitor, late: AbstractContextManager[None]) -> None:
    one = visitor()
    one.join()
    with late:
        path = one.write(f"늦는 글 {one.name}")
        saved = one.page.get_by_text("글이 저장되었습니다.")
        wait_until(lambda: bool(one.open(path)) and saved.count() == 1, "the page of the post says that it is late")
        lists = one.page.context.new_page()
        lists.goto("/b/free")
        expect(lists.get_by_text("글이 저장되었습니다.")).to_be_visible()
    # Nobody loads the pages again.
    expect(saved).to_have_count(0)
    expect(lists.get_by_text("글이 저장되었습니다.")).to_have_count(0)
    expect(lists.get_by_text("반영 중")).to_have_count(0)


def test_a_deleted_post_is_out_of_the_list(visitor: NewVisitor, late: AbstractContextManager[None]) -> None:
    one = visitor()
    one.join()
    title = f"곧 지울 글 {one.name}"
    path = one.write(title)
    with late:
        one.open(f"{path}/delete")
        one.press("삭제")
        expect(one.open("/b/free").locator(".posts li", has_text=title)).to_have_count(0)


def test_a_comment_and_a_like_count_at_once(visitor: NewVisitor, late: AbstractContextManager[None]) -> None:
    one = visitor()
    one.join()
    path = one.write(f"글 {one.name}")
    with late:
        one.comment(path, "내 댓글")
        expect(one.page.get_by_role("heading", name=re.compile("댓글"), level=2)).to_have_text("댓글 1")
        one.page.get_by_role("button", name=re.compile("좋아요 0")).click()
        expect(one.page.get_by_role("button", name=re.compile("좋아요 1"))).to_have_attribute("aria-pressed", "true")
        expect(one.open(path).get_by_role("button", name=re.compile("좋아요 1"))).to_have_attribute("aria-pressed", "true")


@pytest.mark.soak
def test_a_crowd_sees_each_change_with_its_next_page(board: EmbeddedBoard) -> None:
    article_id = board.post()["id"]
    comment_id = board.comment(article_id)["id"]
    for text in ("first edit", "second edit"):
        # Long enough for the note about the last change to go.
        until = time.monotonic() + 3
        while time.monotonic() < until:
            assert text not in board.page(f"/a/{article_id}")
        board.made("comment", "PATCH", f"comments/{comment_id}", {"content": text})
        assert text in board.page(f"/a/{article_id}")
