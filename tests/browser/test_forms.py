"""Browser tests of what JavaScript adds to forms: the scroll position is kept, and drafts are saved until they are sent.

A form with a saved draft offers a button to restore it. The typed Korean texts are arbitrary.

Korean labels: 답글 (reply), 취소 (cancel), 댓글 쓰기 (write a comment), 등록 (submit), 불러오기 (restore the draft),
닉네임 (user name), 비밀번호 (password), 로그인하고 등록 (log in and submit), 내용 (content), 제목 (title), 미리보기 (preview),
좋아요 (likes), 님에게 답글 (reply to).
"""

import re

import pytest
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD
from playwright.sync_api import expect

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


def test_like_keeps_the_url_and_scroll_position(visitor: NewVisitor) -> None:
    user = visitor()
    user.join()
    user.write("긴 글", "\n\n".join(f"{number}번째 문단" for number in range(60)))
    user.page.get_by_role("button", name="좋아요 0").scroll_into_view_if_needed()
    address, place = user.page.url, user.page.evaluate("scrollY")
    user.page.get_by_role("button", name="좋아요 0").click()
    expect(user.page.get_by_role("button", name="좋아요 1")).to_be_focused()
    assert place > 0 and (user.page.url, user.page.evaluate("scrollY")) == (address, place)


def test_reply_form_names_the_parent_author_and_can_be_cancelled(visitor: NewVisitor) -> None:
    user = visitor()
    user.join()
    user.comment(user.write("글"), "첫 댓글")
    reply = user.page.get_by_role("link", name="답글")
    reply.click()
    expect(user.page.get_by_label(f"{user.name} 님에게 답글")).to_be_focused()
    user.page.keyboard.press("Escape")
    expect(reply).to_be_focused()
    reply.click()
    user.press("취소")
    user.page.get_by_label("댓글 쓰기").fill("둘째 댓글")
    user.press("등록")
    expect(user.comment_of("첫 댓글").locator("ol")).to_have_count(0)  # The second comment is no reply to the first.


@pytest.mark.ci
def test_a_draft_is_kept_until_it_is_sent(visitor: NewVisitor) -> None:
    """Also when the page is left at once, and when the session has expired by the time that it is sent."""
    user = visitor()
    user.join()
    path = user.write("글")
    user.page.get_by_label("댓글 쓰기").press_sequentially("급히 쓴 댓글")
    user.open("/b/free")
    user.open(path)
    user.press("불러오기")
    user.page.context.clear_cookies(name=re.compile("^session_"))  # The session expires.
    user.press("등록")
    user.page.get_by_label("닉네임").fill(user.name)
    user.page.get_by_label("비밀번호").fill(PASSWORD)
    user.press("로그인하고 등록")
    expect(user.comment_of("급히 쓴 댓글")).to_be_visible()
    user.open(path)
    expect(user.page.get_by_role("button", name="불러오기")).to_be_hidden()


def test_draft_offer_does_not_interfere_with_typing(visitor: NewVisitor) -> None:
    """Tab and space must not restore the draft by accident, and restoring must not overwrite typed text."""
    user = visitor()
    user.join()
    user.open("/b/free/new").get_by_label("내용").fill("지난번에 쓰던 글")
    user.open("/b/free")
    page = user.open("/b/free/new")
    restore, title, text = page.get_by_role("button", name="불러오기"), page.get_by_label("제목"), page.get_by_label("내용")
    expect(restore).to_be_visible()
    place = title.bounding_box()
    title.press_sequentially("새")
    expect(restore).to_be_hidden()
    assert title.bounding_box() == place
    page.keyboard.press("Tab")
    expect(text).to_be_focused()
    page.keyboard.press("Tab")
    expect(page.locator(".poll summary")).to_be_focused()
    page.keyboard.press("Tab")
    expect(page.get_by_role("button", name="등록")).to_be_focused()
    # A user who overlooked the offer deletes the typed word and can still restore the draft, also later.
    title.fill("")
    expect(restore).to_be_visible()
    user.open("/b/free")
    user.open("/b/free/new")
    restore.click()
    expect(text).to_have_value("지난번에 쓰던 글")
    expect(restore).to_be_hidden()


def test_back_button_restores_the_form_without_a_prompt(visitor: NewVisitor) -> None:
    user = visitor()
    user.join()
    page = user.open("/b/free/new")
    page.get_by_role("combobox").select_option("kafka")
    page.get_by_label("제목").fill("반쯤 쓴 글")
    page.get_by_label("내용").fill("여기까지")
    user.open("/b/free")
    for come in (page.go_back, page.reload):
        come()
        expect(page.get_by_label("제목")).to_have_value("반쯤 쓴 글")
        expect(page.get_by_label("내용")).to_have_value("여기까지")
        expect(page.get_by_role("combobox")).to_have_value("kafka")
        expect(page.get_by_role("button", name="불러오기")).to_be_hidden()


def test_ignored_draft_is_not_lost(visitor: NewVisitor) -> None:
    """Both the ignored draft and the text that was typed instead are kept."""
    user = visitor()
    user.join()
    user.open("/b/free/new").get_by_label("내용").fill("오래 쓴 글")
    user.open("/b/free")
    user.open("/b/free/new").get_by_label("내용").fill("짧은 글")
    user.open("/b/free")
    page = user.open("/b/free/new")
    page.get_by_role("button", name="불러오기").click()
    expect(page.get_by_label("내용")).to_have_value("오래 쓴 글")
    user.open("/b/free")
    page = user.open("/b/free/new")
    page.get_by_role("button", name="불러오기").click()
    expect(page.get_by_label("내용")).to_have_value("짧은 글")


def test_reload_does_not_restore_an_ignored_draft(visitor: NewVisitor) -> None:
    user = visitor()
    user.join()
    path = user.write("글", "지금의 본문")
    user.open(f"{path}/edit").get_by_label("내용").fill("그만둔 생각")
    user.open(path)
    page = user.open(f"{path}/edit")
    page.reload()
    expect(page.get_by_role("button", name="불러오기")).to_be_visible()
    expect(page.get_by_label("내용")).to_have_value("지금의 본문")


def test_preview_leaves_no_fragment_in_the_url(visitor: NewVisitor) -> None:
    user = visitor()
    user.join()
    page = user.open("/b/free/new")
    page.get_by_label("제목").fill("글")
    page.get_by_label("내용").fill("**굵게**")
    user.press("미리보기")
    expect(page.locator("#preview strong")).to_be_in_viewport()
    user.press("등록")
    expect(page).to_have_url(re.compile(r"/a/\d+$"))


@pytest.mark.parametrize("script", [True, False], ids=["with JavaScript", "without JavaScript"])
def test_a_repeated_comment_is_posted_and_back_does_not_offer_the_sent_one_again(visitor: NewVisitor, script: bool) -> None:
    user = visitor(script=script)
    user.join()
    path = user.write(f"글 {user.name}")
    user.comment(path, "고맙습니다")
    page, box = user.page, user.page.get_by_label("댓글 쓰기")
    user.open("/b/free")
    page.go_back()
    page.go_back()
    expect(box).to_have_value("")
    page.reload()
    box.fill("고맙습니다")
    user.press("등록")
    expect(page.locator(".thread .prose")).to_have_text(["고맙습니다"] * 2)


def test_back_keeps_an_unsent_comment_without_javascript(visitor: NewVisitor) -> None:
    user = visitor(script=False)
    user.join()
    user.write(f"글 {user.name}")
    box = user.page.get_by_label("댓글 쓰기")
    box.fill("쓰던 댓글")
    user.open("/b/free")
    user.page.go_back()
    expect(box).to_have_value("쓰던 댓글")
