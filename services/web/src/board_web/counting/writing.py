"""Writes new views into rows and events, about once a second: a component of the worker.

A batch and the note that it was written are one transaction. Killed before it, the worker finds the batch again; killed after
it, it finds the note as well. Both ways each view counts once.
"""

import logging
import threading
from datetime import timedelta

from django.db import DatabaseError, IntegrityError, close_old_connections, connection
from redis import RedisError
from servicekit.outbox.publishing import now, publish, unit_of_work

from board_web.counting import events, valkey
from board_web.counting.models import CountedBatch, Views

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 1.0
# A batch is dropped right after it was written, so only a Valkey that was off for longer than this may bring it back.
BATCH_RETENTION = timedelta(days=1)
COUNTS = ("view_count", "view_version", "first_day_count", "first_day_version", "first_day_at")


class ViewCounter:
    """`problem` says why views wait; none is lost meanwhile."""

    name = "view counter"

    def __init__(self) -> None:
        self._client = valkey.connect()
        self._problem: str | None = None

    def run(self, stop: threading.Event) -> None:
        while not stop.is_set():
            try:
                while not stop.is_set() and self.write_batch():
                    pass
                self._problem = None
            except (RedisError, DatabaseError) as error:
                if self._problem is None:
                    log.warning("views wait: %s", error)
                self._problem = str(error)
            close_old_connections()
            stop.wait(INTERVAL_SECONDS)
        connection.close()

    def problem(self) -> str | None:
        return self._problem

    def write_batch(self) -> bool:
        """Whether there was one. Raises RedisError if Valkey fails, and DatabaseError if the database fails."""
        batch = valkey.take(self._client)
        if batch is None:
            return False
        sums = write(batch)
        valkey.drop(self._client, batch)
        valkey.publish_counts(self._client, sums)
        return True


def write(batch: valkey.Batch) -> dict[int, int]:
    """Once, however often it is called; the new sums. Raises DatabaseError if the database fails."""
    if CountedBatch.objects.filter(id=batch.id).exists():
        return {}
    time = now()
    try:
        with unit_of_work():
            CountedBatch.objects.create(id=batch.id, counted_at=time)
            CountedBatch.objects.filter(counted_at__lt=time - BATCH_RETENTION).delete()
            Views.objects.bulk_create([Views(article_id=one) for one in batch.views], ignore_conflicts=True)
            changed = list(Views.objects.select_for_update().filter(article_id__in=batch.views).order_by("article_id"))
            for views in changed:
                views.change(views.view_count + batch.views[views.article_id], time)
            Views.objects.bulk_update(changed, COUNTS)
            for views in changed:
                publish(events.viewed(views), time=time)
    except IntegrityError:
        log.info("another worker has written batch %s", batch.id)
        return {}
    return {views.article_id: views.view_count for views in changed}


def make_view_counter() -> ViewCounter:
    return ViewCounter()
