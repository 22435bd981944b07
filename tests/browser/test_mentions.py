"""Browser test of autocompleting an @mention of a member, with the keyboard and with a Korean input method.

`violations(page)` lists accessibility faults.

Korean labels: 댓글 쓰기 (write a comment), 등록 (submit).
"""

import pytest
from browser.accessibility import violations
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD
from playwright.sync_api import expect

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


def test_a_completed_name_is_linked_and_notified(visitor: NewVisitor) -> None:
    writer, named = visitor(width=360), visitor()
    for name in ("탁지훈", "탁지훈(총무)", "Zoë O'Brien"):
        assert named.page.request.post("/v1/accounts", data={"name": name, "password": PASSWORD}).ok
    named.log_in("Zoë O'Brien", PASSWORD)
    writer.join()
    writer.write(f"글 {writer.name}")
    page = writer.page
    page.wait_for_load_state()
    field, options = page.get_by_label("댓글 쓰기"), page.locator(".suggestions > *")
    field.press_sequentially("@탁")
    input_method = page.context.new_cdp_session(page)
    # While 지훈 is being typed, the input method briefly shows 짛 (지 with the ㅎ of the next syllable). That must match too.
    input_method.send("Input.imeSetComposition", {"text": "짛", "selectionStart": 1, "selectionEnd": 1})
    expect(options).to_have_text(["탁지훈", "탁지훈(총무)"])
    assert violations(page) == []
    options.last.click()
    expect(field).to_have_value("@탁지훈(총무) ")

    page.keyboard.insert_text("@zoe o")  # Case and accents are ignored.
    expect(options).to_have_text(["Zoë O'Brien"])
    page.keyboard.press("Enter")
    page.keyboard.insert_text("@탁지")
    expect(options).to_have_count(2)
    page.keyboard.press("ArrowDown")
    expect(options.last).to_have_attribute("aria-selected", "true")
    # The open list must neither cover the button nor move it when it closes.
    writer.press("등록")
    expect(page.locator("a.mention")).to_have_text(["@탁지훈(총무)", "@Zoë O'Brien"])
    expect(named.page.locator("[data-unseen]")).to_have_text("1")  # The badge of unseen notifications.
