"""The outbox's steps of a purge, which erases deleted data: its rows are copies of events, and idempotency keys hash texts."""

from datetime import datetime

from django.db.models import Max

from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import databases, refusals
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.upkeep.erasing.batches import batches, written_before
from servicekit.upkeep.erasing.waiting import NotErased, wait_until

# How long to wait for the relay to send at least one more event.
SEND_SECONDS = 60.0


def wait_until_sent(began: datetime) -> None:
    """Wait for unsent events, which would bring deleted text back if sent after the purge. Raises NotErased on a timeout."""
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
    """Delete sent events, and clear the hashes of idempotency keys, from which a short text could be guessed. The keys stay."""
    for alias in databases.migrated():
        for events in batches(
            OutboxEvent.objects.using(alias).filter(written_before("created_at", began), sent_at__isnull=False)
        ):
            with write_lock(alias):
                events.delete()
        for keys in batches(IdempotencyKey.objects.using(alias).filter(written_before("created_at", began)).exclude(digest="")):
            with write_lock(alias):
                keys.update(digest="")
