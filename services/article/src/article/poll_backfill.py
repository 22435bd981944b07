"""A worker component that publishes the polls which are older than the events' field `poll_text`, so that search finds them.

The article has not changed, so its event keeps its version. Only search reads it; to the other consumers it is a duplicate.
"""

import threading

from django.db import connections
from servicekit.outbox.publishing import publish, unit_of_work
from servicekit.runtime.periodic import Periodic

from article import audiences, events
from article.models import Article, PollBackfill

BATCH = 50
RETRY_SECONDS = 5.0


def publish_batch() -> bool:
    """Publish some of the listed articles. Returns False if none were left."""
    ids = list(PollBackfill.objects.values_list("article_id", flat=True)[:BATCH])
    if not ids:
        return False
    with unit_of_work():
        # The order is the same as in `writers.articles_remove`, so that the two cannot deadlock.
        for article in Article.objects.select_for_update().filter(id__in=ids).order_by("-id"):
            if not article.hidden_reason:  # A hidden article's texts are published when it is restored.
                publish(events.updated(article, audiences.of_article(article)))
        PollBackfill.objects.filter(article_id__in=ids).delete()
    return True


class Backfill(Periodic):
    name = "poll-backfill"

    def run_once(self, stop: threading.Event) -> bool:
        if publish_batch():
            return True
        # Only a migration adds rows, so this process has nothing more to do.
        connections.close_all()
        stop.wait()
        return False


def make_backfill() -> Backfill:
    return Backfill(RETRY_SECONDS)
