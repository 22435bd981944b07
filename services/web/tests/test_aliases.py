"""Checks that released names of `board_web` can still be imported from their former modules.

The three names below are aliases, which are kept so that code written against an earlier release still works.
"""

from board_web.learn.state import Gate
from board_web.markup import markdown
from board_web.pages.views import lists


def test_moved_and_renamed_names_still_resolve() -> None:
    assert (markdown.HEADING_MAX, lists.NUMBERED_PAGES, Gate.MEMBER) == (6, 10, Gate.FOR_STAFF)
