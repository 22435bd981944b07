"""Reports why outgoing mail is stuck, for `./board status` and the staff's health page."""

from datetime import timedelta

from servicekit.outbox.publishing import now

from board_web.accounts.models import Invitation
from board_web.forum.mail import invitation_mail
from board_web.forum.mail.models import ApprovalMail, ConfirmationMail, MailBatch, MailItem, ResetMail, SentMail


def problem() -> str | None:
    """Return the result of `failure`, with a note that the mail is retried."""
    return f"{found} (the mail is kept, and tried again)" if (found := failure()) is not None else None


def failure() -> str | None:
    """Return the latest error among the mails that wait for a retry, or None if there is none."""
    first, *others = (
        model._default_manager.filter(due_at__isnull=False, failure__isnull=False).values_list("due_at", "failure")
        for model in (MailItem, ResetMail, ConfirmationMail, ApprovalMail, MailBatch, Invitation)
    )
    latest = first.union(*others, all=True).order_by("-due_at").first()
    return str(latest[1]) if latest else None


def waiting_recipients() -> int:
    """Return for how many people bulk mail is due."""
    members = MailItem.objects.filter(is_bulk=True, due_at__lte=now()).values("subscription").distinct()
    return members.count() + invitation_mail.waiting().count()


def has_unconfirmed() -> bool:
    """Return whether a mail of the last 24 hours was handed to the server, which then neither confirmed nor refused it."""
    return SentMail.objects.filter(is_confirmed=False, waits_until__range=(now() - timedelta(days=1), now())).exists()
