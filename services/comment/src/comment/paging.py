"""Reads a page of an article's comments: in thread order or newest first, and all of them or those below one comment.

A cursor holds the sort key of the last comment of a page, so it stays valid when that comment is deleted.
"""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from board_rules.thread_query import NEWEST
from servicekit.rest.pagination import page
from servicekit.rest.problems import NotFound

from comment import selectors
from comment.models import Comment

# Cursors count microseconds from here, so that no imported date gives a negative number.
_EPOCH = datetime.min.replace(tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)


def comment_page(
    *, article_id: int, page_size: int, cursor: str | None, order: str, below: int | None = None
) -> tuple[Sequence[Comment], str | None]:
    """Return the comments and the next page's cursor. Raises NotFound if `below` is no comment of this article."""
    ancestor = _ancestor(article_id, below) if below is not None else None
    is_newest_first = cursor.startswith(NEWEST) if cursor else order == NEWEST
    if is_newest_first:
        before = _parse_time_cursor(cursor) if cursor else None
        comments = selectors.newest_comments(article_id=article_id, before=before, limit=page_size + 1, below=ancestor)
        return page(comments, page_size, _time_cursor)
    comments = selectors.comment_list(article_id=article_id, after_path=cursor, limit=page_size + 1, below=ancestor)
    return page(comments, page_size, lambda comment: comment.path)


def _ancestor(article_id: int, comment_id: int) -> Comment:
    # A comment of another article gets the same error as a missing one, because that article may be private.
    comment = Comment.objects.filter(article_id=article_id, id=comment_id).first()
    if comment is None:
        raise NotFound(f"below: article {article_id} has no comment {comment_id}")
    return comment


def _time_cursor(comment: Comment) -> str:
    microseconds = (comment.created_at - _EPOCH) // _MICROSECOND
    return f"{NEWEST}-{microseconds}-{comment.id}"


def _parse_time_cursor(cursor: str) -> tuple[datetime, int]:
    _order, microseconds, comment_id = cursor.split("-")
    return _EPOCH + int(microseconds) * _MICROSECOND, int(comment_id)
