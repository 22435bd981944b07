"""The comparison gets the writers of a whole thread or nothing, because it would take a part for the truth."""

from typing import Any
from unittest.mock import Mock

import pytest
from popular.upkeep import threads

VERSION = 4


def page(comment_id: str, *, is_last: bool = False, version: int = VERSION, **changes: Any) -> dict[str, Any]:
    comment = {"id": comment_id, "writer_id": "7", "deleted": False, "hidden_reason": "", **changes}
    return {"items": [comment], "next_cursor": None if is_last else comment_id, "comment_version": version}


def fetch(*pages: dict[str, Any] | None) -> dict[str, str] | None:
    """Read a thread whose cursors are the indexes of its pages."""
    neighbours = Mock(get=lambda url, cursor="0", **query: pages[int(cursor)])
    return threads.fetch_writers(neighbours, "100", VERSION)


def test_visible_comments_of_all_pages_are_read() -> None:
    writers = fetch(page("1"), page("2", deleted=True), page("3", hidden_reason="spam"), page("4", is_last=True, writer_id="8"))
    assert writers == {"1": "7", "4": "8"}


def test_thread_that_changes_or_disappears_between_pages_gives_no_result() -> None:
    assert fetch(page("1"), page("2", is_last=True, version=VERSION + 1)) is None
    assert fetch(page("1"), None) is None


def test_thread_that_is_too_long_gives_no_result(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(threads, "PAGES_MAX", 1)
    assert fetch(page("1"), page("2", is_last=True)) is None
