"""The task that mails notifications (ADR 0100).

The content is fetched with the recipient's token just before each mail, so it has only what is still unread, not deleted, and
readable by them. A mail arrives twice if its worker dies just after the server has taken it.
"""

import logging
import time
from datetime import timedelta

from django.db.models import QuerySet
from django.utils import translation
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.rest.problems import Unavailable

from board_web.clients.http import Refused
from board_web.notifications import service
from board_web.personal import mailer, task_rows
from board_web.personal.models import MailBatch, MailItem, Subscription

log = logging.getLogger(__name__)
# One task ends after so many mails or so long. Servers limit the mails of one connection.
MAILS_MAX, BATCH_SECONDS = 50, 10.0
# The notification service has the same limit. Items beyond it go into another mail.
ITEMS_MAX = 1000
# Items that a task has claimed become due again after this time, if it has died or the server has deferred their mail.
CLAIM = timedelta(minutes=2)
# Older notifications are not mailed.
AGE_MAX = timedelta(days=3)


def _due() -> QuerySet[MailItem]:
    return MailItem.objects.filter(due_at__lte=now())


def begin_batch(*, is_bulk: bool) -> None:
    """Enqueue a task if mail of this kind is due and has none. Raises IntegrityError if another process does so at once."""
    batches = MailBatch.objects.filter(is_bulk=is_bulk)
    if _due().filter(is_bulk=is_bulk).exists() and not batches.exclude(due_at=None).exists():
        with unit_of_work():
            batches.filter(due_at=None).delete()
            BATCHES.begin(MailBatch(is_bulk=is_bulk))


def _send_batch(batch: MailBatch) -> None:
    ends_at = time.monotonic() + BATCH_SECONDS
    user_ids = _due().filter(is_bulk=batch.is_bulk).order_by("due_at").values_list("subscription_id", flat=True)[:MAILS_MAX]
    with mailer.Mailer() as server:
        for user_id in dict.fromkeys(user_ids):
            if time.monotonic() < ends_at:
                _send_due(server, user_id)
    with unit_of_work():
        batch.delete()
        begin_batch(is_bulk=batch.is_bulk)


BATCHES = task_rows.Kind("board_web.tasks.send_notification_mail", MailBatch, _send_batch, AGE_MAX)


def _send_due(server: mailer.Mailer, user_id: int) -> None:
    """Send one mail with all that is due for a member. Raises TryAgain if the failure would hit other members' mail too."""
    with unit_of_work():
        due = _due().filter(subscription_id=user_id).select_for_update().order_by("id")
        causes = dict(due.values_list("id", "cause")[:ITEMS_MAX])
        claimed = MailItem.objects.filter(id__in=causes, due_at__isnull=False)
        claimed.update(due_at=now() + CLAIM)
    subscription = Subscription.objects.filter(user_id=user_id).select_related("user").first()
    try:
        if causes and subscription is not None and subscription.is_active:
            _send(server, subscription, list(causes.values()))
    except (mailer.Deferred, Refused) as error:
        log.warning("the mail for user %d is tried again in %s: %s", user_id, CLAIM, error)
        return
    except (task_rows.TryAgain, Unavailable) as error:
        with unit_of_work():
            claimed.update(due_at=now())
        raise task_rows.TryAgain(str(error)) from None
    with unit_of_work():
        claimed.update(due_at=None)


def _send(server: mailer.Mailer, subscription: Subscription, causes: list[str]) -> None:
    from board_web.personal.mail_text import message_for  # noqa: PLC0415 - a worker that sends no mail need not load the pages

    found = service.selection(subscription.user, causes)
    if found["delayed"]:
        raise task_rows.TryAgain("mail waits for the notification worker, which may not know of a deletion yet")
    if found["items"]:
        with translation.override(subscription.language):
            server.send("notification mail", subscription.user, message_for(subscription, found))
