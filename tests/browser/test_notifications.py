"""Browser test of notifications: the badge on an open page, the notification list, and jumping to new comments.

`violations(page)` lists accessibility faults.
"""

import pytest
from browser.accessibility import violations
from browser.conftest import NewVisitor
from playwright.sync_api import expect
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


def test_comment_updates_the_authors_badge_and_shortcuts_jump_to_new_comments(visitor: NewVisitor) -> None:
    author, other = visitor(width=360), visitor(script=False)
    author.join()
    title = f"글 {author.name}"
    path = author.write(title)
    page = author.open("/rules")
    place = page.locator(".bell").bounding_box()
    other.join()
    # A "first comment", and a "second comment" that mentions the author. The badge counts both without moving the bell.
    other.comment(path, "첫 댓글")
    other.comment(path, f"@{author.name}님 둘째 댓글")
    expect(page.locator("[data-unseen]")).to_have_text("2")
    assert page.locator(".bell").bounding_box() == place
    expect(other.page.locator("[data-unseen]")).to_be_empty()

    page.get_by_role("link", name="알림 2").click()  # "Notifications 2"
    # "1 mention of me", "1 comment on my post"
    expect(page.locator(".notes b")).to_have_text(["나를 언급 1회", "내 글에 댓글 1개"])
    expect(page.locator("[data-unseen]")).to_be_empty()
    assert violations(page) == []
    assert page.evaluate("document.documentElement.scrollWidth") <= 360

    # The list shows "+2" new comments, and its link leads to the first of them.
    row = page.locator(".posts li", has_text=title)
    wait_until(lambda: author.open("/b/free") and row.locator(".plus", has_text="+2").count(), "the mark in the list")
    row.get_by_role("link", name=title).click()
    expect(page.locator(".thread li.new:target")).to_contain_text("첫 댓글")
    page.wait_for_load_state()
    for text in ("둘째 댓글", "첫 댓글"):
        page.keyboard.press("n")  # Jumps to the next new comment, and wraps around.
        expect(page.locator(".thread li.new:has(:focus)")).to_contain_text(text)
