"""axe-core's check of an open page against WCAG 2.2 AA and its own best practices, and the size of its touch targets."""

from typing import Any

from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Page

RULES = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"]
# Describing each element that passes, and sending that to Python, would take several times as long as the checks.
# The page is checked from its top. At any other scroll position the sticky header can cover part of a link, and axe then reports
# that link as too small.
RUN = """async rules => {
    const [left, top] = [scrollX, scrollY];
    scrollTo({left: 0, top: 0, behavior: "instant"});
    const found = await axe.run({runOnly: rules, resultTypes: ["violations"]});
    scrollTo({left, top, behavior: "instant"});
    return found.violations;
}"""


def violations(page: Page) -> list[Any]:
    """The rules that the page breaks, each with the elements that break it."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    return list(page.evaluate(RUN, RULES))


# A link that is part of a sentence is exempt, as in WCAG. A link with an absolute ::after covers its whole row, and what lies
# below that cover is no target.
SMALL_TARGETS = """least => {
    const covers = (element) => element.matches("a") && getComputedStyle(element, "::after").inset === "0px";
    const covered = [...document.querySelectorAll("a")].filter(covers).map((element) => element.offsetParent);
    const hasText = (node) => node.nodeType === Node.TEXT_NODE && node.data.trim();
    const isInSentence = (element) => getComputedStyle(element).display === "inline"
        && (element.closest(".prose, .strip") || [...element.parentNode.childNodes].some(hasText));
    return [...document.querySelectorAll("a[href], button, input, select, textarea, summary")].filter((element) => {
        if (!element.checkVisibility() || element.matches(".skip") || isInSentence(element)) return false;
        if (getComputedStyle(element).pointerEvents === "none") return false;
        const isStatic = getComputedStyle(element).position === "static";
        if (!covers(element) && covered.includes(element.offsetParent) && isStatic) return false;
        const target = covers(element) ? element.offsetParent : element.closest("label") ?? element;
        const { width, height } = target.getBoundingClientRect();
        return Math.round(Math.min(width, height)) < least;
    }).map((element) => element.outerHTML.slice(0, 120));
}"""
TOUCH_TARGET = 44


def small_targets(page: Page) -> list[str]:
    """The links, buttons and fields that are too small for a finger."""
    return list(page.evaluate(SMALL_TARGETS, TOUCH_TARGET))
