"""Browser tests of every page's accessibility, download size and width, in both languages and themes, at two widths.

`further_paths()` adds the members' pages, and `staff_paths()` the staff's. `violations(page)` lists the accessibility faults that
axe finds, and `small_targets(page)` the controls that are too small for a finger.
"""

import re

import pytest
from browser.accessibility import small_targets, violations
from browser.conftest import NewVisitor
from browser.visitor import Theme, Visitor
from playwright.sync_api import Page, expect
from repeats import soak_after
from running_board import EmbeddedBoard

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
LIST_BYTES_MAX, ARTICLE_BYTES_MAX = 45_000, 50_000
FIRST_REQUESTS_MAX = 5
PHONE = 360
# The first two have every theme, width and language between them, and all four have each width in each theme and each language.
PROFILES = [("light", 1280, "ko"), ("dark", 360, "en"), ("light", 360, "ko"), ("dark", 1280, "en")]
# Loads another page's HTML into the open one, without its script. Loading axe again would take longer than its checks.
LOAD_IN_PLACE = """async path => {
    const answer = await fetch(path);
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    [document.title, document.body] = [page.title, page.body];
    return answer.status;
}"""


@pytest.mark.parametrize(("theme", "width", "language"), soak_after(2, PROFILES))
def test_guest_pages_are_accessible_and_do_not_scroll_sideways(
    visitor: NewVisitor, theme: Theme, width: int, language: str
) -> None:
    user = visitor(theme=theme, width=width, language=language)
    for name, path in user.paths().items():
        page = user.open(path)
        assert page.locator("html").get_attribute("lang") == language
        assert violations(page) == [], name
        assert width > PHONE or small_targets(page) == [], name
        assert page.evaluate("document.documentElement.scrollWidth") <= width, name


@pytest.mark.parametrize(("theme", "width", "language"), soak_after(1, sorted(PROFILES)))
def test_member_and_staff_pages_are_accessible_and_do_not_scroll_sideways(
    visitor: NewVisitor, board: EmbeddedBoard, theme: Theme, width: int, language: str
) -> None:
    staff, user = visitor(script=False), visitor(theme=theme, width=width, language=language)
    paths = staff.paths()
    board.must("token", staff.join(), "--staff", "--existing")  # Signs up, and makes that account staff.
    # A member with a report in the queue. The person of `paths` may be staff, for whom some pages do not exist.
    member = visitor(script=False)
    paths["person"] = f"/u/{member.join()}"
    member.open(member.further_paths(paths)["report"])
    member.press("신고")  # "Report"
    user.is_also(staff)  # Copies the staff's session cookie.
    page = user.open("/settings")
    for name, path in (user.further_paths(paths) | user.staff_paths(paths)).items():
        assert page.evaluate(LOAD_IN_PLACE, path) == 200, name
        assert violations(page) == [], name
        assert width > PHONE or small_targets(page) == [], name
        assert page.evaluate("document.documentElement.scrollWidth") <= width, name


def test_a_link_that_is_scrolled_under_the_header_is_no_violation(visitor: NewVisitor) -> None:
    page = visitor(width=PHONE).open("/console/topics/article-topic/0")
    link = page.locator("main li[data-key] a").first
    link.evaluate("""link => {
        const headerBottom = document.querySelector(".top").offsetHeight;
        scrollTo({top: link.getBoundingClientRect().bottom + scrollY - headerBottom - 8, behavior: "instant"});
    }""")
    scrolled = page.evaluate("scrollY")
    assert scrolled > 0
    assert violations(page) == []
    assert page.evaluate("scrollY") == scrolled


@pytest.mark.parametrize(("name", "most"), [("list", LIST_BYTES_MAX), ("post", ARTICLE_BYTES_MAX)])
def test_first_visit_stays_within_the_request_and_byte_budget(visitor: NewVisitor, name: str, most: int) -> None:
    path = visitor().paths()[name]
    user = visitor()
    sizes = transfers(user.page)
    load(user, path)
    assert 1 < len(sizes) <= FIRST_REQUESTS_MAX
    assert 1000 < sum(sizes) <= most
    again = transfers(user.page)
    load(user, path)
    # On a second visit only the HTML is transferred. A post's page also asks how far its Kafka event has been processed.
    assert len([size for size in again if size]) == 1 + (name == "post")


def load(user: Visitor, path: str) -> None:
    """Open a page and wait for all its requests. A post's trace is fetched after rendering, so the network can be idle before."""
    user.open(path)
    expect(user.page.locator("[data-way]:not(:has(.way-steps))")).to_have_count(0)
    user.page.wait_for_load_state("networkidle")


def transfers(page: Page) -> list[int]:
    """Return a list that collects the size of each response from now on, except uploads and the endless event stream."""
    sizes: list[int] = []
    asked: set[str] = set()
    session = page.context.new_cdp_session(page)
    session.send("Network.enable")

    def note(event: dict) -> None:
        if event.get("type") != "EventSource" and not re.search("^data:|/pictures?/", event["request"]["url"]):
            asked.add(event["requestId"])

    session.on("Network.requestWillBeSent", note)
    session.on(
        "Network.loadingFinished",
        lambda event: event["requestId"] in asked and sizes.append(int(event["encodedDataLength"])),
    )
    return sizes


def test_seeded_board_has_a_full_page_of_posts(visitor: NewVisitor) -> None:
    user = visitor()
    user.open("/b/free")
    assert user.page.locator(".posts li").count() >= 30
