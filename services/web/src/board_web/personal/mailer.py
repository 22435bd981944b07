"""Builds the board's mails and hands them to the operator's SMTP server. No address reaches the log."""

import logging
import smtplib
from contextlib import suppress
from email.errors import MessageError
from email.header import Header
from email.utils import make_msgid
from ipaddress import ip_address
from typing import Any, Self
from urllib.parse import urlsplit

from django.conf import settings
from django.core.mail import DNS_NAME, EmailMessage
from django.core.mail.backends.smtp import EmailBackend

from board_web.accounts.models import User
from board_web.personal import task_rows
from board_web.site.current import current
from board_web.smtp import URL_VARIABLE

log = logging.getLogger(__name__)
# Reply codes from here on say that trying again will not help (RFC 5321, 4.2.1).
PERMANENT = 500
# RFC 5322, 2.1.1.
LINE_MAX = 998


class Deferred(task_rows.TryAgain):
    """The server works, but does not take this mail now."""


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
        # A folded List-Unsubscribe would become encoded words, which mail programs do not take for a link.
        made.policy = made.policy.clone(max_line_length=LINE_MAX)
        return made


def compose(user: User, subject: str, paragraphs: list[str], headers: dict[str, str] | None = None) -> EmailMessage:
    """Build a plain-text mail whose subject begins with the site's name."""
    # The worker does not follow changes of the site's name, so it is loaded for each mail.
    subject = " ".join(f"[{current.load().name.strip()}] {subject}".split())
    headers = {"Auto-Submitted": "auto-generated", "Message-ID": make_msgid(domain=_host_name()), **(headers or {})}
    return _Message(subject, "\n\n".join(paragraphs) + "\n", to=[user.email], headers=headers)


class Mailer:
    """A context manager for one SMTP connection, which the first mail opens."""

    def __init__(self) -> None:
        self._backend = _Backend(**settings.SMTP) if settings.SMTP is not None else None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        # A mail that the server has taken is sent, however the connection ends.
        with suppress(OSError):
            if self._backend is not None:
                self._backend.close()

    def send(self, what: str, user: User, message: EmailMessage) -> None:
        """Send a mail, which the log calls `what`. This also returns when the server will never take it.

        Raises task_rows.TryAgain if the attempt failed and may succeed later.
        """
        failed = f"the {what} for user {user.id} was not sent through {URL_VARIABLE}"
        if self._backend is None:
            raise task_rows.TryAgain(f"{failed}: the worker lacks that variable")
        try:
            self._backend.open()
            self._backend.send_messages([message])
        except OSError as error:
            if not _is_final(error):
                is_deferred = isinstance(error, smtplib.SMTPRecipientsRefused | smtplib.SMTPDataError)
                raise (Deferred if is_deferred else task_rows.TryAgain)(f"{failed}: {_cause(error)}") from None
            log.error("%s: %s", failed, _cause(error))
        except (ValueError, MessageError):
            log.error("%s: the address cannot be written in a mail", failed)
        else:
            log.info("sent a %s to user %d", what, user.id)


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
