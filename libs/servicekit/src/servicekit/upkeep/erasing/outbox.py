"""The outbox's part of a purge (erasing deleted data). Deleted text survives in sent events and in hashes of requests."""

from datetime import datetime

from django.db.models import Max

from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import databases, refusals
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.upkeep.erasing.batches import batches, written_before
from servicekit.upkeep.erasing.waiting import NotErased, wait_until

SEND_SECONDS = 60.0  # How long to wait for the relay to send at least one more event.
# After a broker outage, rows keep these errors until the relay's next retry. Waiting does not help with any other error.
TRANSIENT_ERRORS = (refusals.TASK_NOT_SENT, refusals.NOT_ACKNOWLEDGED)


def wait_until_sent(began: datetime) -> None:
    """Wait until the relay has sent the waiting events, or raise NotErased. Sent later, they could bring deleted text back."""
    for alias in databases.migrated():  # every database that has an outbox table
        _wait_until_sent(alias)


def _wait_until_sent(alias: str) -> None:
    unsent = OutboxEvent.objects.using(alias).filter(sent_at__isnull=True)
    # Ignore events that are written from now on. They are told apart by id, not by `began`, since the clock may be set back.
    unsent = unsent.filter(id__lte=unsent.aggregate(last=Max("id", default=-1))["last"])
    while count := unsent.count():
        problem = f"{count} events wait in the outbox, and none was sent for {SEND_SECONDS:.0f} s; does the worker run?"
        for refused in refusals.summary(alias):
            problem = f"events wait in the outbox, {refused}; see `manage.py outbox`"
            if refused.error not in TRANSIENT_ERRORS:
                raise NotErased(problem)
        wait_until(lambda: unsent.count() < count, SEND_SECONDS, problem)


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
