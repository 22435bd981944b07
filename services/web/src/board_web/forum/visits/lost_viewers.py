"""Repairs the viewer counts that release 1.4.0 stored, which counted no viewer of a new post while any page was open.

Such a post gets the estimate that popular uses for posts from before viewers were counted: the lesser of its views and its
likers plus commenters. New viewers are then added to that. A migration lists the candidates in `SuspectCount`, and this component
of the worker empties that table, because only other services know the likes and the comments.
"""

import threading
import time
from typing import Any

from django.conf import settings
from django.db import connections
from redis import RedisError
from servicekit.outbox import publish, unit_of_work
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable
from servicekit.worker.periodic import Periodic

from board_web.forum.counting import events, reading, valkey
from board_web.forum.counting.models import SuspectCount, Views
from board_web.forum.visits.models import Visit

BATCH = 50
RETRY_SECONDS = 2.0
# The other services start at the same time as this worker. After this long, their failure is a warning, repeated this often.
PATIENCE_SECONDS = 120.0
_services = Neighbours(1, as_service=True)


def repair_batch() -> bool:
    """Examine up to BATCH posts, the newest first. Return False if none were left. Raises Unavailable if a service is down."""
    suspects = list(SuspectCount.objects.order_by("-article_id")[:BATCH])
    if not suspects:
        return False
    ids = [suspect.article_id for suspect in suspects]
    states = _items(f"{settings.ARTICLE_URL}/v1/articles/states", ids=",".join(map(str, ids)))
    posts = {int(post["id"]): post for post in states}  # Deleted and hidden posts are missing.
    visitors: dict[int, set[str]] = {article_id: set() for article_id in ids}
    for article_id, user_id in Visit.objects.filter(article_id__in=ids).values_list("article_id", "user_id"):
        visitors[article_id].add(str(user_id))
    for suspect in suspects:
        post, missing = posts.get(suspect.article_id), 0
        if post is not None:
            missing = _missing_viewers(suspect, post, readers=visitors[suspect.article_id] - {post["writer_id"]})
        _settle(suspect, missing)
    return True


def _missing_viewers(suspect: SuspectCount, post: dict[str, Any], readers: set[str]) -> int:
    """Return how many viewers the estimate has beyond the count. `readers` are the other members who have opened the post."""
    # Counting resumed if somebody opened the post while no page was open. The readers then show that some are missing.
    has_lost_viewers = suspect.viewer_count == 0 or suspect.viewer_count < len(readers)
    if not has_lost_viewers:
        return 0
    estimate = min(suspect.view_count, _likers_and_commenters(post))
    if estimate <= suspect.viewer_count:
        return 0
    with valkey.connect() as client:  # The estimate stands for these readers, so they must not count again.
        for user_id in readers:
            valkey.remember_viewer(client, suspect.article_id, reading.viewer_of_member(suspect.article_id, user_id))
    return estimate - suspect.viewer_count


def _likers_and_commenters(post: dict[str, Any]) -> int:
    likers: int = post["like_count"] - post.get("liked_by_writer", False)
    writers = _items(f"{settings.COMMENT_URL}/v1/comment-counts/new", since=f"{post['id']}-0")  # One item for each commenter.
    commenters = {item["writer_id"] for item in writers} - {post["writer_id"]}
    return likers + len(commenters)


def _items(url: str, **query: str) -> list[dict[str, Any]]:
    response = _services.get(url, authorization=None, **query)
    if response is None:
        raise Unavailable(f"nothing found at {url}; check the address")
    return list(response["items"])


def _settle(suspect: SuspectCount, missing: int) -> None:
    """Add the missing viewers, and delete the row. Of several workers, only one does so."""
    with unit_of_work():
        deleted_count, _ = SuspectCount.objects.filter(pk=suspect.pk).delete()
        if deleted_count and missing:
            views = Views.objects.select_for_update().get(pk=suspect.pk)
            views.viewer_count = (views.viewer_count or 0) + missing
            views.view_version += 1
            views.save()
            publish(events.viewed(views))


class Repair(Periodic):
    """Repairs one batch after another, and then sleeps until the worker stops."""

    name = "lost-viewers"

    def __init__(self) -> None:
        super().__init__(RETRY_SECONDS, errors=(Unavailable, RedisError))
        self._warn_at = time.monotonic() + PATIENCE_SECONDS

    def on_error(self, error: Exception) -> None:
        if time.monotonic() >= self._warn_at:
            self._warn_at = time.monotonic() + PATIENCE_SECONDS
            super().on_error(error)

    def run_once(self, stop: threading.Event) -> bool:
        may_have_more = repair_batch()
        if not may_have_more:
            # Only a migration adds rows, so no work will come. The thread must stay, because its end would stop the worker.
            connections.close_all()
            stop.wait()
        return may_have_more
