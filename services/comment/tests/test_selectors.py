"""The read queries return the right rows, and a list takes one query however long it is.

A comment's `path` is the ids of its ancestors and its own id, each as 16 hex digits, so sorting by path gives thread order.
"""

from datetime import timedelta

import pytest
from comment import selectors, services
from comment.models import Comment, Thread
from django.db import connection
from django.test.utils import CaptureQueriesContext
from servicekit.rest.problems import NotFound

pytestmark = pytest.mark.usefixtures("database")


def make(parent_id: int | None = None, article_id: int = 7) -> Comment:
    return services.comment_create(article_id=article_id, parent_id=parent_id, content="c", writer_id=1)


def test_comment_get_returns_the_comment_or_raises_not_found() -> None:
    made = make()
    assert selectors.comment_get(made.id).path == made.path
    with pytest.raises(NotFound, match="comment not found: 5"):
        selectors.comment_get(5)


def test_list_starts_after_the_cursor_path_and_respects_the_limit() -> None:
    a, b = make(), make()
    a1 = make(a.id)
    make(article_id=8)
    assert [comment.id for comment in selectors.comment_list(article_id=7, after_path=None, limit=9)] == [a.id, a1.id, b.id]
    assert [comment.id for comment in selectors.comment_list(article_id=7, after_path=a.path, limit=1)] == [a1.id]
    assert [comment.id for comment in selectors.comment_list(article_id=7, after_path=a1.path, limit=9)] == [b.id]


def test_paths_are_ordered_by_their_bytes() -> None:
    """Digits sort before letters, and a path before its extensions, whatever the database's collation is."""
    first = 0x09FF_0000_0000_0001
    ids = [first, first + 8, 0x0A00_0000_0000_0000, 0x7FFF_FFFF_FFFF_FFFF]
    paths = sorted([f"{comment_id:016x}" for comment_id in ids] + [f"{ids[0]:016x}{ids[2]:016x}"])
    Comment.objects.bulk_create(
        Comment(id=number + 1, article_id=7, path=path, content="c", writer_id=1, created_at="2026-03-01T00:00:00Z")
        for number, path in reversed(list(enumerate(paths)))
    )
    assert [comment.path for comment in selectors.comment_list(article_id=7, after_path=None, limit=9)] == paths


@pytest.mark.parametrize("count", [1, 20])
def test_a_list_is_one_query(count: int) -> None:
    for _ in range(count):
        make()
    with CaptureQueriesContext(connection) as queries:
        assert len(selectors.comment_list(article_id=7, after_path=None, limit=50)) == count
    assert len(queries) == 1


def test_thread_get_returns_an_empty_thread_without_creating_a_row() -> None:
    assert (selectors.thread_get(7).comment_count, Thread.objects.count()) == (0, 0)
    make()
    assert (selectors.thread_get(7).comment_count, selectors.thread_get(7).comment_version) == (1, 1)


def test_search_for_readable_comments_is_bounded_and_its_cursor_leads_on(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(selectors, "PAGE_SIZE_MAX", 1)
    monkeypatch.setattr(selectors, "BATCHES_MAX", 2)
    readable = make(article_id=7)
    closed = [make(article_id=8) for _ in range(2)]

    def page(before_id: int | None) -> tuple[list[Comment], int | None]:
        return selectors.readable_comments_by(writer_id=1, before_id=before_id, size=1, readable=lambda article_ids: {7})

    assert page(None) == ([], closed[0].id)
    assert page(closed[0].id) == ([readable], None)


def test_no_new_comments_are_counted_if_no_article_is_readable() -> None:
    make()
    assert selectors.counts_by_writer({}, limit=9) == []
    assert selectors.counts_by_article({}, ignored_writer_ids={2}) == {}


def test_new_comments_are_counted_without_those_of_ignored_writers() -> None:
    since = {7: make().created_at - timedelta(seconds=1)}
    assert selectors.counts_by_article(since, ignored_writer_ids={2}) == {7: 1}
    assert selectors.counts_by_article(since, ignored_writer_ids={1, 2}) == {}
