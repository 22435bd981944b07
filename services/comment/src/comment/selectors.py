"""The queries that read comments. In thread order, which sorts by `path`, each comment is followed by its replies."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime

from django.core.exceptions import PermissionDenied
from django.db.models import Count, Q
from servicekit.db.plain_sql import rows
from servicekit.rest.identity import Caller
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import NotFound

from comment.models import Comment, Thread

# Takes up to 100 article ids, and returns those whose comments the caller may read.
Readable = Callable[[Iterable[int]], set[int]]
# How many batches of a writer's comments one request scans at most.
BATCHES_MAX = 5


def comment_get(comment_id: int) -> Comment:
    """Return the comment. Raises NotFound if there is none."""
    comment = Comment.objects.filter(id=comment_id).first()
    if comment is None:
        raise NotFound(f"comment not found: {comment_id}")
    return comment


def may_read(comment: Comment, reader: Caller | None) -> bool:
    """Whether `reader` may see the comment's text. Only its author and staff may see a hidden one."""
    return not comment.hidden_reason or (reader is not None and (reader.is_staff or reader.id == comment.writer_id))


def require_all_of(writer_id: int, by: Caller) -> None:
    """Raise PermissionDenied unless the caller may access all comments of this writer: only the writer and staff may."""
    if by.id != writer_id and not by.is_staff:
        raise PermissionDenied(f"only user {writer_id} and staff may read or remove all comments of that user")


def comments_by_id(comment_ids: Sequence[int]) -> list[Comment]:
    """Return the comments with these ids that are not deleted, in no particular order."""
    return list(Comment.objects.filter(id__in=comment_ids, deleted=False))


def comment_list(*, article_id: int, after_path: str | None, limit: int) -> list[Comment]:
    """Return a page of an article's comments in thread order, starting after `after_path`."""
    found = Comment.objects.filter(article_id=article_id)
    if after_path is not None:
        found = found.filter(path__gt=after_path)
    return list(found.order_by("path")[:limit])


def comments_by(*, writer_id: int, before_id: int | None, limit: int, containing: str = "") -> list[Comment]:
    """Return a page of a writer's comments that are not deleted, newest first, with ids below `before_id`."""
    found = Comment.objects.filter(writer_id=writer_id, deleted=False)
    if containing:
        found = found.filter(content__contains=containing)
    if before_id is not None:
        found = found.filter(id__lt=before_id)
    return list(found.order_by("-id")[:limit])


def readable_comments_by(
    *, writer_id: int, before_id: int | None, size: int, readable: Readable, reader: Caller | None = None, containing: str = ""
) -> tuple[list[Comment], int | None]:
    """Return a page of `comments_by` without unreadable comments, and the `before_id` of the next page, if there may be one."""
    shown: list[Comment] = []
    for _ in range(BATCHES_MAX):
        batch = comments_by(writer_id=writer_id, before_id=before_id, limit=PAGE_SIZE_MAX, containing=containing)
        article_ids = readable(comment.article_id for comment in batch)
        shown += [comment for comment in batch if comment.article_id in article_ids and may_read(comment, reader)]
        if len(shown) > size:
            return shown[:size], shown[size - 1].id
        if len(batch) < PAGE_SIZE_MAX:
            return shown, None
        before_id = batch[-1].id
    return shown, before_id


def last_comment_id(article_id: int) -> int | None:
    """Return the id of the article's last comment in thread order, or None."""
    return Comment.objects.filter(article_id=article_id).order_by("-path").values_list("id", flat=True).first()


def first_comment_since(article_id: int, since: datetime, *, after_path: str | None, reader: Caller | None) -> Comment | None:
    """Return the first visible comment in thread order after `after_path` that somebody else wrote after `since`."""
    found = Comment.objects.filter(article_id=article_id, created_at__gt=since, deleted=False, hidden_reason="")
    if after_path is not None:
        found = found.filter(path__gt=after_path)
    return (found if reader is None else found.exclude(writer_id=reader.id)).order_by("path").first()


def counts_by_writer(since: Mapping[int, datetime], *, limit: int) -> list[tuple[int, int, int]]:
    """Return (article id, writer id, count) of the visible comments written after each article's time in `since`."""
    if not since:
        return []
    is_new = Q(*(Q(article_id=article_id, created_at__gt=at) for article_id, at in since.items()), _connector=Q.OR)
    found = Comment.objects.filter(is_new, deleted=False, hidden_reason="")
    return list(found.values_list("article_id", "writer_id").annotate(Count("id")).order_by("article_id", "writer_id")[:limit])


def path_before_page_of(comment: Comment, page_size: int) -> str | None:
    """Return the cursor (a path) of the page that has this comment, or None for the first page."""
    before = Comment.objects.filter(article_id=comment.article_id, path__lt=comment.path).order_by("path")
    begin = before.count() // page_size * page_size
    return None if begin == 0 else before.values_list("path", flat=True)[begin - 1]


def thread_get(article_id: int) -> Thread:
    """Return the article's thread, or an unsaved empty one if it has never had a comment."""
    return Thread.objects.filter(article_id=article_id).first() or Thread(article_id=article_id)


def thread_state(article_id: int) -> str:
    """Return a string for ETags that changes with the comments. It includes a time, because versions repeat after a restore."""
    return str(rows("SELECT comment_version, last_comment_at FROM thread WHERE article_id = %s", article_id))


def threads_get(article_ids: Sequence[int]) -> list[Thread]:
    """Return the result of `thread_get` for each of the articles, in one query."""
    found = Thread.objects.in_bulk(article_ids)
    return [found.get(article_id) or Thread(article_id=article_id) for article_id in article_ids]
