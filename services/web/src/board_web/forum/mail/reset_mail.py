"""Sends password reset links by e-mail, from a Celery task.

Every request writes one row and enqueues one task, so neither the response nor its timing reveals whether an account exists. The
task retries for a day.
"""

import logging
import time
from dataclasses import dataclass
from datetime import timedelta

from django.core.mail import EmailMessage
from django.db.models import F
from django.utils import translation
from django.utils.translation import gettext as _
from servicekit.outbox import lease
from servicekit.outbox.publishing import now, unit_of_work

from board_web.accounts import former_names, limits, resetting
from board_web.accounts.models import User
from board_web.accounts.name_keys import fold
from board_web.accounts.names import could_be_stored
from board_web.base import deployment, task_rows
from board_web.forum.mail import mailer, pacing
from board_web.forum.mail.mail_html import Link
from board_web.forum.mail.models import ResetMail

log = logging.getLogger(__name__)
WAITING_MAX = 1000  # The most unsent requests; further ones are dropped.
ACCOUNTS_MAX = 5  # The most accounts that one request mails, each separately. A family may share an address.
RETRY_TIMEOUT = timedelta(days=1)
JOIN_PAUSE_SECONDS = 0.1


@dataclass(frozen=True)
class Wish:
    """A request for a reset link: what the visitor typed, and the language of their page."""

    name_or_email: str
    language: str


class Waiting:
    """Lets programs wait for the pending reset mails, with the interface of `queue.Queue.join`."""

    def join(self) -> None:
        """Block until each mail has been attempted once, by the worker, or by this process if no worker is running."""
        untried = ResetMail.objects.filter(due_at=F("created_at")).order_by("id")  # An attempt moves `due_at`.
        while (request := untried.first()) is not None:
            if lease.is_held():  # A worker is running.
                time.sleep(JOIN_PAUSE_SECONDS)
            else:
                RESET_MAILS.attempt(request.task_id)


class Sender:
    """Accepts requests for reset links from the views."""

    waiting = Waiting()

    def add(self, wish: Wish) -> None:
        """Enqueue the mail, without waiting for the broker or the mail server."""
        request = ResetMail(user_ids=_recipients(wish.name_or_email), language=wish.language)
        with unit_of_work():
            if ResetMail.objects.filter(due_at__isnull=False).count() < WAITING_MAX:
                RESET_MAILS.begin(request)  # Saves the row and enqueues its task.
            else:
                log.warning("a request for a reset link was dropped: %d are waiting for the mail server", WAITING_MAX)


sender = Sender()


def _recipients(name_or_email: str) -> list[int]:
    """Return the ids of the matching accounts. It makes the same query whether or not any exist."""
    if "@" in name_or_email:
        found = User.objects.filter(email__iexact=name_or_email)
    elif could_be_stored(name := fold(name_or_email)):
        found = User.objects.filter(folded_name=name) | former_names.accounts_for_log_in(name)
    else:
        return []
    return list(found.order_by("id").values_list("id", flat=True)[:ACCOUNTS_MAX])


def deliver(request: ResetMail) -> None:
    """The task's work: mail a link to each account's current address. Raises task_rows.TryAgain if a retry may succeed."""
    row, failure = ResetMail.objects.filter(task_id=request.task_id), None
    users = list(User.objects.filter(id__in=request.user_ids).exclude(email="").order_by("id"))
    if not request.is_counted:  # Only the first attempt counts towards each account's rate limit.
        with unit_of_work():
            users = [user for user in users if _is_within_limit(user)]
            row.update(user_ids=[user.id for user in users], is_counted=True)
    left = [user.id for user in users]
    for user in users:
        server = mailer.Mailer()
        try:
            with translation.override(request.language), server:
                server.send("reset link", user, _message(user))
        except task_rows.TryAgain as error:
            failure = error
            if server.is_throttled:  # Bulk mail waits beyond the next attempt, so that it cannot use up what the server frees.
                pacing.pause(at_least=task_rows.pause_after(now() - request.created_at) + pacing.PAUSE_MIN)
        else:
            left.remove(user.id)
            with unit_of_work():
                row.update(user_ids=left)  # A retry mails only the remaining accounts.
    if failure is not None:
        raise failure
    with unit_of_work():
        row.delete()


RESET_MAILS = task_rows.Kind("board_web.tasks.send_reset_mail", ResetMail, deliver, RETRY_TIMEOUT)


def _is_within_limit(user: User) -> bool:
    try:
        limits.count_mail(user)
    except limits.TooMany:
        return False
    return True


def _message(user: User) -> EmailMessage:
    subject = _("A new password for %(name)s") % {"name": user.name}
    button = Link(_("Choose a new password"), resetting.link_for(user))
    paragraphs = [
        _("Somebody has asked for a new password for %(name)s at %(site)s")
        % {"name": user.name, "site": deployment.absolute(None, "/")},
        _("Open this link to choose one. It works once, for 24 hours."),
        button.url,
        _("If that was not you, ignore this message. Your password stays as it is."),
    ]
    return mailer.compose(user, subject, paragraphs, button=button)
