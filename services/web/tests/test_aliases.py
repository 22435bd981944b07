"""Checks that released names of `board_web` can still be imported from their former modules.

The names below are aliases, which are kept so that code written against an earlier release still works.
"""

from board_web.gateway import upstream
from board_web.learn.state import Gate
from board_web.markup import markdown
from board_web.pages.views import articles, lists


def test_moved_and_renamed_names_still_resolve() -> None:
    assert (markdown.HEADING_MAX, lists.NUMBERED_PAGES, Gate.MEMBER) == (6, 10, Gate.FOR_STAFF)


def test_retired_constants_keep_their_values() -> None:
    assert (lists.LIKE_POINTS, lists.COMMENT_POINTS, articles.PAGES_SEARCHED_MAX, upstream.CHUNK_BYTES) == (3, 2, 10, 65536)
