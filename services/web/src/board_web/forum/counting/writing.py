"""A background worker component that moves new view counts from Valkey into rows and events, every two seconds.

A batch and its `CountedBatch` marker are written in one transaction. A worker that is killed before the commit finds the batch
again, and one that is killed afterwards also finds the marker. Either way, each view counts exactly once.
"""

import logging
import threading
import time
from datetime import timedelta

from django.db import DatabaseError, IntegrityError, InterfaceError, close_old_connections, connection
from redis import RedisError
from servicekit.outbox import idling
from servicekit.outbox.publishing import now, publish, unit_of_work
from servicekit.runtime.outages import is_permanent, log_failure

from board_web.forum.counting import events, valkey, viewers
from board_web.forum.counting.models import CountedBatch, Views

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 2.0
# How long markers are kept. A written batch leaves Valkey at once, so only a longer Valkey outage could count it twice.
BATCH_RETENTION = timedelta(days=1)
COUNTS = ("view_count", "view_version", "viewer_count")


class ViewCounter:
    """The worker loop. `problem` returns why views cannot be stored at present; none are lost meanwhile."""

    name = "view counter"

    def __init__(self) -> None:
        self._client = valkey.connect()
        self._problem: str | None = None

    def run(self, stop: threading.Event) -> None:
        while not stop.is_set():
            polled_at = time.monotonic()
            try:
                while not stop.is_set() and self.write_batch():
                    pass
                self._problem = None
            except (RedisError, DatabaseError, InterfaceError) as error:
                if self._problem is None or is_permanent(error):
                    log_failure(log, error, "views wait")
                self._problem = str(error)
            close_old_connections()
            if not stop.wait(INTERVAL_SECONDS) and self._problem is None:
                idling.sleep(polled_at)  # The first view of a batch wakes the worker.
        connection.close()

    def problem(self) -> str | None:
        return self._problem

    def write_batch(self) -> bool:
        """Store the next batch, and return whether there was one. Raises RedisError or DatabaseError if either fails."""
        batch = valkey.take(self._client)  # The batch stays in Valkey until `drop`.
        if batch is None:
            return False
        sums = write(batch)
        valkey.drop(self._client, batch)
        valkey.publish_counts(self._client, sums)  # Updates the pages that are open in browsers.
        return True


def write(batch: valkey.Batch) -> dict[int, int]:
    """Add a batch to the counts, idempotently. Return the new totals, or nothing if it was already written."""
    if CountedBatch.objects.filter(id=batch.id).exists():
        return {}
    counted_at = now()
    try:
        with unit_of_work():
            CountedBatch.objects.create(id=batch.id, counted_at=counted_at)
            CountedBatch.objects.filter(counted_at__lt=counted_at - BATCH_RETENTION).delete()
            Views.objects.bulk_create([Views(article_id=article_id) for article_id in batch.views], ignore_conflicts=True)
            changed = list(Views.objects.select_for_update().filter(article_id__in=batch.views).order_by("article_id"))
            for views in changed:
                _add(views, batch)
                views.save(update_fields=COUNTS)  # `bulk_update` takes longer to build its CASE expressions.
                publish(events.viewed(views), time=counted_at)
    except IntegrityError:
        if not CountedBatch.objects.filter(id=batch.id).exists():
            raise
        log.info("another worker has written batch %s", batch.id)
        return {}
    return {views.article_id: views.view_count for views in changed}


def _add(views: Views, batch: valkey.Batch) -> None:
    if views.view_count == 0 and viewers.seconds_left(views.article_id):
        views.viewer_count = 0
    views.view_count += batch.views[views.article_id]
    views.view_version += 1
    if views.viewer_count is not None:
        # The sketch of a large audience is an estimate, which could otherwise exceed the views.
        views.viewer_count = min(views.viewer_count + batch.viewers.get(views.article_id, 0), views.view_count)


def make_view_counter() -> ViewCounter:
    return ViewCounter()
