"""The periodic jobs of read-view, run by Celery."""

import logging
from functools import partial

from celery import shared_task
from django.conf import settings
from servicekit.consuming.comparing import Comparison, OwnerEndpoint
from servicekit.consuming.log_ends import is_read
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.projecting import configured_projection, live_store

from read_view import projection

log = logging.getLogger(__name__)
# Whole texts that are kept; those of older articles are asked from the article service when somebody reads them.
TEXTS_MAX = 10_000


@shared_task
def compare() -> None:
    """Compare the projection with its owners, and repair what differs."""
    owners = [
        OwnerEndpoint("article", f"{settings.ARTICLE_URL}/v1/articles/states", "id"),
        OwnerEndpoint("comments", f"{settings.COMMENT_URL}/v1/comment-counts", "article_id"),
    ]
    store = live_store()
    log_is_read = partial(is_read, settings.KAFKA_BOOTSTRAP_SERVERS, configured_projection().topics, store)
    Comparison(store, projection.ARTICLE, projection, owners, log_is_read).run()


@shared_task
def prune() -> None:
    """Keep the whole texts of the newest articles only, so that Valkey does not grow with everything ever written."""
    store = live_store()
    try:
        if store.is_current():
            dropped = store.drop_parts(projection.TEXT, projection.ARTICLE, projection.ALL_BOARDS, TEXTS_MAX)
            log.info("dropped the texts of %d older articles", dropped)
    except DependencyDown as error:
        log.warning("no texts were dropped: %s", error)
