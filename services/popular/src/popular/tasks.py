"""The periodic Celery tasks that repair and prune the rankings in Valkey (the projection). settings.JOBS has the intervals."""

import logging
from functools import partial

from celery import shared_task
from django.conf import settings
from django.utils import timezone
from servicekit.consuming import DependencyDown
from servicekit.projections import Change, configured_projection, is_read, live_store
from servicekit.projections.comparing import Comparison, OwnerEndpoint
from servicekit.rest.neighbours import Neighbours

from popular import projection, ranking
from popular.documents import Document
from popular.upkeep.comparison import Rules
from popular.upkeep.threads import fetch_writers

log = logging.getLogger(__name__)
PAGE_SIZE = 500


@shared_task(name="popular.tasks.compare")
def compare() -> None:
    """Compare the projection with the article and comment services, and repair what differs (reconciliation)."""
    owners = [  # The services that own the data: a name, the URL of a list, and the id field of its items.
        OwnerEndpoint("article", f"{settings.ARTICLE_URL}/v1/articles/states", "id"),
        OwnerEndpoint("comments", f"{settings.COMMENT_URL}/v1/comment-counts", "article_id"),
    ]
    store = live_store()
    # Tells whether the consumer has caught up with Kafka, so that mere lag is not taken for a difference.
    log_is_read = partial(is_read, settings.KAFKA_BOOTSTRAP_SERVERS, configured_projection().topics, store)
    rules = Rules(timezone.now(), partial(fetch_writers, Neighbours(1, as_service=True)))
    Comparison(store, projection.ARTICLE, rules, owners, log_is_read).run()


@shared_task(name="popular.tasks.prune")
def prune() -> None:
    """Remove the articles that are too old for every list, so that Valkey does not grow with everything ever written."""
    store, cursor, now = live_store(), None, timezone.now()
    try:
        while store.is_current():  # Stop if the stored data has an older format, and awaits a rebuild.
            ids, cursor = store.scan(projection.ARTICLE, cursor, PAGE_SIZE)
            for article_id in ids:
                if projection.is_expired(article_id, now):
                    store.merge(projection.ARTICLE, article_id, _removal)
            if cursor is None:
                break
    except DependencyDown as error:
        log.warning("not all old articles were removed: %s", error)


def _removal(document: Document | None) -> Change:
    """Delete the document, and remove it from its sorted sets."""
    return Change({}, dict.fromkeys(ranking.change(document or {}).places))
