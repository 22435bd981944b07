"""axe-core's check of an open page against WCAG 2.2 AA and its own best practices, and the size of its touch targets."""

from typing import Any

from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Page

RULES = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"]
# Describing each element that passes, and sending that to Python, would take several times as long as the checks.
RUN = "rules => axe.run({runOnly: rules, resultTypes: ['violations']}).then(found => found.violations)"


def violations(page: Page) -> list[Any]:
    """The rules that the page breaks, each with the elements that break it."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    return list(page.evaluate(RUN, RULES))


# A link that is part of a sentence is exempt, as in WCAG. A link with an absolute ::after covers its whole row, and what lies
# below that cover is no target.
SMALL_TARGETS = """least => {
    const covers = (one) => one.matches("a") && getComputedStyle(one, "::after").inset === "0px";
    const covered = [...document.querySelectorAll("a")].filter(covers).map((one) => one.offsetParent);
    const hasText = (node) => node.nodeType === Node.TEXT_NODE && node.data.trim();
    const isInSentence = (one) => getComputedStyle(one).display === "inline"
        && (one.closest(".prose, .strip") || [...one.parentNode.childNodes].some(hasText));
    return [...document.querySelectorAll("a[href], button, input, select, textarea, summary")].filter((one) => {
        if (!one.checkVisibility() || one.matches(".skip") || isInSentence(one)) return false;
        if (getComputedStyle(one).pointerEvents === "none") return false;
        if (!covers(one) && covered.includes(one.offsetParent) && getComputedStyle(one).position === "static") return false;
        const { width, height } = (covers(one) ? one.offsetParent : one.closest("label") ?? one).getBoundingClientRect();
        return Math.round(Math.min(width, height)) < least;
    }).map((one) => one.outerHTML.slice(0, 120));
}"""
TOUCH_TARGET = 44


def small_targets(page: Page) -> list[str]:
    """The links, buttons and fields that are too small for a finger."""
    return list(page.evaluate(SMALL_TARGETS, TOUCH_TARGET))
