"""Builds the board's mails and sends them through the operator's SMTP server. It never logs an e-mail address."""

import hashlib
import logging
import quopri
import smtplib
import socket
import sys
import uuid
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from email.errors import MessageError
from email.header import Header
from email.utils import make_msgid
from functools import lru_cache
from ipaddress import ip_address
from subprocess import SubprocessError
from typing import Any, Self, cast
from urllib.parse import urlsplit

from django.conf import settings
from django.core.mail import DNS_NAME, EmailMessage, EmailMultiAlternatives
from django.core.mail.backends.smtp import EmailBackend
from django.db import DatabaseError, IntegrityError
from django.utils.encoding import punycode
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.runtime.outages import is_database_outage

from board_web.accounts.models import User
from board_web.base import task_rows
from board_web.base.site.current import current
from board_web.forum.mail import mail_html, pacing, smtp, smtp_replies
from board_web.forum.mail.models import SentMail
from board_web.forum.mail.smtp import URL_VARIABLE
from board_web.forum.mail.smtp_replies import PERMANENT
from board_web.forum.pictures import converting, thumbnails
from board_web.shared.markup.direction import one_line

__all__ = ["LINE_MAX", "PERMANENT", "Deferred", "Mailer", "compose", "key_of", "message_id"]
log = logging.getLogger(__name__)
LINE_MAX = 998  # The longest line of a mail (RFC 5322, 2.1.1).
REFUSALS_MAX = 3  # After this many refusals in a row, the server is taken to refuse all mail.
TEST_SECONDS = 20.0  # How long staff wait for a test message at most.
REPLY_SECONDS, CONFIRMATION_SECONDS = 60, 600  # For a reply, and for that to the final dot (RFC 5321, 4.5.3.2.6).
if sys.platform == "darwin":  # Django looks up this machine's name before its first mail, which can take 35 s there.
    DNS_NAME._fqdn = punycode(socket.gethostname())


class Deferred(task_rows.TryAgain):
    """The server is reachable but has deferred this mail. It may accept others."""


def _host_name() -> str:
    """Return the host name for HELO and Message-ID: that of the public URL, or else that of this machine."""
    host = urlsplit(settings.PUBLIC_URL).hostname
    if not host:
        return str(DNS_NAME)
    try:
        address = ip_address(host)
    except ValueError:
        return punycode(host)
    return f"[IPv6:{address}]" if ":" in host else f"[{address}]"  # An address literal (RFC 5321, 4.1.3).


def message_id(name: str) -> str:
    """Return the Message-ID with this local part, for a mail that others refer to."""
    return f"<{name}@{_host_name()}>"


class _Backend(EmailBackend):
    """An SMTP backend that greets with the public host name. Django's often says `localhost`, which spam filters penalize."""

    _newest: smtplib.SMTP | None = None  # The latest connection, for `abort`.
    timeouts = REPLY_SECONDS, CONFIRMATION_SECONDS
    before_text: Callable[[], None] | None = None  # Runs just before a mail's text is sent.
    is_handed_over = False  # Whether the server has been sent the whole mail, and so may deliver it.

    @property
    def connection_class(self) -> Any:
        backend, base = self, super().connection_class

        class Connection(base):  # type: ignore[misc,valid-type]
            def __init__(self, *address: Any, **options: Any) -> None:
                # Register first, so that `abort` can interrupt the base constructor, which waits for the server's greeting.
                backend._newest = self
                super().__init__(*address, **options | {"local_hostname": _host_name()})

            def send(self, data: str | bytes) -> None:
                is_text = isinstance(data, bytes)  # smtplib sends commands as str, and the text with its final dot as bytes.
                if is_text and backend.before_text is not None:
                    backend.before_text()
                super().send(data)
                backend.is_handed_over |= is_text

            def getreply(self) -> Any:
                self.sock.settimeout(backend.timeouts[backend.is_handed_over])
                code, text = super().getreply()
                if code == smtp_replies.CLOSING:  # After EHLO or AUTH, smtplib would go on, and report only the lost connection.
                    self.close()
                    raise smtplib.SMTPResponseException(code, text)
                return code, text

        return Connection

    def describe(self, error: Exception) -> str:
        """Return the cause of a failure for the operator, without the credentials that the server may have quoted."""
        return smtp_replies.describe(error, self.username or "", self.password or "")

    def abort(self) -> None:
        """Shut down the connection, to interrupt another thread that is waiting on it."""
        with suppress(OSError):
            if self._newest is not None and (sock := self._newest.sock) is not None:
                sock.shutdown(socket.SHUT_RDWR)


class _Message(EmailMultiAlternatives):
    """A mail with only 7-bit lines, which every server accepts (RFC 6152)."""

    def message(self, **options: Any) -> Any:
        mime: Any = super().message(**options)
        if self.attachments:  # The only one is the logo of the HTML part (RFC 2387). Django 5 and 6 share no API for that.
            mime.replace_header("Content-Type", 'multipart/related; type="multipart/alternative"')
            mime.get_payload(1).replace_header("Content-Disposition", 'inline; filename="logo.png"')
            mime.get_payload(1)["Content-ID"] = "<logo@board>"
        for part in mime.walk():
            if part["Content-Transfer-Encoding"] == "8bit":
                part.set_payload(quopri.encodestring(cast("bytes", part.get_payload(decode=True))).decode())
                part.replace_header("Content-Transfer-Encoding", "quoted-printable")
        # Python's default policy loses spaces when it folds a long subject that is not ASCII. `Header` folds it correctly.
        # A subject with "=?" looks like an RFC 2047 encoded word. Force its encoding, or mail programs would decode it.
        charset = "utf-8" if "=?" in self.subject else None
        del mime["Subject"]
        mime.set_raw("Subject", Header(str(self.subject), charset, header_name="Subject").encode())
        # Allow long lines: folding would turn List-Unsubscribe into encoded words, which mail programs do not take for a link.
        mime.policy = mime.policy.clone(max_line_length=LINE_MAX)
        return mime


def compose(user: User, subject: str, paragraphs: list[str], headers: dict[str, str] | None = None, **html: Any) -> EmailMessage:
    """Build a mail whose subject begins with the site's name, as plain text and as HTML.

    `html` goes to `mail_html.render`. In the HTML version only, its `heading` and `content` replace `subject` and `paragraphs`.
    """
    site = current.load()  # Reloaded for each mail, because nothing refreshes the worker's cache of the site's settings.
    html["has_logo"] = logo = _logo(bytes(site.logo)) if site.logo else b""
    page = mail_html.render(site, user.name, html.pop("heading", subject), html.pop("content", paragraphs), **html)
    subject = " ".join(f"[{one_line(site.name).strip()}] {subject}".split())
    headers = {"Auto-Submitted": "auto-generated", "Message-ID": make_msgid(domain=_host_name()), **(headers or {})}
    message = _Message(subject, "\n\n".join(paragraphs) + "\n", to=[user.email], headers=headers)
    message.attach_alternative(page, "text/html")
    if logo:
        message.attach("logo.png", logo, "image/png")
    return message


@lru_cache(1)
def _logo(webp: bytes) -> bytes:
    """Return the logo as PNG, because not all mail programs show WebP. It is empty if converting fails."""
    with suppress(OSError, SubprocessError), converting.decoder_lock:
        return thumbnails.crop(webp, whole=True, for_mail=True)
    return b""


def send_test(server: smtp.Server, message: EmailMessage) -> None:
    """Send a mail through this server at once. Raises OSError if it fails, and TimeoutError after TEST_SECONDS."""
    backend = _Backend(**server.arguments())
    message.from_email = server.sender

    def send() -> None:
        try:
            backend.open()
            backend.send_messages([message])
        finally:
            with suppress(OSError):
                backend.close()

    # A thread gives an overall deadline. The socket's timeout bounds neither DNS nor a server that answers byte by byte.
    executor = ThreadPoolExecutor(1, "test-mail")
    try:
        executor.submit(send).result(TEST_SECONDS)
    except TimeoutError:
        if not backend.is_handed_over:  # A server that is only slow to confirm works.
            raise
    finally:
        backend.abort()
        executor.shutdown(wait=False)


def key_of(user: User, cause: str) -> str:
    """Return the key of a `SentMail`. It is a hash, because the row outlives a deleted account by some days."""
    return hashlib.sha256(f"{user.id} {cause}".encode()).hexdigest()


class Mailer:
    """A context manager for one SMTP connection, which the first mail opens. It tells `pacing` of the server's refusals."""

    def __init__(self) -> None:
        self.is_throttled = False  # Whether the server has refused a mail because of its load or a sending limit.
        self.refusals_in_a_row = 0  # Those that concern a recipient do not count.
        server = smtp.load()  # From the environment (`settings.SMTP`) or stored by staff; None if mail is off.
        self._backend = _Backend(**(settings.SMTP or server.arguments())) if server is not None else None
        self._sender = server.sender if server is not None else ""
        if self._backend is not None and not task_rows.running.get():  # Outside a task, somebody is waiting for a page.
            self._backend.timeouts = smtp.TIMEOUT_SECONDS, smtp.TIMEOUT_SECONDS

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._close()

    def _close(self) -> None:
        # Errors on closing are ignored, because the mails that the server has accepted are sent anyway.
        with suppress(OSError):
            if self._backend is not None:
                self._backend.is_handed_over = False
                self._backend.close()

    def send(self, what: str, user: User, message: EmailMessage, causes: Collection[str] = ()) -> bool:
        """Send a mail, which the log calls `what`. A permanent rejection of the recipient is logged, and returns False.

        An account gets one mail at most for each of `causes`, or without them for this `what` and the running task's row.
        Raises Deferred if the server has deferred this mail, and task_rows.TryAgain if it accepts none at present.
        """
        through = URL_VARIABLE if settings.SMTP else "the stored server"
        failure_text = f"the {what} for user {user.id} was not sent through {through}"
        if self._backend is None:
            cause = f"mail is off or paused at /mod/mail, or the worker lacks {URL_VARIABLE}"
            raise task_rows.TryAgain(f"{failure_text}: {cause}", cause)
        row = task_rows.running.get() if user.id else ""
        keys = [key_of(user, cause) for cause in causes or [f"{what} {row or uuid.uuid4()}"]]
        sent = SentMail.objects.filter(key__in=keys)
        waiting = Deferred(f"the {what} for user {user.id} waits for the server's reply to an earlier attempt")
        if waits := list(sent.values_list("waits_until", flat=True)):
            if len(waits) < len(keys) or max(waits) > now():
                raise waiting
            return True
        message.from_email, recorded = self._sender, list[SentMail]()
        self._backend.is_handed_over, self._backend.before_text = False, lambda: recorded.extend(self._record(keys))
        self._connect(self._backend, failure_text)
        try:
            self._backend.send_messages([message])
        except IntegrityError:  # A duplicate of this task has recorded the mail since the check above.
            raise waiting from None
        except OSError as error:
            is_in_doubt = self._backend.is_handed_over and not smtp_replies.is_refusal(error)
            with unit_of_work():
                if is_in_doubt:
                    sent.update(waits_until=now())
                elif recorded:
                    sent.delete()
            self._recover_from(error)
            if is_in_doubt:
                log.warning("the server has not confirmed the %s for user %d, which is not sent again", what, user.id)
                return True
            cause = self._backend.describe(error)
            concerns_recipient = smtp_replies.concerns_recipient(error)
            if not (concerns_recipient and smtp_replies.is_permanent(error)):
                self._note_refusal(error, is_at_login=False)
                # The second argument alerts the operator. It is None for a recipient's problem, such as a full mailbox.
                raise Deferred(f"{failure_text}: {cause}", None if concerns_recipient else cause) from None
            log.error("%s, and is dropped: %s", failure_text, cause)
        except (ValueError, MessageError):
            log.error("%s: the address cannot be written in a mail", failure_text)
        else:
            log.info("sent a %s to user %d", what, user.id)
            with unit_of_work():
                sent.update(waits_until=now(), is_confirmed=True)
            self.refusals_in_a_row = 0
            pacing.note_success()
            return True
        return False

    def _connect(self, backend: _Backend, failure_text: str) -> None:
        """Connect and log in, unless that is done. Raises task_rows.TryAgain, whose message begins with `failure_text`."""
        try:
            backend.open()
            assert backend.connection is not None
            backend.connection.ehlo_or_helo_if_needed()
        except (OSError, UnicodeError) as error:  # A host name that IDNA cannot encode raises UnicodeError.
            self._note_refusal(error, is_at_login=True)
            cause = backend.describe(error)
            raise task_rows.TryAgain(f"{failure_text}: {cause}", cause) from None

    def _recover_from(self, error: OSError) -> None:
        """Close the connection unless it is known to be usable. The server may have hung up, or be in mid-transaction."""
        connection = cast("_Backend", self._backend).connection
        is_connected = connection is not None and connection.sock is not None
        # After a refused recipient, smtplib has sent RSET. So a list with many dead addresses needs no login for each.
        if not (is_connected and isinstance(error, smtplib.SMTPRecipientsRefused) and smtp_replies.concerns_recipient(error)):
            self._close()

    def _note_refusal(self, error: Exception, *, is_at_login: bool) -> None:
        """Pause bulk mail if the next mail would fail too. More logins could get the account blocked, also for resets."""
        if smtp_replies.concerns_recipient(error):
            return
        if is_at_login and not smtp_replies.is_refusal(error):  # A server that is down is not burdened by retries.
            return
        self.refusals_in_a_row += 1
        if smtp_replies.is_throttling(error):
            self.is_throttled = True
            pacing.note_limit()
        if is_at_login or smtp_replies.is_closing(error) or self.refusals_in_a_row >= REFUSALS_MAX:
            pacing.pause()

    def _record(self, keys: list[str]) -> list[SentMail]:
        waits_until = now() + timedelta(seconds=CONFIRMATION_SECONDS)
        try:
            with unit_of_work():
                return SentMail.objects.bulk_create(SentMail(key, waits_until, is_counted=key == keys[0]) for key in keys)
        except DatabaseError as error:
            cast("_Backend", self._backend).abort()  # The server would take QUIT for a line of the text.
            self._close()
            if not is_database_outage(error):
                raise
            raise Deferred(f"a mail could not be recorded ({type(error).__name__})") from None
