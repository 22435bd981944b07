"""The queries that read comments. In thread order, which sorts by `path`, each comment is followed by its replies."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import datetime

from django.core.exceptions import PermissionDenied
from django.db.models import Count, Q, QuerySet
from servicekit.db.plain_sql import rows
from servicekit.rest.identity import Caller
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import NotFound

from comment.models import Comment, Thread

# Takes up to 100 article ids, and returns those whose comments the caller may read.
Readable = Callable[[Iterable[int]], set[int]]
BATCHES_MAX = 5  # How many batches of a writer's comments one request scans at most.


def comment_get(comment_id: int) -> Comment:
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
    return list(Comment.objects.filter(id__in=comment_ids, deleted=False))


def _comments_of(article_id: int, below: Comment | None) -> QuerySet[Comment]:
    comments = Comment.objects.filter(article_id=article_id)
    if below is None:
        return comments
    # The paths of the descendants continue with hexadecimal digits, which sort before "g". Unlike LIKE, a range uses the index.
    return comments.filter(path__gt=below.path, path__lt=f"{below.path}g")


def newest_comments(*, article_id: int, before: tuple[datetime, int] | None, limit: int, below: Comment | None) -> list[Comment]:
    """Return comments by descending time and id, from `before` on. Ids alone would misplace imported comments."""
    comments = _comments_of(article_id, below)
    if before is not None:
        created_at, comment_id = before
        comments = comments.filter(created_at__lte=created_at).exclude(created_at=created_at, id__gte=comment_id)
    return list(comments.order_by("-created_at", "-id")[:limit])


def comment_list(*, article_id: int, after_path: str | None, limit: int, below: Comment | None = None) -> list[Comment]:
    comments = _comments_of(article_id, below)
    if after_path is not None:
        comments = comments.filter(path__gt=after_path)
    return list(comments.order_by("path")[:limit])


def comments_by(*, writer_id: int, before_id: int | None, limit: int, containing: str = "") -> list[Comment]:
    """Return a page of a writer's comments that are not deleted, newest first, with ids below `before_id`."""
    comments = Comment.objects.filter(writer_id=writer_id, deleted=False)
    if containing:
        comments = comments.filter(content__contains=containing)
    if before_id is not None:
        comments = comments.filter(id__lt=before_id)
    return list(comments.order_by("-id")[:limit])


def readable_comments_by(
    *, writer_id: int, before_id: int | None, size: int, readable: Readable, reader: Caller | None = None, containing: str = ""
) -> tuple[list[Comment], int | None]:
    """Return a page of `comments_by` without unreadable comments, and the `before_id` of the next page, if there may be one."""
    comments: list[Comment] = []
    for _ in range(BATCHES_MAX):
        batch = comments_by(writer_id=writer_id, before_id=before_id, limit=PAGE_SIZE_MAX, containing=containing)
        article_ids = readable(comment.article_id for comment in batch)
        comments += [comment for comment in batch if comment.article_id in article_ids and may_read(comment, reader)]
        if len(comments) > size:
            return comments[:size], comments[size - 1].id
        if len(batch) < PAGE_SIZE_MAX:
            return comments, None
        before_id = batch[-1].id
    return comments, before_id


def last_comment_id(article_id: int) -> int | None:
    return Comment.objects.filter(article_id=article_id).order_by("-path").values_list("id", flat=True).first()


def first_comment_since(article_id: int, since: datetime, *, after_path: str | None, reader: Caller | None) -> Comment | None:
    """Return the first visible comment in thread order after `after_path` that somebody else wrote after `since`."""
    comments = Comment.objects.filter(article_id=article_id, created_at__gt=since, deleted=False, hidden_reason="")
    if after_path is not None:
        comments = comments.filter(path__gt=after_path)
    return (comments if reader is None else comments.exclude(writer_id=reader.id)).order_by("path").first()


def _visible_since(since: Mapping[int, datetime]) -> QuerySet[Comment]:
    """Return the visible comments written after each article's time in `since`."""
    if not since:
        return Comment.objects.none()
    is_new = Q(*(Q(article_id=article_id, created_at__gt=at) for article_id, at in since.items()), _connector=Q.OR)
    return Comment.objects.filter(is_new, deleted=False, hidden_reason="")


def counts_by_writer(since: Mapping[int, datetime], *, limit: int) -> list[tuple[int, int, int]]:
    """Return (article id, writer id, count) of the visible comments written after each article's time in `since`."""
    counts = _visible_since(since).values_list("article_id", "writer_id").annotate(Count("id"))
    return list(counts.order_by("article_id", "writer_id")[:limit])


def counts_by_article(since: Mapping[int, datetime], *, ignored_writer_ids: Collection[int]) -> dict[int, int]:
    """Count the visible comments written after each article's time in `since`. Articles without any are left out."""
    comments = _visible_since(since).exclude(writer_id__in=ignored_writer_ids)
    return dict(comments.values_list("article_id").annotate(Count("id")))


def path_before_page_of(comment: Comment, page_size: int) -> str | None:
    """Return the cursor (a path) of the page that has this comment, or None for the first page."""
    earlier_comments = Comment.objects.filter(article_id=comment.article_id, path__lt=comment.path).order_by("path")
    page_start = earlier_comments.count() // page_size * page_size
    return None if page_start == 0 else earlier_comments.values_list("path", flat=True)[page_start - 1]


def thread_get(article_id: int) -> Thread:
    """Return the article's thread, or an unsaved empty one if it has never had a comment."""
    return Thread.objects.filter(article_id=article_id).first() or Thread(article_id=article_id)


def thread_state(article_id: int) -> str:
    """Return a string for ETags that changes with the comments. It includes a time, because versions repeat after a restore."""
    return str(rows("SELECT comment_version, last_comment_at FROM thread WHERE article_id = %s", article_id))


def threads_get(article_ids: Sequence[int]) -> list[Thread]:
    threads = Thread.objects.in_bulk(article_ids)
    return [threads.get(article_id) or Thread(article_id=article_id) for article_id in article_ids]
