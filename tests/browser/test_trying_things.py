"""Browser tests of the console's actions. Each is driven by its button, and its effect is read from the cluster."""

from concurrent.futures import ThreadPoolExecutor

import log_guard
import pytest
from board_cli.running.clients.groups import group_positions
from board_cli.services import BUILT_IN_GROUPS
from browser.accessibility import violations
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD, Visitor
from playwright.sync_api import expect
from running_board import EmbeddedBoard
from tinykraft_cluster.values import Position, total_lag
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


def popular(board: EmbeddedBoard) -> list[Position]:
    with ThreadPoolExecutor(1) as thread:  # Playwright's event loop occupies this thread.
        positions = thread.submit(group_positions, board.bootstrap_servers).result()
    return [position for position in positions if position.group == "popular"]


def has_no_consumer(board: EmbeddedBoard) -> bool:
    return {position.member for position in popular(board)} == {None}


def wait_until_caught_up(board: EmbeddedBoard, consumers: int) -> None:
    def is_caught_up() -> bool:
        positions = popular(board)
        owners = {position.member for position in positions}
        return None not in owners and len(owners) == consumers and total_lag(positions) == 0

    wait_until(is_caught_up, f"no lag, and the partitions on {consumers} consumers")


def follow(user: Visitor, link: str) -> None:
    user.page.locator("main").get_by_role("link", name=link).last.click()


def test_a_guest_signs_up_makes_popular_lag_and_clears_it(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    user = visitor(language="en", width=360)
    user.open("/console").locator(".try").get_by_role("link", name="popular").click()
    follow(user, "Sign up to use these buttons")
    user.page.locator("main [name=name]").fill("trying-things")
    user.page.locator("main [name=password]").fill(PASSWORD)
    user.press("Sign up")
    onlooker = visitor(language="en").open("/console/groups/popular")

    user.press("Stop the worker")
    user.press("Start traffic")
    expect(user.page.get_by_text("Sample traffic was started")).to_be_visible()
    expect(onlooker.get_by_role("button", name="Start the worker")).to_be_disabled()
    wait_until(lambda: has_no_consumer(board) and total_lag(popular(board)), "lag without a consumer")
    user.page.get_by_text("The same in a terminal").click()
    assert violations(user.page) == []
    assert user.page.evaluate("document.documentElement.scrollWidth <= innerWidth")

    user.press("Stop traffic")
    user.press("Start the worker")
    user.press("Add a consumer")
    wait_until_caught_up(board, consumers=2)
    user.open("/learn/5")
    follow(user, "End it first")
    user.press("popular: Remove the consumer")
    wait_until_caught_up(board, consumers=1)


def test_staff_reset_rebuild_and_send_a_broken_record_without_javascript(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    log_guard.expect("*-worker", "dead letter from comment-topic-.*it is not JSON")
    staff = visitor(language="en", script=False)
    board.must("staff", staff.join())
    wait_until_caught_up(board, consumers=1)
    page = staff.open("/console/groups/popular")
    follow(staff, "Reset offsets")
    page.get_by_label("Reset to").select_option("offset")
    page.get_by_label("Offset", exact=True).fill("1")
    staff.press("Preview")
    expect(page.locator("[data-label='New offset']").first).to_have_text("1")
    staff.press("Reset to these offsets")
    expect(page.get_by_role("alert")).to_contain_text("Stop its consumers first")

    staff.press("Stop the worker")
    wait_until(lambda: has_no_consumer(board), "a group without members")
    staff.press("Reset to these offsets")
    wait_until(lambda: {position.committed for position in popular(board)} == {1}, "the new offsets")
    staff.press("Start the worker")
    wait_until_caught_up(board, consumers=1)

    follow(staff, "Reset offsets")
    staff.press("Rebuild")
    page.wait_for_url("**/console/groups/popular")
    wait_until(lambda: page.reload() and page.get_by_text("The rebuild has finished.").count(), "the rebuild")

    staff.open("/console/topics/comment-topic")
    follow(staff, "Send a record")
    staff.press("Send the record")
    expect(page.get_by_text("The record is in the log")).to_contain_text("comment-topic-")
    for group in BUILT_IN_GROUPS:
        drop = page.locator(f"form[action*='/comment-topic.{group}.dlt/'] [value=drop]")
        wait_until(lambda drop=drop: staff.open("/console/dead-letters") and drop.count(), f"the dead letter of {group}")
        drop.click()
        page.wait_for_url("**/dead-letters?done=drop")
