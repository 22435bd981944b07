"""How the outbox is doing: what waits, and when the latest events were written and sent. Never what is in them."""

from dataclasses import dataclass
from datetime import datetime

from django.db.models import Count, Max, Min

from servicekit.outbox.models import OutboxEvent

# Of the latest rows: the table has no index by key.
LATEST_ROWS = 5000


@dataclass(frozen=True)
class Waiting:
    """The unsent events; `oldest_at` is None when all are sent."""

    unsent: int
    oldest_at: datetime | None


def waiting() -> Waiting:
    found = OutboxEvent.objects.filter(sent_at__isnull=True).aggregate(unsent=Count("id"), oldest_at=Min("created_at"))
    return Waiting(**found)


def events_of(key: str) -> list[OutboxEvent]:
    """The events of a key among the latest ones, oldest first, without their values."""
    newest = OutboxEvent.objects.aggregate(newest=Max("id"))["newest"] or 0
    latest = OutboxEvent.objects.filter(id__gt=newest - LATEST_ROWS, key=key)
    return list(latest.only("created_at", "sent_at").order_by("id"))
