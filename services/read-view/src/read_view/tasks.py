"""Periodic Celery tasks that maintain read-view's projection: the copy of the articles that it builds in Valkey from events."""

import logging
from functools import partial

from celery import shared_task
from django.conf import settings
from servicekit.consuming import DependencyDown
from servicekit.projections import configured_projection, is_read, live_store
from servicekit.projections.comparing import Comparison, OwnerEndpoint

from read_view import projection
from read_view.liker_store import drop_wrong

log = logging.getLogger(__name__)
# How many articles keep their whole text in Valkey. An older text is fetched from the article service when somebody reads it.
TEXTS_MAX = 10_000


@shared_task(name="read_view.tasks.compare")
def compare() -> None:
    """Compare the projection with the article and comment services, which own the data, and repair what differs.

    Differences come from faulty handlers, and from events that could not be processed (dead letters).
    """
    owners = [
        OwnerEndpoint("article", f"{settings.ARTICLE_URL}/v1/articles/states", "id"),
        OwnerEndpoint("comments", f"{settings.COMMENT_URL}/v1/comment-counts", "article_id"),
    ]
    store = live_store()
    # A function that tells whether the projection has caught up with Kafka, so that mere lag is not taken for a difference.
    log_is_read = partial(is_read, settings.KAFKA_BOOTSTRAP_SERVERS, configured_projection().topics, store)
    Comparison(store, projection.ARTICLE, projection, owners, log_is_read, check_entries=partial(drop_wrong, store)).run()


@shared_task(name="read_view.tasks.prune")
def prune() -> None:
    """Drop the whole texts of all but the newest articles, so that Valkey does not hold everything that was ever written."""
    store = live_store()
    try:
        if store.is_current():  # False while the stored data has an older format and awaits its rebuild.
            dropped = store.drop_parts(projection.TEXT, projection.ARTICLE, projection.ALL_BOARDS, TEXTS_MAX)
            log.info("dropped the texts of %d older articles", dropped)
    except DependencyDown as error:
        log.warning("no texts were dropped: %s", error)
