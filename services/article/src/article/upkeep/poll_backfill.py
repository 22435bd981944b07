"""Publishes some articles once more after an upgrade, because their events lack a field that a consumer needs.

Events from before migration 0012 lack `poll_text`, which search indexes. Those from before 0015 lack `liked_by_writer`, which
popular needs once a purge has removed the single likes from the log. Those from before 0017 lack `is_emptied`.

A migration cannot publish, because it must not depend on the current models and events. So it only lists the articles in
`PollBackfill`, and this component of the worker empties that.
On a board that never had such events, the table is empty from the start.
"""

import threading

from django.db import connections
from servicekit.outbox import publish, unit_of_work
from servicekit.worker.periodic import Periodic

from article import audiences, events, selectors
from article.models import Article, PollBackfill

BATCH = 50
RETRY_SECONDS = 5.0  # The pause after a database error.


def publish_batch() -> bool:
    """Publish up to BATCH of the listed articles, and remove them from the list. Returns False if none were left."""
    ids = list(PollBackfill.objects.values_list("article_id", flat=True)[:BATCH])
    if not ids:
        return False
    with unit_of_work():
        # The order is the same as in `writers.articles_remove`, so that the two cannot deadlock.
        for article in Article.objects.select_for_update().filter(id__in=ids).order_by("-id"):
            _publish_again(article)
        PollBackfill.objects.filter(article_id__in=ids).delete()
    return True


def _publish_again(article: Article) -> None:
    """Publish an article in its present versions. Consumers that do not need the added field skip it as a duplicate."""
    # A hidden article's texts are published when it is restored. An emptied one has got a new version, which the log needs now.
    if article.is_emptied or (article.has_poll and not article.hidden_reason):
        publish(events.updated(article, audiences.of_article(article)))
    if selectors.liked_by_writer([article]):
        publish(events.current_likes(article, liked_by_writer=True))


class Backfill(Periodic):
    """Publishes one batch after another, and then sleeps until the worker stops."""

    name = "poll-backfill"

    def run_once(self, stop: threading.Event) -> bool:
        may_have_more = publish_batch()
        if not may_have_more:
            # Only migrations add rows, so no work will come. The thread must stay, because its end would stop the worker.
            connections.close_all()
            stop.wait()
        return may_have_more


def make_backfill() -> Backfill:
    return Backfill(RETRY_SECONDS)
