"""Browser tests of page layout: dimensions, layout shifts during loading, and a post with 500 comments.

Korean labels: 좁게 (compact), 다음 댓글 (next comments), 저장 (save).
"""

import re

import pytest
from browser.conftest import NewVisitor
from browser.visitor import Visitor
from playwright.sync_api import Page, expect
from repeats import soak_after
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
TOLERANCE_PX = 4
# Limits on the size of a page. Layout time grows with each element, and beyond these it is noticeable on a slow phone.
ELEMENTS_MAX = 1600
COMMENTS, COMMENTS_A_PAGE = 500, 100
CROWDED_TITLE = "점심 뭐 드셨어요? 적고 가세요"  # The sample post with 500 comments.
LISTED_PAGES = range(1, 11)  # Its place among the board's hundred sample posts depends on the time of seeding.
# A slow phone parses a page in several parts, and could show each.
CPU_SLOWDOWN = 6


WIDTHS = (360, 1280)
ROW_PX, TAP_TARGET_PX = 64, 44
# Returns [left, right, top, height] of each visible element.
BOXES = """found => found.map(one => one.getBoundingClientRect()).filter(box => box.width > 0)
    .map(box => [box.left, box.right, box.top, box.height])"""
# Records every layout shift from the start, with the elements that moved. The page is made to believe that it is hidden, so that
# live updates from other tests cannot change it.
WATCH_SHIFTS = """
Object.defineProperty(document, "hidden", {value: true});
window.shifts = [];
const said = ({node}) => node?.outerHTML ?? node?.textContent ?? "what is gone";
new PerformanceObserver((list) => shifts.push(...list.getEntries().map((shift) => shift.sources.map(said))))
    .observe({type: "layout-shift", buffered: true});
"""


@pytest.mark.parametrize("width", WIDTHS)
def test_list_rows_have_the_designed_height_and_aligned_columns(visitor: NewVisitor, width: int) -> None:
    user = visitor(width=width)
    page = user.page

    def is_whole() -> bool:
        """Whether the list is complete and has no "lagging" notice, which would change the layout."""
        user.open("/b/free")
        return page.locator(".strip").count() == 0 and page.locator("ul.posts li").count() >= 30

    def heights() -> list[float]:
        return [height for _, _, _, height in page.locator("ul.posts li").evaluate_all(BOXES)]

    wait_until(is_whole, "a list that is not behind")
    assert abs(min(heights()) - ROW_PX) <= TOLERANCE_PX
    # The left edges (0) of avatars and titles, and the right edges (1) of the counts, line up in all rows.
    for cell, edge in ((".avatar", 0), (".t", 0), (".talk", 1)):
        assert len({box[edge] for box in page.locator(f"ul.posts {cell}").evaluate_all(BOXES)}) == 1, cell
    if width == WIDTHS[-1]:
        user.open("/settings")
        user.press("좁게")
        wait_until(is_whole, "a list that is not behind")
        assert set(heights()) == {ROW_PX / 2}


@pytest.mark.parametrize("script", [True, False], ids=["script", "no-script"])
def test_phone_layout_has_the_boards_in_a_drawer(visitor: NewVisitor, script: bool) -> None:
    user = visitor(width=360, language="en", script=script)
    menu = user.open("/b/free").get_by_role("navigation", name="Menu")
    for name in ("Notices", "Free talk"):
        expect(menu).to_be_hidden()
        user.page.get_by_role("button", name="Menu").click()
        menu.get_by_role("link", name=name).click()
        expect(user.page.get_by_role("heading", level=1)).to_have_text(name)
        expect(user.page.locator(".side [aria-current]")).to_have_text(name)
    user.page.get_by_role("link", name="Search", exact=True).click()
    expect(user.page.get_by_role("searchbox")).to_be_focused()


@pytest.mark.parametrize("width", soak_after(1, WIDTHS))
def test_pages_load_without_layout_shifts(visitor: NewVisitor, width: int) -> None:
    user = visitor(width=width)
    paths = user.paths()
    user.page.add_init_script(WATCH_SHIFTS)
    user.page.context.new_cdp_session(user.page).send("Emulation.setCPUThrottlingRate", {"rate": CPU_SLOWDOWN})
    for name, path in paths.items():
        page = user.open(path)
        page.wait_for_load_state("networkidle")
        assert page.locator("*").count() <= ELEMENTS_MAX, name
        # The observer reports asynchronously, so this deliberate shift marks the end of the list.
        page.evaluate("document.querySelector('main').style.paddingTop = '300px'")
        page.evaluate("new Promise((done) => { const ask = () => (shifts.length ? done() : setTimeout(ask, 10)); ask(); })")
        assert page.evaluate("shifts.slice(0, -1)") == [], name


@pytest.mark.parametrize("width", soak_after(1, WIDTHS))
def test_five_hundred_comments_are_read_page_by_page(visitor: NewVisitor, width: int) -> None:
    user = visitor(width=width)
    page = open_crowded(user)
    seen = set[str]()
    while True:
        comments = page.locator(".thread li").evaluate_all("found => found.map(one => one.id)")
        assert len(comments) == COMMENTS_A_PAGE and not seen & set(comments)
        seen |= set(comments)
        assert page.locator("*").count() <= ELEMENTS_MAX
        assert page.evaluate("document.documentElement.scrollWidth") <= width
        following = page.get_by_role("link", name="다음 댓글")
        if len(seen) == COMMENTS:
            break
        following.click()
        page.wait_for_url(re.compile("after="))
        page.locator(f"#{comments[0]}").wait_for(state="detached")
    assert following.count() == 0


def test_thread_that_outgrows_its_page_gets_a_next_page_link(visitor: NewVisitor) -> None:
    page = open_crowded(visitor())
    following = page.get_by_role("link", name="다음 댓글")
    page.evaluate("document.querySelector('[rel=next]').parentElement.remove()")
    expect(following).to_have_count(0)
    page.evaluate("refetchSoon()")  # The page's own function that reloads its comments after a live update.
    expect(following).to_be_visible()


def open_crowded(user: Visitor) -> Page:
    """Open the seeded post with 500 comments by following its link in the list."""
    for number in LISTED_PAGES:
        link = user.open(f"/b/free?page={number}").get_by_role("link", name=CROWDED_TITLE, exact=True)
        if link.count():
            link.click()
            user.page.get_by_role("heading", name=CROWDED_TITLE, level=1).wait_for()
            return user.page
    raise AssertionError("the seeded board has lost its long thread")


def test_the_toolbar_of_the_composer_is_one_row_on_a_phone(visitor: NewVisitor) -> None:
    user = visitor(width=360)
    user.join()
    boxes = user.open("/b/free/new").locator(".marks button").evaluate_all(BOXES)
    assert len(boxes) == 7 and len({top for _, _, top, _ in boxes}) == 1
    assert all(right - left >= TAP_TARGET_PX and height >= TAP_TARGET_PX and right <= 360 for left, right, _, height in boxes)


def test_post_page_shows_the_steps_of_its_event_through_the_services(visitor: NewVisitor) -> None:
    user = visitor()
    user.write(f"글 {user.join()}")
    steps = user.page.locator(".way-steps li.icon-circle-check")
    # "Saved", "published", "replicated", and then the four consumer groups.
    expect(steps.locator("b")).to_contain_text(["저장", "발행", "복제", "notification", "popular", "read-view", "search"])
    expect(steps.nth(1)).to_contain_text(re.compile(r"article-topic-\d, 오프셋 [\d,]+\s*≥\s[\d,]+ m?s"))
