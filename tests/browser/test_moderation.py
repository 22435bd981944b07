"""Browser test of moderation: a spammer is reported and blocked, and staff remove the spam on a phone without JavaScript.

`board.must(...)` runs a `./board` command, here to make an account staff.

Korean labels: 신고 (report), 글로 돌아가기 (back to the post), 사유 (reason), 숨기기 (hide), 관리 (moderate), 숨김 해제 (unhide),
차단 (block), 차단 해제 (unblock), 모두 삭제 (delete everything), 정지 (suspend), 로그인 (log in).
"""

import pytest
from browser.conftest import NewVisitor
from playwright.sync_api import expect
from running_board import EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


def test_saving_one_setting_keeps_what_was_typed_in_the_others(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    staff = visitor(language="en")
    board.must("token", staff.join(), "--staff", "--existing")
    page = staff.open("/mod/settings")
    page.locator("#rules textarea").fill("Be kind")
    page.get_by_label("Mail password").fill("not for the storage")
    page.locator("#mail [name=host]").fill("smtp.example.org")
    assert "not for the storage" not in page.evaluate("JSON.stringify(sessionStorage)")
    page.locator("#look").get_by_role("button", name="Save").click()
    expect(page.locator("#look")).to_contain_text("have been saved")
    expect(page.locator("#rules textarea")).to_have_value("Be kind")
    expect(page.locator("#mail [name=host]")).to_have_value("smtp.example.org")
    page.locator("#mail").get_by_role("button", name="Undo these changes").click()
    page.reload()
    expect(page.get_by_text("not saved yet")).to_have_count(1)
    expect(page.locator("#mail [name=host]")).to_have_value("")


def test_a_spammer_is_reported_and_removed(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    member, spammer, staff = visitor(), visitor(script=False), visitor(script=False, width=360)
    # The staff account signs up first, because a site's first account becomes staff in any case.
    board.must("token", staff.join(), "--staff", "--existing")
    member.join()
    spam = f"싸게 팝니다 {spammer.join()}"  # "For sale, cheap"
    path = member.write(f"모임 안내 {member.name}")
    spammer.comment(path, spam)

    # The member reports the comment. Staff hide it and restore it, and the member's open page shows both without a reload.
    member.choose("신고", comment=spam)
    member.press("신고")
    member.page.get_by_role("link", name="글로 돌아가기").click()
    card = staff.open("/mod").locator(".case", has_text=spam)
    card.get_by_label("사유").fill("광고")
    card.get_by_role("button", name="숨기기").click()
    expect(staff.page.locator("main")).not_to_contain_text(spam)
    # "Hidden by staff. Reason: advertising"
    expect(member.page.locator(".thread")).to_contain_text("운영진이 숨긴 댓글입니다. 사유: 광고")
    expect(member.page.locator(".thread")).not_to_contain_text(spam)
    staff.open(path)
    staff.choose("관리", comment=spam)
    staff.press("숨김 해제")
    expect(member.comment_of(spam)).to_be_visible()

    # The member blocks the spammer. Of two new posts, the banner (.news) then announces only the staff's.
    member.open(f"/u/{spammer.name}")
    member.press("차단")
    member.page.get_by_role("button", name="차단 해제").wait_for()
    member.open("/b/django")
    spammer.write(spam, board="django")
    staff.write(f"안내 {staff.name}", board="django")
    expect(member.page.locator(".news")).to_contain_text("1")
    wait_until(lambda: spam in staff.open("/b/django").content(), "the spam in the list")
    expect(member.page.locator(".news")).to_contain_text("1")
    expect(member.open("/b/django").locator("main")).not_to_contain_text(spam)

    # Staff suspend the spammer and delete all their texts, which also logs the spammer out.
    staff.open(f"/mod/u/{spammer.name}").get_by_label("사유").first.fill("스팸")
    staff.page.get_by_label("모두 삭제").check()
    staff.press("정지")
    expect(staff.page.locator("main")).to_contain_text("정지되었습니다")  # "has been suspended"
    # "1 post, 1 comment"
    wait_until(lambda: "글 1개, 댓글 1개" in staff.open(f"/mod/u/{spammer.name}").content(), "the end of the removal")
    wait_until(lambda: spam not in spammer.open("/b/django").content(), "a list without the spam")
    expect(spammer.page.get_by_role("link", name="로그인", exact=True)).to_be_visible()
    # The public moderation log has the three decisions.
    expect(spammer.open("/modlog").locator(".entries li", has_text=spammer.name)).to_have_count(3)


def test_deleting_a_reported_post_erases_its_copy(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    author, member, staff = visitor(), visitor(language="en"), visitor(language="en")
    board.must("token", staff.join(), "--staff", "--existing")
    member.join()
    title = f"Call {author.join()} at 010-5555-0100"
    member.open(author.write(title).replace("/a/", "/report/article/"))
    member.page.get_by_label("Reason").select_option("privacy")
    member.press("Report")
    card = staff.open("/mod").locator(".case", has_text=title)
    card.get_by_role("link", name="Delete").click()
    expect(staff.page.get_by_label("Erase the copies")).to_be_checked()
    staff.press("Delete")
    for path in ("/mod", "/mod/closed"):
        expect(staff.open(path).locator("main")).not_to_contain_text(title)
