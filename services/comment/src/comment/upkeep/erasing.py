"""Deletes the comments of deleted articles, which nobody can reach, before a purge erases all deleted texts from disk."""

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
    neighbours = Neighbours(1, TIMEOUT_SECONDS, as_service=True)  # An HTTP client for the other services.
    last_id = -1
    article_ids = Thread.objects.order_by("article_id").values_list("article_id", flat=True)
    while ids := list(article_ids.filter(article_id__gt=last_id)[:PAGE_SIZE]):
        last_id = ids[-1]
        try:
            deleted_ids = _deleted_article_ids(neighbours, ids)
        except Unavailable as error:
            raise NotErased(f"it is not known which articles are deleted: {error}") from error
        for article_id in deleted_ids:
            _delete_thread(article_id)


def _deleted_article_ids(neighbours: Neighbours, ids: list[int]) -> list[int]:
    """Return the ids of the articles that the article service lacks, and that a service also reports as gone.

    Neither sign is enough alone: a missing article may never have existed, and the reports list hidden articles as gone too.
    """
    url = f"{settings.ARTICLE_URL}/v1/articles/access"
    response = neighbours.get(url, ids=",".join(map(str, ids)))
    if response is None:
        raise Unavailable(f"404 at {url}")
    missing_ids = set(ids) - {int(item["id"]) for item in response["items"]}
    if not missing_ids:
        return []
    ids_parameter = ",".join(map(str, sorted(missing_ids)))
    # Ask both services: read-view (a cache of articles) may omit evicted ones, and the article service lacks old deletions.
    view_response = neighbours.get(f"{settings.READ_VIEW_URL}/v1/articles", ids=ids_parameter, view=SHORT) or {"deleted": []}
    gone_response = neighbours.get(f"{settings.ARTICLE_URL}/v1/articles/gone", ids=ids_parameter) or {"items": []}
    return sorted(missing_ids & set(map(int, [*view_response["deleted"], *gone_response["items"]])))


def _delete_thread(article_id: int) -> None:
    """Delete an article's comments and publish their events. Replies go first, since a comment with replies keeps its row."""
    undeleted_comments = (
        Comment.objects.filter(article_id=article_id, deleted=False).order_by("-path").values_list("id", "writer_id")
    )
    while comments := list(undeleted_comments[:PAGE_SIZE]):
        for comment_id, writer_id in comments:
            with suppress(NotFound):  # Each comment is deleted in its author's name, which adds nothing to the moderation log.
                comment_delete(comment_id=comment_id, by=Caller(writer_id, name="", is_staff=False))
