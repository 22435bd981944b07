"""Publishes the articles with a poll once more after an upgrade, so that search can index the text of their polls.

Events from before migration 0012 lack the field `poll_text`. A migration cannot publish, because it must not depend on the
current models and events. So it only lists those articles in `PollBackfill`, and this component of the worker empties that table.
On a board that never had such events, the table is empty from the start.
"""

import threading

from django.db import connections
from servicekit.outbox.publishing import publish, unit_of_work
from servicekit.runtime.periodic import Periodic

from article import audiences, events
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
    """Publish an article in its present version. Search indexes it again, and the other consumers skip it as a duplicate."""
    if not article.hidden_reason:  # A hidden article's texts are published when it is restored.
        publish(events.updated(article, audiences.of_article(article)))


class Backfill(Periodic):
    """Publishes one batch after another, and then sleeps until the worker stops."""

    name = "poll-backfill"

    def run_once(self, stop: threading.Event) -> bool:
        may_have_more = publish_batch()
        if not may_have_more:
            # Only the migration adds rows, so no work will come. The thread must stay, because its end would stop the worker.
            connections.close_all()
            stop.wait()
        return may_have_more


def make_backfill() -> Backfill:
    return Backfill(RETRY_SECONDS)
