"""Checks that released names of `board_web` can still be imported from their former modules.

The names below are aliases, which are kept so that code written against an earlier release still works.
"""

from typing import Any

from board_web.gateway import upstream
from board_web.learn.state import Gate
from board_web.live.update_counter import UpdateCounter
from board_web.markup import markdown
from board_web.pages import crowds, kept_lists
from board_web.pages.views import articles, lists


def test_moved_and_renamed_names_still_resolve() -> None:
    assert (markdown.HEADING_MAX, lists.NUMBERED_PAGES, Gate.MEMBER) == (6, 10, Gate.FOR_STAFF)


def test_retired_constants_keep_their_values() -> None:
    assert (lists.LIKE_POINTS, lists.COMMENT_POINTS, articles.PAGES_SEARCHED_MAX, upstream.CHUNK_BYTES) == (3, 2, 10, 65536)


def test_only_a_new_version_of_a_post_or_a_lost_subscription_counts_as_an_edit():
    counter, edits = UpdateCounter(), []
    for article_id, version in (("1", 1), ("1", 1), ("2", 1), ("1", 2), ("2", 1)):
        counter.note_version(article_id, version)
        edits.append(counter.edits)
    counter.disconnect()
    assert [*edits, counter.edits] == [1, 1, 2, 3, 3, 4]


def test_retired_caches_still_work_as_caches(rf: Any) -> None:
    pages, post = kept_lists.KeptLists(), crowds.Visit(1, None)
    pages.keep(key := kept_lists.look_of(rf.get("/b/free")), 1, b"page")
    post.share({}, {}, None)
    assert (pages.find(key, 1), pages.find(key, 2), post.article(None), post.comments()) == (b"page", None, None, None)
    assert post.page_for_guest(key, lambda: "rendered") == "rendered"
    assert key != kept_lists.look_of(rf.get("/b/free?page=2"))
