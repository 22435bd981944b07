"""The rule that an author's deletion of an article keeps the comments of other people (ADR 0189).

Every route that deletes articles goes through this module. The comment service decides whether others have commented.
"""

import time

from django.conf import settings
from servicekit.rest import etags
from servicekit.rest.identity import Caller
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import NotFound, Unavailable
from servicekit.serving.server import WEB_THREADS

from article import selectors, services, writers
from article.models import Article

_BATCH_SECONDS = 2.0  # A batch ends early after this time, because each of its articles may wait for the comment service.
_neighbours = Neighbours(WEB_THREADS, timeout=2.0, as_service=True)  # It times out before web's request does.


def article_remove(*, article_id: int, by: Caller, reason: str, if_match: str | None) -> None:
    """Withdraw the caller's own article, or as staff delete somebody else's. Raises like `services.article_delete`."""
    if selectors.article_get(article_id).writer_id == by.id:
        article_withdraw(article_id=article_id, by=by, if_match=if_match)
    else:
        services.article_delete(article_id=article_id, by=by, reason=reason, if_match=if_match)


def articles_remove(*, writer_id: int, by: Caller, reason: str) -> tuple[int, int]:
    """Withdraw a batch of the caller's own articles, or as staff delete a batch of somebody else's.

    Returns how many were removed, and how many remain. An emptied article counts as removed.
    """
    if by.id != writer_id:
        return writers.articles_remove(writer_id=writer_id, by=by, reason=reason)
    articles = Article.objects.filter(writer_id=writer_id).exclude(services.emptied_filter())
    deadline = time.monotonic() + _BATCH_SECONDS
    removed = 0
    for article_id in articles.order_by("-id").values_list("id", flat=True)[: writers.BATCH]:
        try:
            article_withdraw(article_id=article_id, by=by)
        except NotFound:  # Another request has deleted it meanwhile.
            continue
        removed += 1
        if time.monotonic() >= deadline:
            break
    return removed, articles.count()


def article_withdraw(*, article_id: int, by: Caller, if_match: str | None = None) -> None:
    """Delete the caller's article, or only empty it if others have commented. Raises like `services.article_empty`."""
    article = selectors.article_get(article_id)
    is_author = article.writer_id == by.id
    if is_author and not article.is_emptied:
        etags.require_match(if_match, article)  # A request that will be refused must not close the thread.
    if is_author and _close_thread(article):
        services.article_delete(article_id=article_id, by=by, if_match=if_match)
    else:
        services.article_empty(article_id=article_id, by=by, if_match=if_match)  # This refuses anybody but the author.


def _close_thread(article: Article) -> bool:
    """Make the comment service refuse new comments. Return False if others have commented, or if it does not respond."""
    url = f"{settings.COMMENT_URL}/v1/internal/articles/{article.id}/closed"
    try:
        response = _neighbours.put(url, writer_id=article.writer_id)
    except Unavailable:
        return False
    return response is not None and bool(response["is_closed"])
