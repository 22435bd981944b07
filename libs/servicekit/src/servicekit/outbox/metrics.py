"""Prometheus metrics of the outbox's unsent events. Web servers report them too, as they matter most when the sender is down."""

from collections.abc import Iterator

from django.db.models import Count, Min
from django.utils import timezone

from servicekit.outbox import databases
from servicekit.outbox.models import OutboxEvent
from servicekit.telemetry.metrics import Sample


def samples() -> Iterator[Sample]:
    for alias in databases.migrated():  # Each database that has an outbox table.
        unsent, labels = OutboxEvent.objects.using(alias).filter(sent_at__isnull=True), {"database": alias}
        # Only rows that the broker has refused have a `retry_at`, and Count skips nulls.
        found = unsent.aggregate(unsent=Count("id"), refused=Count("retry_at"), oldest=Min("created_at"))
        age = (timezone.now() - found["oldest"]).total_seconds() if found["oldest"] is not None else 0
        yield Sample("board_outbox_unsent", labels, found["unsent"])
        yield Sample("board_outbox_refused", labels, found["refused"])
        yield Sample("board_outbox_oldest_age_seconds", labels, max(age, 0))
