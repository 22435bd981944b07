"""Sending reset links by e-mail.

A request only joins a queue. One thread looks the account up and talks to the server, so neither the answer nor its time tells
whether a name or an address exists. A mail that fails is logged without its address, and not sent again: the person asks again.
"""

import logging
import smtplib
import threading
from contextlib import closing, suppress
from dataclasses import dataclass
from queue import Full, Queue

from django.conf import settings
from django.core.mail import EmailMessage
from django.core.mail.backends.smtp import EmailBackend
from django.db import connection
from django.utils import translation
from django.utils.translation import gettext as _

from board_web import deployment
from board_web.accounts import limits, selectors
from board_web.accounts.models import User
from board_web.personal import resetting
from board_web.smtp import URL_VARIABLE

log = logging.getLogger(__name__)
WAITING_MAX = 50
# A family may share an address. Each account gets a mail of its own.
ACCOUNTS_MAX = 5


@dataclass(frozen=True)
class Wish:
    """What somebody typed, and the language of their page."""

    name_or_email: str
    language: str


class Sender:
    """The queue and its thread, which starts with the first wish."""

    def __init__(self) -> None:
        self.waiting: Queue[Wish] = Queue(WAITING_MAX)
        self._unstarted = threading.Lock()

    def add(self, wish: Wish) -> None:
        """Never waits."""
        if self._unstarted.acquire(blocking=False):
            threading.Thread(target=self._run, name="mail", daemon=True).start()
        try:
            self.waiting.put_nowait(wish)
        except Full:
            log.warning("a request for a reset link was dropped: %d are waiting for the mail server", WAITING_MAX)

    def _run(self) -> None:
        while True:
            wish = self.waiting.get()
            try:
                with translation.override(wish.language):
                    for user in _recipients(wish.name_or_email):
                        with suppress(limits.TooMany):
                            limits.count_mail(user)
                            _send(user)
            except Exception as error:  # noqa: BLE001 - the thread has to live; a trace could have the address
                log.error("a reset link was not sent: %s", type(error).__name__)
            finally:
                connection.close()
                self.waiting.task_done()


sender = Sender()


def _recipients(name_or_email: str) -> list[User]:
    if "@" in name_or_email:
        return list(User.objects.filter(email__iexact=name_or_email).order_by("id")[:ACCOUNTS_MAX])
    user = selectors.user_by_name(name_or_email)
    return [user] if user is not None and user.email else []


def _send(user: User) -> None:
    subject = _("A new password for %(name)s") % {"name": user.name}
    paragraphs = (
        _("Somebody has asked for a new password for %(name)s at %(site)s")
        % {"name": user.name, "site": deployment.absolute(None, "/")},
        _("Open this link to choose one. It works once, for 24 hours."),
        resetting.link_for(user),
        _("If that was not you, ignore this message. Your password stays as it is."),
    )
    assert settings.SMTP is not None, "no page asks for mail without a server"
    message = EmailMessage(subject, "\n\n".join(paragraphs) + "\n", to=[user.email], headers={"Auto-Submitted": "auto-generated"})
    try:
        # Django leaves a connection open whose log-in has failed.
        with closing(EmailBackend(**settings.SMTP)) as backend:
            backend.send_messages([message])
    except OSError as error:
        log.error("the reset link for user %d was not sent through %s: %s", user.id, URL_VARIABLE, _cause(error))
    else:
        log.info("sent a reset link to user %d", user.id)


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
