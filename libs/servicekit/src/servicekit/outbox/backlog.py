"""Queries for monitoring the outbox: how many rows wait, and when recent events were sent. They never read a payload."""

from dataclasses import dataclass
from datetime import datetime

from django.db.models import Count, Max, Min

from servicekit.outbox.models import OutboxEvent

# `events_of` searches only this many of the newest rows, because the table has no index by key.
LATEST_ROWS = 5000


@dataclass(frozen=True)
class Waiting:
    """The number of unsent rows, and when the oldest was written. `oldest_at` is None if all are sent."""

    unsent: int
    oldest_at: datetime | None


def waiting() -> Waiting:
    found = OutboxEvent.objects.filter(sent_at__isnull=True).aggregate(unsent=Count("id"), oldest_at=Min("created_at"))
    return Waiting(**found)


def events_of(key: str) -> list[OutboxEvent]:
    """Return the recent events with this key, oldest first, with only their times loaded."""
    newest = OutboxEvent.objects.aggregate(newest=Max("id"))["newest"] or 0
    latest = OutboxEvent.objects.filter(id__gt=newest - LATEST_ROWS, key=key)
    return list(latest.only("created_at", "sent_at").order_by("id"))
