"""A poll on a phone, from its form to the attendance list. The labels are Korean, the board's default language."""

import pytest
from browser.accessibility import small_targets, violations
from browser.conftest import NewVisitor
from playwright.sync_api import expect


@pytest.mark.soak
def test_a_restored_poll_takes_votes_without_javascript(visitor: NewVisitor) -> None:
    author, voter = visitor(width=390), visitor(width=390, script=False)
    author.join()
    name = voter.join()
    page = author.open("/b/free/new")
    page.locator(".poll summary").click()
    page.get_by_label("항목").fill("토요일\n일요일\n=1+1")  # Options.
    page.get_by_label("선택 방식").select_option("1")  # Several choices.
    page.get_by_label("마감 시각").fill("2999-01-01T09:00")  # Closing time.
    page.evaluate("saveAll()")
    page.reload()  # The draft comes back.
    expect(page.get_by_label("항목")).to_be_visible()
    assert small_targets(page) == violations(page) == []
    path = author.send_post("누가 와요?", "산행")

    poll = voter.open(path).locator("#poll")
    expect(poll).to_contain_text("2999-01-01 09:00")
    voter.press("투표하기")  # Vote.
    expect(poll.get_by_role("alert")).to_contain_text("항목을 선택")  # Choose an option.
    for option in ("토요일", "=1+1"):
        poll.get_by_label(option).check()
    voter.press("투표하기")
    expect(poll.get_by_text(name)).to_have_count(2)

    author.open(path)
    assert small_targets(page) == violations(page) == []
    rows = page.request.get(page.get_by_role("link", name="CSV").get_attribute("href")).body().decode("utf-8-sig").splitlines()
    assert rows[1:] == [f'"{name}","토요일"', f'"{name}","\'=1+1"']
    voter.press("투표 취소")  # Withdraw.
    expect(poll.get_by_text(name)).to_have_count(0)
