"""The outbox in a purge: its rows are copies of events, and its idempotency keys have hashes of texts."""

from datetime import datetime

from django.db.models import Max

from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import databases, refusals
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.upkeep.erasing.batches import batches, written_before
from servicekit.upkeep.erasing.waiting import NotErased, wait_until

# For each further batch of the relay.
SEND_SECONDS = 60.0


def wait_until_sent(began: datetime) -> None:
    """An event that reached the log after the cut would bring its text back. Raises NotErased if events stay unsent."""
    for alias in databases.migrated():
        _wait_until_sent(alias)


def _wait_until_sent(alias: str) -> None:
    unsent = OutboxEvent.objects.using(alias).filter(sent_at__isnull=True)
    # Later events are not waited for. Ids tell them apart even after the clock was set back.
    unsent = unsent.filter(id__lte=unsent.aggregate(last=Max("id", default=-1))["last"])
    while count := unsent.count():
        if refused := refusals.summary(alias):
            raise NotErased(f"events wait in the outbox, {refused[0]}; see `manage.py outbox`")
        wait_until(
            lambda: unsent.count() < count,
            SEND_SECONDS,
            f"{count} events wait in the outbox, and none was sent for {SEND_SECONDS:.0f} s; does the worker run?",
        )


def forget(began: datetime) -> None:
    """The keys stay, so that a repeated request still creates nothing. A short text could be guessed from its hash."""
    for alias in databases.migrated():
        for events in batches(
            OutboxEvent.objects.using(alias).filter(written_before("created_at", began), sent_at__isnull=False)
        ):
            with write_lock(alias):
                events.delete()
        for keys in batches(IdempotencyKey.objects.using(alias).filter(written_before("created_at", began)).exclude(digest="")):
            with write_lock(alias):
                keys.update(digest="")
