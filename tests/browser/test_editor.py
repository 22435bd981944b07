"""Browser tests of the editor's formatting buttons and preview.

Korean labels: 굵게 (bold), 기울임 (italic), 코드 (code), 링크 (link), 인용 (quote), 목록 (list), 미리보기 (preview), 저장 (save),
저장 취소 (unsave).
"""

import pytest
from browser.conftest import NewVisitor
from playwright.sync_api import expect

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
# The button, the text with its selection in «», and what it becomes.
MARKED = (
    ("굵게", "a «word »b", "a **word** b"),
    ("굵게", "a **«word»** b", "a word b"),
    ("굵게", "«- one\n\ntwo»", "- **one**\n\n**two**"),
    ("기울임", "**«word»**", "***word***"),
    ("기울임", "w«or»d", "*word*"),
    ("코드", "a\n  «b\nc»", "a\n```\n  b\nc\n```"),
    ("링크", "«문서»", "[문서](https://)"),
    ("인용", "«a\nb»\nc", "> a\n> b\nc"),
    ("목록", "a\n- b«»", "a\nb"),
)


def test_formatting_buttons_can_be_undone_and_keep_a_syllable_being_composed(visitor: NewVisitor) -> None:
    user = visitor()
    user.join()
    user.write("글", "본문")
    page, box = user.page, user.page.locator("#composer textarea")
    for button, before, after in MARKED:
        typed = before.replace("«", "").replace("»", "")
        box.fill(typed)
        # Minus one for the removed «.
        box.evaluate("(box, at) => box.setSelectionRange(...at)", [before.index("«"), before.index("»") - 1])
        user.press(button)
        expect(box).to_have_value(after)
        page.keyboard.press("Control+z")
        expect(box).to_have_value(typed)

    box.fill("")
    # Press a button while a Korean input method is still composing the syllable 한.
    page.context.new_cdp_session(page).send("Input.imeSetComposition", {"text": "한", "selectionStart": 1, "selectionEnd": 1})
    user.press("굵게")
    page.keyboard.insert_text("글자")
    expect(box).to_have_value("한**글자**")
    # Reach the list button with the keyboard.
    for key in ("Shift+Tab", "ArrowLeft", "ArrowLeft", "Enter"):  # past the button for code
        page.keyboard.press(key)
    expect(box).to_have_value("- 한**글자**")

    # Neither a preview nor saving (bookmarking) the post reloads the page, so the typed text stays.
    box.fill("**굵게**")
    address = page.url
    user.press("미리보기")
    expect(page.locator("#composer #preview strong")).to_have_text("굵게")
    user.choose("저장")
    expect(page.get_by_role("button", name="저장 취소")).to_be_focused()
    assert (page.url, box.input_value()) == (address, "**굵게**")
