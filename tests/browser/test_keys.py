"""Browser tests of keyboard shortcuts. With a Korean layout the J key types ㅓ, so shortcuts use the physical key code.

The shortcuts are J and K (next and previous), L (like), R (reply), F (collapse a comment) and C (new post).

Korean labels: 댓글 쓰기 (write a comment), 답글 (reply), 제목 (title), 내용 (content), 좋아요 (like), 답글 1개 (1 reply, which a
collapsed comment shows).
"""

import re

import pytest
from browser.conftest import NewVisitor
from browser.visitor import Visitor
from playwright.sync_api import expect

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
STOPS = 15  # The number of tab stops to check on each page.
# The letter that each key types with the Korean layout.
HANGUL = {"KeyJ": "ㅓ", "KeyK": "ㅏ", "KeyC": "ㅊ", "KeyL": "ㅣ", "KeyR": "ㄱ", "KeyU": "ㅕ", "KeyF": "ㄹ"}


def press(user: Visitor, code: str, *, composing: bool = False) -> None:
    """Send a key event as a keyboard with the Korean layout does."""
    user.page.evaluate(
        "([key, code, isComposing]) => (document.activeElement ?? document.body).dispatchEvent("
        "new KeyboardEvent('keydown', {key, code, isComposing, bubbles: true, cancelable: true}))",
        [HANGUL[code], code, composing],
    )


def test_shortcuts_read_like_and_reply_with_the_korean_layout(visitor: NewVisitor) -> None:
    user = visitor()
    user.join()
    user.open("/b/free")
    titles = user.page.locator(".posts .t a:first-child")
    press(user, "KeyJ")
    expect(titles.nth(0)).to_be_focused()
    press(user, "KeyJ")
    press(user, "KeyJ")
    press(user, "KeyK")
    expect(titles.nth(1)).to_be_focused()
    user.page.keyboard.press("Enter")
    expect(user.page).to_have_url(re.compile("/a/"))
    press(user, "KeyL")
    expect(user.page.get_by_role("button", name=re.compile("좋아요"))).to_have_attribute("aria-pressed", "true")
    press(user, "KeyR")
    composer = user.page.get_by_label("댓글 쓰기")
    expect(composer).to_be_focused()
    # In a text field, shortcut keys type letters.
    user.page.keyboard.type("jjl")
    user.page.keyboard.press("Control+Enter")
    expect(user.comment_of("jjl")).to_be_visible()


def test_shortcuts_skip_collapsed_comments(visitor: NewVisitor) -> None:
    user = visitor()
    user.join()
    path = user.write("글")
    user.comment(path, "첫 댓글")
    press(user, "KeyJ")
    press(user, "KeyR")
    user.page.keyboard.type("답글")
    user.page.keyboard.press("Control+Enter")
    user.comment_of("답글").wait_for()
    user.comment(path, "둘째 댓글")
    first = user.page.locator(".thread > li").first
    expect(first.get_by_text("답글 1개")).to_be_hidden()
    press(user, "KeyJ")
    press(user, "KeyF")
    expect(first.get_by_text("답글 1개")).to_be_visible()
    press(user, "KeyJ")
    expect(user.comment_of("둘째 댓글").locator("> .by > a:has(time)")).to_be_focused()


def test_post_can_be_written_without_a_mouse(visitor: NewVisitor) -> None:
    user = visitor()
    user.join()
    user.open("/b/free")
    press(user, "KeyC")
    user.page.get_by_label("제목").focus()
    user.page.keyboard.type("키보드로 쓴 글")
    user.page.keyboard.press("Tab")
    expect(user.page.get_by_label("내용")).to_be_focused()
    user.page.keyboard.type("마우스 없이")
    user.page.keyboard.press("Control+Enter")
    expect(user.page.get_by_role("heading", level=1)).to_have_text("키보드로 쓴 글")


def test_shortcuts_are_ignored_while_a_syllable_is_composed(visitor: NewVisitor) -> None:
    user = visitor()
    first = user.open("/b/free").locator(".posts .t a:first-child").first
    press(user, "KeyJ", composing=True)
    expect(first).not_to_be_focused()
    press(user, "KeyJ")
    expect(first).to_be_focused()


def test_focused_element_has_a_visible_outline(visitor: NewVisitor) -> None:
    """Checks the first tab stops of every page."""
    user = visitor()
    for name, path in user.paths().items():
        user.open(path)
        for stop in range(STOPS):
            user.page.keyboard.press("Tab")
            focused = user.page.locator(":focus-visible")
            expect(focused, f"{name}, stop {stop}").to_have_css("outline-style", "solid")
            expect(focused).to_have_css("outline-width", "2px")
            expect(focused).to_be_in_viewport()
