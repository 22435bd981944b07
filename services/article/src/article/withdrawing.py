"""The rule that an author's deletion of an article keeps the comments of other people (ADR 0189).

The pages always ask for it. The site's setting `keeps_comments` applies it to the other routes that delete articles (ADR 0189).
`authorization` is the caller's Authorization header, with which the comment service is asked.
"""

import time

from django.conf import settings
from django.core.exceptions import PermissionDenied
from servicekit.outbox import unit_of_work
from servicekit.rest.identity import Caller
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import NotFound, Unavailable

from article import selectors, services, writers
from article.models import SITE_ID, Article, Site

PAGES_SEARCHED_MAX, PAGE_SIZE = 10, 100
_BATCH_SECONDS = 2.0  # A batch ends early after this time, because each of its articles may wait for the comment service.
_neighbours = Neighbours(1, timeout_seconds=1.0)  # A timeout ends before that of the web service's request.


def keeps_comments() -> bool:
    """Return whether the rule applies on every route."""
    return Site.objects.filter(keeps_comments=True).exists()


def policy_set(*, keeps_comments: bool, by: Caller) -> None:
    """Set whether the rule applies on every route. Raises PermissionDenied unless the caller is staff."""
    if not by.is_staff:
        raise PermissionDenied("only staff may change what a deletion keeps")
    with unit_of_work():
        Site.objects.update_or_create(id=SITE_ID, defaults={"keeps_comments": keeps_comments})


def article_delete_by_policy(
    *, article_id: int, by: Caller, authorization: str | None, reason: str, if_match: str | None
) -> None:
    """Delete an article, and apply the rule if the site's setting says so. Raises like `services.article_delete`."""
    if keeps_comments() and selectors.article_get(article_id).writer_id == by.id:
        article_withdraw(article_id=article_id, by=by, authorization=authorization, if_match=if_match)
    else:
        services.article_delete(article_id=article_id, by=by, reason=reason, if_match=if_match)


def articles_remove_by_policy(*, writer_id: int, by: Caller, authorization: str | None, reason: str) -> tuple[int, int]:
    """Delete a batch of a person's articles, and apply the rule if the site's setting says so.

    Returns how many were removed, and how many remain. Under the rule, an emptied article counts as removed.
    """
    if by.id != writer_id or not keeps_comments():
        return writers.articles_remove(writer_id=writer_id, by=by, reason=reason)
    articles = Article.objects.filter(writer_id=writer_id).exclude(services.emptied_filter())
    deadline = time.monotonic() + _BATCH_SECONDS
    removed = 0
    for article_id in articles.order_by("-id").values_list("id", flat=True)[: writers.BATCH]:
        try:
            article_withdraw(article_id=article_id, by=by, authorization=authorization)
        except NotFound:  # Another request has deleted it meanwhile.
            continue
        removed += 1
        if time.monotonic() >= deadline:
            break
    return removed, articles.count()


def article_withdraw(*, article_id: int, by: Caller, authorization: str | None, if_match: str | None = None) -> None:
    """Delete the caller's article, or only empty it if others have commented. Raises like `services.article_empty`."""
    is_author = selectors.article_get(article_id).writer_id == by.id
    if is_author and not _may_have_comments_of_others(article_id, by, authorization):
        services.article_delete(article_id=article_id, by=by, if_match=if_match)
    else:
        services.article_empty(article_id=article_id, by=by, if_match=if_match)  # This refuses anybody but the author.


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
