"""Sending reset links by e-mail.

Every request writes one row and enqueues one task, so neither the response nor its time tells whether a name or an address
exists. The task makes link and mail, and tries for a day. A mail arrives twice if its worker dies just after the server has taken
it.
"""

import logging
import smtplib
import time
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from email.errors import MessageError
from email.header import Header
from email.utils import make_msgid
from ipaddress import ip_address
from typing import Any
from urllib.parse import urlsplit

from django.conf import settings
from django.core.mail import DNS_NAME, EmailMessage
from django.core.mail.backends.smtp import EmailBackend
from django.db.models import F
from django.utils import translation
from django.utils.translation import gettext as _
from servicekit.outbox import lease
from servicekit.outbox.publishing import unit_of_work

from board_web import deployment
from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.accounts.names import SHAPE, fold
from board_web.personal import resetting, task_rows
from board_web.personal.models import ResetMail
from board_web.site.current import current
from board_web.smtp import URL_VARIABLE

log = logging.getLogger(__name__)
WAITING_MAX = 1000
# A family may share an address. Each account gets a mail of its own.
ACCOUNTS_MAX = 5
RETRY_TIMEOUT = timedelta(days=1)
# Reply codes from here on say that trying again will not help (RFC 5321, 4.2.1).
PERMANENT = 500
JOIN_PAUSE_SECONDS = 0.1


@dataclass(frozen=True)
class Wish:
    """What somebody typed, and the language of their page."""

    name_or_email: str
    language: str


class Waiting:
    """For programs that wait for their mails, as for a `queue.Queue`."""

    def join(self) -> None:
        """Until each has been tried once: by the worker, or here if none runs."""
        untried = ResetMail.objects.filter(due_at=F("created_at")).order_by("id")
        while (request := untried.first()) is not None:
            if lease.is_held():
                time.sleep(JOIN_PAUSE_SECONDS)
            else:
                RESET_MAILS.attempt(request.task_id)


class Sender:
    """The pages' side."""

    waiting = Waiting()

    def add(self, wish: Wish) -> None:
        """Waits for neither broker nor mail server."""
        request = ResetMail(user_ids=_recipients(wish.name_or_email), language=wish.language)
        with unit_of_work():
            if ResetMail.objects.filter(due_at__isnull=False).count() < WAITING_MAX:
                RESET_MAILS.begin(request)
            else:
                log.warning("a request for a reset link was dropped: %d are waiting for the mail server", WAITING_MAX)


sender = Sender()


def _recipients(name_or_email: str) -> list[int]:
    """One query, whatever it finds."""
    if "@" in name_or_email:
        found = User.objects.filter(email__iexact=name_or_email)
    elif SHAPE.fullmatch(name := fold(name_or_email)):
        found = User.objects.filter(folded_name=name)
    else:
        return []
    return list(found.order_by("id").values_list("id", flat=True)[:ACCOUNTS_MAX])


def deliver(request: ResetMail) -> None:
    """To the addresses that the accounts have by now. Raises task_rows.TryAgain if the attempt failed and may succeed later."""
    row, failure = ResetMail.objects.filter(task_id=request.task_id), None
    users = list(User.objects.filter(id__in=request.user_ids).exclude(email="").order_by("id"))
    if not request.is_counted:
        with unit_of_work():
            users = [user for user in users if _is_within_limit(user)]
            row.update(user_ids=[user.id for user in users], is_counted=True)
    left = [user.id for user in users]
    for user in users:
        try:
            with translation.override(request.language):
                _send(user)
        except task_rows.TryAgain as error:
            failure = error
        else:
            left.remove(user.id)
            with unit_of_work():
                row.update(user_ids=left)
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


def _host_name() -> str:
    """The board's name in HELO and Message-ID: that of its public address, or else of this machine."""
    host = urlsplit(settings.PUBLIC_URL).hostname
    if not host:
        return str(DNS_NAME)
    try:
        address = ip_address(host)
    except ValueError:
        return str(host)
    # An address literal (RFC 5321, 4.1.3).
    return f"[IPv6:{address}]" if ":" in host else f"[{address}]"


class _Backend(EmailBackend):
    """Django's backend greets with the machine's name, often `localhost`, which spam filters count against a mail."""

    @property
    def connection_class(self) -> Any:
        connect = super().connection_class
        return lambda *address, **options: connect(*address, **options | {"local_hostname": _host_name()})


class _Message(EmailMessage):
    """Python's default policy loses spaces when it folds a long subject that is not ASCII. `Header` folds it correctly."""

    def message(self, **options: Any) -> Any:
        made = super().message(**options)
        del made["Subject"]
        made.set_raw("Subject", Header(str(self.subject), header_name="Subject").encode())
        return made


def _send(user: User) -> None:
    """Returns also when the server will never take this mail.

    Raises task_rows.TryAgain if the attempt failed and may succeed later.
    """
    failed = f"the reset link for user {user.id} was not sent through {URL_VARIABLE}"
    if settings.SMTP is None:
        raise task_rows.TryAgain(f"{failed}: the worker lacks that variable")
    backend = _Backend(**settings.SMTP)
    try:
        backend.open()
        backend.send_messages([_message(user)])
    except OSError as error:
        if not _is_final(error):
            raise task_rows.TryAgain(f"{failed}: {_cause(error)}") from None
        log.error("%s: %s", failed, _cause(error))
    except (ValueError, MessageError):
        log.error("%s: the address cannot be written in a mail", failed)
    else:
        log.info("sent a reset link to user %d", user.id)
    finally:
        # A mail that the server has taken is sent, however the connection ends.
        with suppress(OSError):
            backend.close()


def _message(user: User) -> EmailMessage:
    # The worker does not follow changes of the site's name, so it is loaded for each mail.
    site = " ".join(current.load().name.split())
    subject = f"[{site}] " + _("A new password for %(name)s") % {"name": user.name}
    paragraphs = (
        _("Somebody has asked for a new password for %(name)s at %(site)s")
        % {"name": user.name, "site": deployment.absolute(None, "/")},
        _("Open this link to choose one. It works once, for 24 hours."),
        resetting.link_for(user),
        _("If that was not you, ignore this message. Your password stays as it is."),
    )
    headers = {"Auto-Submitted": "auto-generated", "Message-ID": make_msgid(domain=_host_name())}
    return _Message(subject, "\n\n".join(paragraphs) + "\n", to=[user.email], headers=headers)


def _is_final(error: OSError) -> bool:
    """Only a refusal of this recipient or this message: a wrong password, sender or certificate is mended by the operator."""
    if isinstance(error, smtplib.SMTPRecipientsRefused):
        return all(code >= PERMANENT for code, _ in error.recipients.values())
    return isinstance(error, smtplib.SMTPDataError) and error.smtp_code >= PERMANENT


def _cause(error: OSError) -> str:
    """Without the server's own words, which may repeat an address or what it was sent as a password."""
    if isinstance(error, smtplib.SMTPAuthenticationError):
        return f"the server refused user and password ({error.smtp_code})"
    if isinstance(error, smtplib.SMTPSenderRefused):
        return f"the server refused BOARD_MAIL_FROM, or wants encryption or a password first ({error.smtp_code})"
    if isinstance(error, smtplib.SMTPRecipientsRefused):
        return "the server refused the recipient"
    if isinstance(error, smtplib.SMTPResponseException):
        return f"the server answered {error.smtp_code}"
    return f"{error}; check scheme, host and port"
