"""Everything by keys alone, also while Hangul is on: a key then says ㅓ instead of j, and only its place on the board counts."""

import re

import pytest
from browser.conftest import NewVisitor
from browser.visitor import Visitor
from playwright.sync_api import expect

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
STOPS = 15
HANGUL = {"KeyJ": "ㅓ", "KeyK": "ㅏ", "KeyC": "ㅊ", "KeyL": "ㅣ", "KeyR": "ㄱ", "KeyU": "ㅕ", "KeyF": "ㄹ"}


def press(one: Visitor, code: str, *, composing: bool = False) -> None:
    """As a Korean keyboard does it."""
    one.page.evaluate(
        "([key, code, isComposing]) => (document.activeElement ?? document.body).dispatchEvent("
        "new KeyboardEvent('keydown', {key, code, isComposing, bubbles: true, cancelable: true}))",
        [HANGUL[code], code, composing],
    )


def test_read_like_and_reply_with_hangul_on(visitor: NewVisitor) -> None:
    one = visitor()
    one.join()
    one.open("/b/free")
    titles = one.page.locator(".posts .t a:first-child")
    press(one, "KeyJ")
    expect(titles.nth(0)).to_be_focused()
    press(one, "KeyJ")
    press(one, "KeyJ")
    press(one, "KeyK")
    expect(titles.nth(1)).to_be_focused()
    one.page.keyboard.press("Enter")
    expect(one.page).to_have_url(re.compile("/a/"))
    press(one, "KeyL")
    expect(one.page.get_by_role("button", name=re.compile("좋아요"))).to_have_attribute("aria-pressed", "true")
    press(one, "KeyR")
    composer = one.page.get_by_label("댓글 쓰기")
    expect(composer).to_be_focused()
    # Letters are letters there.
    one.page.keyboard.type("jjl")
    one.page.keyboard.press("Control+Enter")
    expect(one.comment_of("jjl")).to_be_visible()


def test_collapsed_comments_are_passed_over(visitor: NewVisitor) -> None:
    one = visitor()
    one.join()
    path = one.write("글")
    one.comment(path, "첫 댓글")
    press(one, "KeyJ")
    press(one, "KeyR")
    one.page.keyboard.type("답글")
    one.page.keyboard.press("Control+Enter")
    one.comment_of("답글").wait_for()
    one.comment(path, "둘째 댓글")
    first = one.page.locator(".thread > li").first
    expect(first.get_by_text("답글 1개")).to_be_hidden()
    press(one, "KeyJ")
    press(one, "KeyF")
    expect(first.get_by_text("답글 1개")).to_be_visible()
    press(one, "KeyJ")
    expect(one.comment_of("둘째 댓글").locator("> .by > a:has(time)")).to_be_focused()


def test_write_without_a_mouse(visitor: NewVisitor) -> None:
    one = visitor()
    one.join()
    one.open("/b/free")
    press(one, "KeyC")
    one.page.get_by_label("제목").focus()
    one.page.keyboard.type("키보드로 쓴 글")
    one.page.keyboard.press("Tab")
    expect(one.page.get_by_label("내용")).to_be_focused()
    one.page.keyboard.type("마우스 없이")
    one.page.keyboard.press("Control+Enter")
    expect(one.page.get_by_role("heading", level=1)).to_have_text("키보드로 쓴 글")


def test_keys_rest_while_a_syllable_is_composed(visitor: NewVisitor) -> None:
    one = visitor()
    first = one.open("/b/free").locator(".posts .t a:first-child").first
    press(one, "KeyJ", composing=True)
    expect(first).not_to_be_focused()
    press(one, "KeyJ")
    expect(first).to_be_focused()


def test_what_has_the_focus_is_seen(visitor: NewVisitor) -> None:
    """On each of the first stops of every page."""
    one = visitor()
    for name, path in one.paths().items():
        one.open(path)
        for stop in range(STOPS):
            one.page.keyboard.press("Tab")
            focused = one.page.locator(":focus-visible")
            expect(focused, f"{name}, stop {stop}").to_have_css("outline-style", "solid")
            expect(focused).to_have_css("outline-width", "2px")
            expect(focused).to_be_in_viewport()
