"""The rule that an author's deletion of an article keeps the comments of other people (ADR 0143)."""

from django.conf import settings
from servicekit.rest.identity import Caller
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable

from article import selectors, services

PAGES_SEARCHED_MAX, PAGE_SIZE = 10, 100
_neighbours = Neighbours(1, timeout_seconds=1.0)  # A timeout ends before that of the web service's request.


def article_withdraw(*, article_id: int, by: Caller, authorization: str | None) -> None:
    """Delete the caller's article, or only empty it if others have commented. Raises like `services.article_empty`."""
    is_author = selectors.article_get(article_id).writer_id == by.id
    if is_author and not _may_have_comments_of_others(article_id, by, authorization):
        services.article_delete(article_id=article_id, by=by)
    else:
        services.article_empty(article_id=article_id, by=by)  # This refuses anybody but the author.


def _may_have_comments_of_others(article_id: int, author: Caller, authorization: str | None) -> bool:
    """Hidden comments count. So does a thread that is too long or closed to the author, or whose service is down."""
    query: dict[str, str | int] = {"article_id": article_id, "page_size": PAGE_SIZE}
    for _ in range(PAGES_SEARCHED_MAX):
        try:
            page = _neighbours.get(f"{settings.COMMENT_URL}/v1/comments", authorization=authorization, **query)
        except Unavailable:
            return True
        if page is None or any(not item["deleted"] and item["writer_id"] != str(author.id) for item in page["items"]):
            return True
        if page["next_cursor"] is None:
            return False
        query["cursor"] = page["next_cursor"]
    return True
