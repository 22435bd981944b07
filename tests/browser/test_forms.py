"""What JavaScript adds to forms: nothing moves, nothing typed is lost, and what was sent is not offered again."""

import re

import pytest
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD
from playwright.sync_api import expect

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


def test_a_like_moves_nothing(visitor: NewVisitor) -> None:
    one = visitor()
    one.join()
    one.write("긴 글", "\n\n".join(f"{number}번째 문단" for number in range(60)))
    one.page.get_by_role("button", name="좋아요 0").scroll_into_view_if_needed()
    address, place = one.page.url, one.page.evaluate("scrollY")
    one.page.get_by_role("button", name="좋아요 0").click()
    expect(one.page.get_by_role("button", name="좋아요 1")).to_be_focused()
    assert place > 0 and (one.page.url, one.page.evaluate("scrollY")) == (address, place)


def test_a_reply_says_whom_it_answers_and_can_be_taken_back(visitor: NewVisitor) -> None:
    one = visitor()
    one.join()
    one.comment(one.write("글"), "첫 댓글")
    reply = one.page.get_by_role("link", name="답글")
    reply.click()
    expect(one.page.get_by_label(f"{one.name} 님에게 답글")).to_be_focused()
    one.page.keyboard.press("Escape")
    expect(reply).to_be_focused()
    reply.click()
    one.press("취소")
    one.page.get_by_label("댓글 쓰기").fill("둘째 댓글")
    one.press("등록")
    expect(one.comment_of("첫 댓글").locator("ol")).to_have_count(0)


def test_a_draft_is_kept_until_it_is_sent(visitor: NewVisitor) -> None:
    """Also when the page is left at once, and when the session has expired by the time that it is sent."""
    one = visitor()
    one.join()
    path = one.write("글")
    one.page.get_by_label("댓글 쓰기").press_sequentially("급히 쓴 댓글")
    one.open("/b/free")
    one.open(path)
    one.press("불러오기")
    one.page.context.clear_cookies(name=re.compile("^session_"))
    one.press("등록")
    one.page.get_by_label("닉네임").fill(one.name)
    one.page.get_by_label("비밀번호").fill(PASSWORD)
    one.press("로그인하고 등록")
    expect(one.comment_of("급히 쓴 댓글")).to_be_visible()
    one.open(path)
    expect(one.page.get_by_role("button", name="불러오기")).to_be_hidden()


def test_a_draft_stands_in_nobodys_way(visitor: NewVisitor) -> None:
    """Tab and a space are what people type on with, and what they have typed cannot be replaced."""
    one = visitor()
    one.join()
    one.open("/b/free/new").get_by_label("내용").fill("지난번에 쓰던 글")
    one.open("/b/free")
    page = one.open("/b/free/new")
    restore, title, text = page.get_by_role("button", name="불러오기"), page.get_by_label("제목"), page.get_by_label("내용")
    expect(restore).to_be_visible()
    place = title.bounding_box()
    title.press_sequentially("새")
    expect(restore).to_be_hidden()
    assert title.bounding_box() == place
    page.keyboard.press("Tab")
    expect(text).to_be_focused()
    page.keyboard.press("Tab")
    expect(page.get_by_role("button", name="등록")).to_be_focused()
    # Who had not seen it takes the word back, and still has it, also later.
    title.fill("")
    expect(restore).to_be_visible()
    one.open("/b/free")
    one.open("/b/free/new")
    restore.click()
    expect(text).to_have_value("지난번에 쓰던 글")
    expect(restore).to_be_hidden()


def test_back_brings_everything_back_without_a_question(visitor: NewVisitor) -> None:
    one = visitor()
    one.join()
    page = one.open("/b/free/new")
    page.get_by_role("combobox").select_option("kafka")
    page.get_by_label("제목").fill("반쯤 쓴 글")
    page.get_by_label("내용").fill("여기까지")
    one.open("/b/free")
    for come in (page.go_back, page.reload):
        come()
        expect(page.get_by_label("제목")).to_have_value("반쯤 쓴 글")
        expect(page.get_by_label("내용")).to_have_value("여기까지")
        expect(page.get_by_role("combobox")).to_have_value("kafka")
        expect(page.get_by_role("button", name="불러오기")).to_be_hidden()


def test_a_draft_that_was_passed_over_is_not_lost(visitor: NewVisitor) -> None:
    """Neither it nor what was typed instead."""
    one = visitor()
    one.join()
    one.open("/b/free/new").get_by_label("내용").fill("오래 쓴 글")
    one.open("/b/free")
    one.open("/b/free/new").get_by_label("내용").fill("짧은 글")
    one.open("/b/free")
    page = one.open("/b/free/new")
    page.get_by_role("button", name="불러오기").click()
    expect(page.get_by_label("내용")).to_have_value("오래 쓴 글")
    one.open("/b/free")
    page = one.open("/b/free/new")
    page.get_by_role("button", name="불러오기").click()
    expect(page.get_by_label("내용")).to_have_value("짧은 글")


def test_a_reload_brings_back_no_draft_that_was_passed_over(visitor: NewVisitor) -> None:
    one = visitor()
    one.join()
    path = one.write("글", "지금의 본문")
    one.open(f"{path}/edit").get_by_label("내용").fill("그만둔 생각")
    one.open(path)
    page = one.open(f"{path}/edit")
    page.reload()
    expect(page.get_by_role("button", name="불러오기")).to_be_visible()
    expect(page.get_by_label("내용")).to_have_value("지금의 본문")


def test_a_preview_leaves_nothing_in_the_address(visitor: NewVisitor) -> None:
    one = visitor()
    one.join()
    page = one.open("/b/free/new")
    page.get_by_label("제목").fill("글")
    page.get_by_label("내용").fill("**굵게**")
    one.press("미리보기")
    expect(page.locator("#preview strong")).to_be_in_viewport()
    one.press("등록")
    expect(page).to_have_url(re.compile(r"/a/\d+$"))
