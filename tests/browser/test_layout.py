"""Where things are on a page, and that they stay there, also below a post that five hundred people have answered."""

import re
from dataclasses import dataclass

import pytest
from browser.conftest import NewVisitor
from browser.visitor import HEIGHT, Visitor
from playwright.sync_api import Page, expect
from repeats import soak_after
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
TOLERANCE = 4
# What a browser has to lay out for one page: it takes longer with each element, and on a slow phone people notice beyond these.
ELEMENTS_MAX = 1400
COMMENTS, COMMENTS_A_PAGE = 500, 100
CROWDED = "점심 뭐 드셨어요? 적고 가세요"
LISTED_PAGES = range(1, 6)
# A slow phone parses a page in several parts, and could show each.
SLOWER = 6


@dataclass(frozen=True)
class Sketch:
    """The list of a board as it was drawn, in CSS pixels: the height of a row of one line, how many of them a window shows, and
    where cells begin and end."""

    row: float
    rows: int
    cells: dict[str, tuple[int, int]]


SKETCHES = {
    1280: Sketch(
        row=35,
        rows=26,
        cells={".likes": (136, 180), ".t": (192, 876), ".who": (888, 1000), ".when": (1012, 1076), ".views": (1088, 1144)},
    ),
    360: Sketch(row=56.6, rows=16, cells={".t": (12, 296), ".n": (304, 348), ".about": (12, 296)}),
}
# Of what can be seen.
BOXES = """found => found.map(one => one.getBoundingClientRect()).filter(box => box.width > 0)
    .map(box => [box.left, box.right, box.top, box.height])"""
# Kept from the first moment on; layout shifts are told in their order, each with what moved. A page that takes itself for hidden
# hears no news: somebody may be editing the post just now.
WATCH_SHIFTS = """
Object.defineProperty(document, "hidden", {value: true});
window.shifts = [];
const said = ({node}) => node?.outerHTML ?? node?.textContent ?? "what is gone";
new PerformanceObserver((list) => shifts.push(...list.getEntries().map((shift) => shift.sources.map(said))))
    .observe({type: "layout-shift", buffered: true});
"""


@pytest.mark.parametrize("width", SKETCHES)
def test_lists_have_the_measures_of_the_sketch(visitor: NewVisitor, width: int) -> None:
    sketch, one = SKETCHES[width], visitor(width=width)
    page = one.page

    def is_whole() -> bool:
        """A list that is behind says so, which takes room; and a service that answers late has none."""
        one.open("/b/free")
        return page.locator(".strip").count() == 0 and page.locator("ul.posts li").count() >= 30

    wait_until(is_whole, "a list that is not behind")
    rows = page.locator("ul.posts li").evaluate_all(BOXES)
    top, row = rows[0][2], min(height for _, _, _, height in rows)
    assert abs(row - sketch.row) <= TOLERANCE
    assert (HEIGHT - top) // row >= sketch.rows
    for cell, edges in sketch.cells.items():
        boxes = page.locator(f"ul.posts {cell}").evaluate_all(BOXES)
        assert boxes, cell
        for box in boxes:
            assert all(abs(found - drawn) <= TOLERANCE for found, drawn in zip(box[:2], edges, strict=True)), cell


@pytest.mark.parametrize("script", [True, False], ids=["script", "no-script"])
def test_a_phone_shows_which_board_it_is(visitor: NewVisitor, script: bool) -> None:
    """In English not all of their names fit."""
    one = visitor(width=360, language="en", script=script)
    for name in ("Notices", "Free talk"):
        menu = one.open("/b/free").get_by_role("navigation", name="Menu")
        menu.get_by_role("link", name=name).click()
        expect(menu.locator("[aria-current]")).to_have_text(name)
        expect(menu.locator("[aria-current]")).to_be_in_viewport(ratio=1)
    # The others can be looked at.
    menu.evaluate("menu => Promise.all(menu.getAnimations().map(one => one.finished))")
    menu.hover()
    one.page.mouse.wheel(500, 0)
    expect(menu.locator("[aria-current]")).not_to_be_in_viewport()


@pytest.mark.parametrize("width", soak_after(1, sorted(SKETCHES)))
def test_nothing_moves_while_a_page_loads(visitor: NewVisitor, width: int) -> None:
    one = visitor(width=width)
    paths = one.paths()
    one.page.add_init_script(WATCH_SHIFTS)
    one.page.context.new_cdp_session(one.page).send("Emulation.setCPUThrottlingRate", {"rate": SLOWER})
    for name, path in paths.items():
        page = one.open(path)
        page.wait_for_load_state("networkidle")
        assert page.locator("*").count() <= ELEMENTS_MAX, name
        # The observer tells late: this one comes behind all others.
        page.evaluate("document.querySelector('main').style.paddingTop = '300px'")
        page.evaluate("new Promise((done) => { const ask = () => (shifts.length ? done() : setTimeout(ask, 10)); ask(); })")
        assert page.evaluate("shifts.slice(0, -1)") == [], name


@pytest.mark.parametrize("width", soak_after(1, sorted(SKETCHES)))
def test_five_hundred_comments_are_read_page_by_page(visitor: NewVisitor, width: int) -> None:
    one = visitor(width=width)
    page = open_crowded(one)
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


def test_a_thread_that_grows_beyond_its_page_goes_on_behind_a_link(visitor: NewVisitor) -> None:
    page = open_crowded(visitor())
    following = page.get_by_role("link", name="다음 댓글")
    page.evaluate("document.querySelector('[rel=next]').parentElement.remove()")
    expect(following).to_have_count(0)
    page.evaluate("refetchSoon()")
    expect(following).to_be_visible()


def open_crowded(one: Visitor) -> Page:
    """The post that everybody has answered, found as a person finds it."""
    for number in LISTED_PAGES:
        link = one.open(f"/b/free?page={number}").get_by_role("link", name=CROWDED, exact=True)
        if link.count():
            link.click()
            one.page.get_by_role("heading", name=CROWDED, level=1).wait_for()
            return one.page
    raise AssertionError("the seeded board has lost its long thread")


def test_a_phone_has_room_for_the_boards_and_the_search_box(visitor: NewVisitor) -> None:
    page = visitor(width=360, language="ko").open("/b/free")
    for part in (page.locator(".top nav a[href='/popular']"), page.locator(".top nav a").first, page.locator(".seek input")):
        expect(part).to_be_in_viewport(ratio=1)
    page.locator(".seek input").focus()
    ((left, right, _, _),) = page.locator(".seek input").evaluate_all(BOXES)
    assert 0 < left < 20 and 320 < right < 360
    expect(page.locator("button.plain:not([aria-pressed])").first).to_have_css("text-decoration-line", "underline")
