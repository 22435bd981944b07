"""Browser tests of the console's cluster map: an open page shows changes of the running Kafka cluster without a reload.

The console is the site's set of pages about its Kafka cluster. The map has a row for each partition, a column for each broker,
and a "tile" for each replica; below it is a log of events. `followCluster()` and `leave()` are the page's own functions that open
and close its stream of updates.

`board` controls the site's processes, and restarts a killed broker. `transfers(page)` collects the sizes of responses. A test
fails if `complaints`, a visitor's browser console errors, is not empty at its end.

Korean labels: 지금 (now), 10초 (10 seconds), 토픽 찾기 (find a topic), 표시 (show).
"""

import re

import pytest
from board_cli.services import GROUPS
from browser.conftest import NewVisitor
from browser.test_quality import transfers
from browser.visitor import Visitor
from playwright.sync_api import Locator, Page, expect
from running_board import EmbeddedBoard

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
BYTES_MAX, REQUESTS_MAX = 45_000, 5
# Records layout shifts that no user input caused. The event log is exempt, because its lines move down for new ones.
SHIFTS = """new PerformanceObserver((list) => {
  const moved = list.getEntries().filter((one) => !one.hadRecentInput).flatMap((one) => one.sources);
  const others = moved.map((one) => one.node).filter((node) => node && !node.parentElement?.closest(".happened"));
  (window.shifts ??= []).push(...others.map((node) => node.outerHTML ?? node.parentElement?.outerHTML));
}).observe({ type: "layout-shift", buffered: true })"""


def tile(page: Page, broker: int, row: str = "article-topic-0") -> Locator:
    return page.locator(f'[data-key="{row}"] td').nth(broker - 1).locator(".tile")


def leader(page: Page) -> int:
    """The broker that leads the first partition, once all replicas are in sync."""
    expect(page.locator(".state")).to_have_text("모든 파티션의 복제본이 동기화되었습니다.")  # "All replicas are in sync."
    found = [broker for broker in (1, 2, 3) if "leader" in (tile(page, broker).get_attribute("class") or "")]
    return found[0]


def test_map_shows_the_new_leader_after_a_kill_without_layout_shifts(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    page = visitor().open("/console")
    page.evaluate(SHIFTS)
    page.locator("details.folded summary").click()
    page.locator("#topic").focus()
    before = leader(page)
    # The log still shows what other tests have done to this broker.
    earlier = page.locator(".happened li").evaluate_all("lines => lines.map(line => line.dataset.key)")
    happened = page.locator(".happened li" + "".join(f':not([data-key="{key}"])' for key in earlier))
    board.kill(board.layout.broker_name(before))
    expect(tile(page, before)).not_to_have_class(re.compile("leader"))
    expect(page.locator('[data-key="article-topic-0"] .leader')).to_have_count(1)
    expect(happened.filter(has_text=f"브로커 {before} 꺼짐")).to_have_count(1)  # "Broker N down"
    expect(happened.filter(has_text=re.compile(f"리더 {before} → ")).first).to_be_visible()  # "Leader N → "
    expect(happened.filter(has_text=f"브로커 {before} 켜짐")).to_have_count(1)  # "Broker N up"
    # Every five minutes the controller elects the preferred leaders again.
    assert leader(page) != before or happened.filter(has_text=re.compile(rf"리더 \d → {before}")).count()
    # The expanded sections and the keyboard focus are unchanged.
    expect(page.locator("details.folded")).to_have_attribute("open", "")
    expect(page.locator("#topic")).to_be_focused()
    assert page.evaluate("window.shifts ?? []") == []


def test_map_can_be_paused_and_stepped_back_in_time(visitor: NewVisitor) -> None:
    page = visitor().open("/console")
    moment = page.locator("#moment")
    expect(moment).to_have_text("지금")
    page.keyboard.press("p")
    expect(moment).to_have_text(re.compile(r"\d\d:\d\d:\d\d KST에 화면 일시 정지"))  # "Updates paused at ..."
    page.keyboard.press("p")
    expect(moment).to_have_text("지금")
    page.keyboard.press(",")  # "," steps back in time, and "." forward.
    expect(page).to_have_url(re.compile("at="))
    expect(page.get_by_role("link", name="지금")).to_be_visible()
    expect(page.locator(".map tbody tr")).to_have_count(9)
    page.keyboard.press(".")
    page.get_by_role("link", name="지금").click()
    expect(moment).to_have_text("지금")


def expect_marked(page: Page, marked: int | None) -> None:
    """Assert that only this broker's column is highlighted, or none."""
    for broker in (1, 2, 3):
        shadow = re.compile("inset" if broker == marked else "none")
        expect(tile(page, broker).locator("..")).to_have_css("box-shadow", shadow)


def test_digit_key_highlights_a_broker(visitor: NewVisitor) -> None:
    page = visitor().open("/console")
    for broker in (1, 2, 3):
        page.keyboard.press(str(broker))
        expect_marked(page, broker)
    # A new stream sends the whole map again.
    page.evaluate("leave(); document.querySelector('.map').remove(); followCluster()")
    expect_marked(page, 3)
    page.keyboard.press("3")
    expect_marked(page, None)
    page.locator("#topic").press("1")
    expect(page.locator("#topic")).to_have_value("1")
    expect_marked(page, None)


@pytest.mark.parametrize("width", [1280, 360])
def test_map_shows_all_groups_and_the_t_key_toggles_cell_labels(visitor: NewVisitor, width: int) -> None:
    page = visitor(width=width).open("/console")
    page.locator(".map thead th").first.evaluate("cell => cell.scrollIntoView({block: 'center'})")  # It is below the diagram.
    for group in GROUPS:
        expect(page.get_by_role("columnheader", name=group)).to_be_in_viewport(ratio=0.99)
    leading = page.locator(".tile.leader").first
    page.keyboard.press("t")
    expect(leading.locator("span")).to_be_visible()
    expect(leading.locator("b")).to_be_hidden()
    page.keyboard.press("t")
    expect(leading.locator("b")).to_be_visible()


def test_page_reports_a_lost_stream_and_reconnects(visitor: NewVisitor) -> None:
    user = visitor()
    page = user.open("/console")
    page.route("**/live/page?*", lambda route: route.abort())
    page.evaluate("leave(); followCluster()")
    expect(page.locator("#moment")).to_have_text(re.compile(r"연결 끊김, \d\d:\d\d:\d\d KST 기준"))  # "Disconnected, as of ..."
    page.unroute("**/live/page?*")
    expect(page.locator("#moment")).to_have_text("지금")
    user.complaints.clear()


def test_history_and_topic_filter_work_without_javascript(visitor: NewVisitor) -> None:
    page = visitor(script=False).open("/console")
    expect(page.locator(".map tbody tr")).to_have_count(9)
    page.get_by_role("link", name="10초").click()
    expect(page.get_by_role("link", name="지금")).to_be_visible()
    page.get_by_label("토픽 찾기").fill("consumer_offsets")
    page.get_by_role("button", name="표시").click()
    expect(page.locator(".map tbody tr")).to_have_count(50)


def test_first_visit_stays_within_the_request_and_byte_budget(visitor: NewVisitor) -> None:
    user: Visitor = visitor()
    sizes = transfers(user.page)
    user.open("/console")
    expect(user.page.locator(".brokers i")).to_have_count(3)
    assert 1 < len(sizes) <= REQUESTS_MAX
    assert 1000 < sum(sizes) <= BYTES_MAX
