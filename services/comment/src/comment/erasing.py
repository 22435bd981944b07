"""Deletes the comments of deleted articles, which nobody can reach, so that the purge of deleted texts erases them from disk."""

from contextlib import suppress
from datetime import datetime

from django.conf import settings
from servicekit.rest.identity import Caller
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import SHORT
from servicekit.rest.problems import NotFound, Unavailable
from servicekit.upkeep.erasing.waiting import NotErased

from comment.models import Comment, Thread
from comment.services import comment_delete

PAGE_SIZE = 100
TIMEOUT_SECONDS = 20.0


def delete_orphans(began: datetime) -> None:
    """The hook that a purge calls with its start time, which is not needed here. Raises NotErased if a service is down."""
    neighbours, last = Neighbours(1, TIMEOUT_SECONDS, as_service=True), -1  # An HTTP client for the other services.
    threads = Thread.objects.order_by("article_id").values_list("article_id", flat=True)
    while ids := list(threads.filter(article_id__gt=last)[:PAGE_SIZE]):
        last = ids[-1]
        try:
            deleted = _deleted(neighbours, ids)
        except Unavailable as error:
            raise NotErased(f"it is not known which articles are deleted: {error}") from error
        for article_id in deleted:
            _delete_thread(article_id)


def _deleted(neighbours: Neighbours, ids: list[int]) -> list[int]:
    """Return the deleted ids: missing in the article service (or never created), and also reported as gone (or hidden)."""
    url = f"{settings.ARTICLE_URL}/v1/articles/access"
    response = neighbours.get(url, ids=",".join(map(str, ids)))
    if response is None:
        raise Unavailable(f"404 at {url}")
    missing = set(ids) - {int(item["id"]) for item in response["items"]}
    if not missing:
        return []
    asked = ",".join(map(str, sorted(missing)))
    # Ask both: a busy read-view omits articles evicted from its cache, and the article service has no record of old deletions.
    view = neighbours.get(f"{settings.READ_VIEW_URL}/v1/articles", ids=asked, view=SHORT) or {"deleted": []}
    gone = neighbours.get(f"{settings.ARTICLE_URL}/v1/articles/gone", ids=asked) or {"items": []}
    return sorted(missing & set(map(int, [*view["deleted"], *gone["items"]])))


def _delete_thread(article_id: int) -> None:
    """Delete an article's comments and publish their events. Replies go first, so that no parent stays as a placeholder."""
    living = Comment.objects.filter(article_id=article_id, deleted=False).order_by("-path").values_list("id", "writer_id")
    while comments := list(living[:PAGE_SIZE]):
        for comment_id, writer_id in comments:
            with suppress(NotFound):
                comment_delete(comment_id=comment_id, by=Caller(writer_id, name="", is_staff=False))
