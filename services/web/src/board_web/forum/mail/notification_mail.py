"""The Celery task that mails due notifications in batches (ADR 0058).

A queued notification is a `MailItem`, identified by its `cause`: the key of the event behind it. A member's `Subscription` asks
for mail at once or for a daily digest. Bulk mail (digests, events with many recipients) and personal mail have separate batches.
The content is fetched with the recipient's token just before each mail, so it has only what is still unread, not deleted, and
readable by them. `pacing` decides when bulk mail has to wait.
"""

import logging
import time
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from django.db.models import Case, Min, QuerySet, When
from django.utils import translation
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import Invitation
from board_web.base import task_rows
from board_web.forum.mail import invitation_mail, mailer, pacing
from board_web.forum.mail.models import Frequency, MailBatch, MailItem, SentMail, Subscription
from board_web.forum.notifications import service
from board_web.shared.clients.http import Refused

if TYPE_CHECKING:
    from board_web.forum.mail.mail_text import Mail

log = logging.getLogger(__name__)
# A task ends after this many mails or seconds, because servers limit the mails of one connection.
MAILS_MAX, BATCH_SECONDS = 50, 10.0
# A digest covers at most ITEMS_MAX items, and any mail lists at most ENTRIES_MAX of them. The notification service has the same
# limits. Further items go into another mail.
ITEMS_MAX, ENTRIES_MAX = 1000, 50
CLAIM = timedelta(minutes=2)  # Items claimed by a task become due again after this time, in case the task has died.
RETRY_MIN = timedelta(seconds=15)  # The shortest pause after the server has refused a mail.
AGE_MAX = timedelta(days=3)  # Older notifications are not mailed, except bulk mail that waits for a sending limit.
_HAS_FAILED = Case(When(failure=None, then=0), default=1)  # A sort key that puts items with a failed attempt last.


def _due() -> QuerySet[MailItem]:
    return MailItem.objects.filter(due_at__lte=now())


def too_old() -> QuerySet[MailItem]:
    """Return the unsent items that are to be given up. Bulk mail gets longer while a sending limit delays it."""
    old = MailItem.objects.filter(due_at__isnull=False, at__lt=now() - AGE_MAX)
    if pacing.was_limited_within(AGE_MAX):
        return old.exclude(is_bulk=True, at__gte=now() - pacing.WAIT_MAX)
    return old


def begin_batch(*, is_bulk: bool) -> None:
    """Enqueue a batch if such mail is due and may be sent, and no batch is pending.

    Raises IntegrityError if another process is faster.
    """
    batches = MailBatch.objects.filter(is_bulk=is_bulk)
    is_due = _due().filter(is_bulk=is_bulk).exists() or (is_bulk and invitation_mail.waiting().exists())
    if not is_due or (is_bulk and not pacing.may_send_bulk()):
        return
    if not batches.exclude(due_at=None).exists():
        with unit_of_work():
            batches.filter(due_at=None).delete()  # A batch that was given up. Only one row for each `is_bulk` may exist.
            BATCHES.begin(MailBatch(is_bulk=is_bulk))


@dataclass(frozen=True)
class _Queued:
    has_failed: bool
    due_at: datetime
    recipient: int | Invitation  # A member's id, or the invitation of somebody who is no member yet.


def _next_recipients(*, is_bulk: bool) -> list[int | Invitation]:
    """Return whom to mail, the longest waiting first. Refused mail comes last, so that it cannot hold up other mail."""
    queue = []
    for item in _due().filter(is_bulk=is_bulk).order_by(_HAS_FAILED, "due_at")[:MAILS_MAX]:
        # A subscription's id is its user's id.
        queue.append(_Queued(item.failure is not None, item.due_at or now(), item.subscription_id))
    if is_bulk:
        for invitation in invitation_mail.waiting()[:MAILS_MAX]:
            due_at = invitation.due_at or invitation_mail.queued_at(invitation)
            queue.append(_Queued(invitation.failure is not None, due_at, invitation))
    queue.sort(key=lambda queued: (queued.has_failed, queued.due_at))
    return list(dict.fromkeys(queued.recipient for queued in queue))


def _send_batch(batch: MailBatch) -> None:
    """Send the due mail, recipient by recipient, within one task's limits. Enqueue another batch for whatever is left."""
    with mailer.Mailer() as server:
        sending = _Sending(server, time.monotonic() + BATCH_SECONDS, is_bulk=batch.is_bulk)
        for recipient in _next_recipients(is_bulk=batch.is_bulk):
            if sending.is_over:
                break
            if isinstance(recipient, Invitation):
                sending.send_invitation(recipient)
            else:
                sending.send_due(recipient)
    is_all_refused = sending.refused > 0 and sending.sent == 0
    has_more = sending.is_over or _due().filter(is_bulk=batch.is_bulk).exists()
    # Bulk mail that must wait needs no retry, because the collector begins a new batch when the wait is over.
    if is_all_refused and has_more and not sending.must_wait:
        # Retrying the task with back-off keeps a long queue from hammering the server.
        raise task_rows.TryAgain(f"the mail server has taken none of {sending.refused} notification mails")
    with unit_of_work():
        batch.delete()
        begin_batch(is_bulk=batch.is_bulk)


# The task's definition: `_send_batch` is retried for a `MailBatch` row until it succeeds or the row is AGE_MAX old.
BATCHES = task_rows.Kind("board_web.tasks.send_notification_mail", MailBatch, _send_batch, AGE_MAX)


class _Sending:
    """Sends the mails of one task, and counts those that were sent and those that the server refused for now."""

    def __init__(self, server: mailer.Mailer, ends_at: float, *, is_bulk: bool) -> None:
        self._server = server
        self._ends_at = ends_at
        self._is_bulk = is_bulk
        self.sent = self.refused = 0

    @property
    def is_over(self) -> bool:
        if self._server.refusals_in_a_row >= mailer.REFUSALS_MAX or self.must_wait:
            return True
        return self.sent + self.refused >= MAILS_MAX or time.monotonic() >= self._ends_at

    @property
    def must_wait(self) -> bool:
        return self._is_bulk and not pacing.may_send_bulk()

    def send_invitation(self, invitation: Invitation) -> None:
        try:
            invitation_mail.send(self._server, invitation)
        except mailer.Deferred as error:
            log.warning("%s", error)
            self.refused += 1
        else:
            self.sent += 1

    def send_due(self, user_id: int) -> None:
        """Send what is due for a member. Raises TryAgain if the failure would hit other members' mail too."""
        subscription = Subscription.objects.filter(user_id=user_id).select_related("user").first()
        if subscription is None:
            return
        is_digest = subscription.frequency == Frequency.DAILY
        with unit_of_work():  # Claim the items by postponing them, so that no other task sends them too.
            due_items = _due().filter(subscription=subscription).select_for_update()
            bulk_causes = set(due_items.filter(is_bulk=True).values_list("cause", flat=True)[:ITEMS_MAX])
            if bulk_causes and not pacing.may_send_bulk():
                due_items = due_items.filter(is_bulk=False)
            in_order = due_items.order_by(_HAS_FAILED, "id")
            ordered_causes = list(in_order.values_list("cause", flat=True)[: ITEMS_MAX if is_digest else ENTRIES_MAX])
            causes = set(ordered_causes)  # Shrinks as the mails are handled.
            _unsent_items(subscription, causes).update(due_at=now() + CLAIM)
        try:
            # A task that was stopped while it waited for the server has left items that are sent, but not marked so.
            keys = {mailer.key_of(subscription.user, cause): cause for cause in causes}
            unsent = causes - {keys[row.key] for row in SentMail.objects.filter(key__in=keys, waits_until__lte=now())}
            mails = _mails(subscription, unsent) if unsent and subscription.is_active else []
            # Drop the items that no mail covers, such as those read or deleted meanwhile. Send the rest in queue order.
            _update_unsent(subscription, causes.difference(*(mail.causes for mail in mails)), due_at=None)
            mails.sort(key=lambda mail: min(map(ordered_causes.index, mail.causes)))
            for mail in mails:
                is_held_back = mail.causes <= bulk_causes and not pacing.may_send_bulk()
                # A member's first mail is attempted even if the task's time is up, so that every task makes progress.
                if is_held_back or (self.is_over and mail is not mails[0]):
                    _update_unsent(subscription, mail.causes, due_at=now())  # Leave the mail to a later batch.
                else:
                    self._send(subscription, mail)
                causes -= mail.causes
        except Refused as error:  # The notification service answered 4xx. The items are due again when the claim ends.
            log.warning("the mail for user %d is tried again in %s: %s", user_id, CLAIM, error)
        except (task_rows.TryAgain, Unavailable) as error:  # Release the claim on the remaining items, and retry the task.
            failure = error.failure if isinstance(error, task_rows.TryAgain) else None
            _update_unsent(subscription, causes, due_at=now(), failure=failure)
            raise task_rows.TryAgain(str(error)) from None

    def _send(self, subscription: Subscription, mail: "Mail") -> None:
        try:
            self._server.send("notification mail", subscription.user, mail.message, mail.causes)
        except mailer.Deferred as error:
            self.refused += 1
            oldest = _unsent_items(subscription, mail.causes).aggregate(at=Min("at"))["at"] or now()
            pause = max(RETRY_MIN, task_rows.pause_after(now() - oldest))  # The back-off grows with the oldest item's age.
            log.warning("%s; it is tried again in %d s", error, pause.total_seconds())
            _update_unsent(subscription, mail.causes, due_at=now() + pause, failure=error.failure)
        else:
            self.sent += 1
            mailed_posts = [MailItem(subscription=subscription, cause=key, at=now(), is_bulk=False) for key in mail.post_keys]
            with unit_of_work():
                _unsent_items(subscription, mail.causes).update(due_at=None, failure=None)
                MailItem.objects.bulk_create(mailed_posts, ignore_conflicts=True)  # Marker rows, so that no post is mailed twice.


def _unsent_items(subscription: Subscription, causes: set[str]) -> QuerySet[MailItem]:
    return MailItem.objects.filter(subscription=subscription, cause__in=causes, due_at__isnull=False)


def _update_unsent(subscription: Subscription, causes: set[str], **fields: object) -> None:
    if causes:
        with unit_of_work():
            _unsent_items(subscription, causes).update(**fields)


def _mails(subscription: Subscription, causes: set[str]) -> "list[Mail]":
    from board_web.forum.mail.mail_text import mails_for  # noqa: PLC0415 - a worker that sends no mail need not load the pages

    selection = service.selection(subscription.user, sorted(causes))
    if selection["delayed"]:  # The notification service's Kafka consumer lags.
        raise task_rows.TryAgain("mail waits for the notification worker, which may not know of a deletion yet")
    with translation.override(subscription.language):
        return mails_for(subscription, selection, causes)
