"""The SMTP settings: those in BOARD_SMTP_URL and BOARD_MAIL_FROM, or else those that staff have stored (ADR 0123).

Stored settings are *paused* (not used) in any deployment but the one that saved them, so that a copy does not mail members.
Error messages never contain the password. `settings.py` imports this module, so it imports its model late.
"""

import base64
import os
import re
from dataclasses import astuple, dataclass, field, replace
from email.errors import MessageError
from email.headerregistry import Address
from email.utils import parseaddr
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote, urlsplit

from cryptography.fernet import Fernet, InvalidToken
from django.conf import settings
from django.utils.crypto import salted_hmac
from servicekit.runtime import environment

from board_web.base.deployment import absolute, is_loopback

if TYPE_CHECKING:
    from django.db.models import Manager

    from board_web.forum.mail.models import MailServer

URL_VARIABLE, SENDER_VARIABLE = "BOARD_SMTP_URL", "BOARD_MAIL_FROM"
PLAIN, STARTTLS, TLS = "smtp", "smtp+starttls", "smtps"
PORTS = {STARTTLS: 587, TLS: 465, PLAIN: 25}
TIMEOUT_SECONDS = 10  # The timeout for connecting. `mailer` has those for the replies.
_has_stored = False  # Whether the last `load` of this process has found a stored server.


@dataclass(frozen=True)
class Server:
    """A mail server and the board's account there. `encryption` is a key of PORTS, and `sender` the From header."""

    host: str
    port: int
    encryption: str
    username: str = ""
    sender: str = ""
    password: str = field(default="", repr=False)

    def arguments(self) -> dict[str, Any]:
        """Return the arguments of Django's SMTP backend."""
        return {
            "host": self.host,
            "port": self.port,
            "username": self.username,
            "password": self.password,
            "use_tls": self.encryption == STARTTLS,
            "use_ssl": self.encryption == TLS,
            "timeout": TIMEOUT_SECONDS,
        }


def server() -> dict[str, Any] | None:
    """Parse BOARD_SMTP_URL into the arguments of Django's SMTP backend, or None if it is unset. Exits if it is invalid."""
    if not os.environ.get(URL_VARIABLE):
        return None
    value = environment.url(URL_VARIABLE, tuple(PORTS))
    parts = urlsplit(value)
    if parts.path not in ("", "/") or parts.query or parts.fragment:
        environment.refuse(URL_VARIABLE, value, f"nothing follows host and port, as in {STARTTLS}://user:password@host:587")
    parsed = Server(
        host=parts.hostname or "",
        port=parts.port or PORTS[parts.scheme],
        encryption=parts.scheme,
        username=unquote(parts.username or ""),
        password=unquote(parts.password or ""),
    )
    _check_credentials(parsed, value)
    return parsed.arguments()


def _check_credentials(parsed: Server, value: str) -> None:
    """Exit if the user and the password in this `value` of BOARD_SMTP_URL cannot be sent, or not safely."""
    if bool(parsed.username) != bool(parsed.password):
        environment.refuse(URL_VARIABLE, value, f"user and password, or neither, as in {STARTTLS}://user:password@host:587")
    if not (parsed.username + parsed.password).isascii():
        environment.refuse(URL_VARIABLE, value, "user and password of ASCII characters; choose another password")
    if parsed.password and parsed.encryption == PLAIN and not is_loopback(parsed.host):
        environment.refuse(URL_VARIABLE, value, f"{PLAIN}:// would send the password unencrypted; use {STARTTLS}:// or {TLS}://")


def sender() -> str:
    """Return the From header in BOARD_MAIL_FROM, or an empty string. Exits if BOARD_SMTP_URL needs one and it is invalid."""
    value = os.environ.get(SENDER_VARIABLE, "").strip()
    if not (header := from_header(value)) and os.environ.get(URL_VARIABLE):
        allowed = f"with {URL_VARIABLE} it must be the sender's address, such as board@example.org or Club <board@example.org>"
        environment.refuse(SENDER_VARIABLE, value, allowed)
    return header


def from_header(text: str) -> str:
    """Return `address` or `Name <address>` as a From header, or an empty string if the text is neither."""
    # Everything before the last `<` is the name as typed, unless it is one quoted string, as in a header.
    typed = re.fullmatch(r'(?!"(?:[^"\\]|\\.)*"\s*<)(.*)<([^<>]*)>', text.strip())
    name, address = (typed[1].strip(), typed[2].strip()) if typed else parseaddr(text)
    # Django cannot send from a local part that is not ASCII, and `Address` refuses one only up to Python 3.14.
    local_part = address.rpartition("@")[0]
    if not local_part.isascii():
        return ""
    try:
        return str(Address(name, addr_spec=address or "@"))
    except (ValueError, IndexError, MessageError):
        return ""


def is_configured() -> bool:
    """Return whether the board sends mail, without a query."""
    return settings.SMTP is not None or _has_stored


def is_tested() -> bool:
    """Return whether the server in use has accepted a test message with its current settings. This queries the database."""
    active_server = load()
    return active_server is not None and _rows().filter(tested=_digest(active_server)).exists()


def load() -> Server | None:
    """Return the server that is in use now, or None if the board sends no mail. Without BOARD_SMTP_URL this costs one query."""
    global _has_stored  # noqa: PLW0603 - a cache for `is_configured`, which must not query the database
    if settings.SMTP is not None:
        return _server_with(settings.SMTP)
    stored_server = _server_of(_rows().filter(place=_place()).first())  # A row that another deployment saved is paused.
    _has_stored = stored_server is not None
    return stored_server


def _server_with(arguments: dict[str, Any]) -> Server:
    """Return the server that these arguments of Django's SMTP backend describe."""
    if arguments.get("use_ssl"):
        encryption = TLS
    elif arguments.get("use_tls"):
        encryption = STARTTLS
    else:
        encryption = PLAIN
    username = arguments.get("username") or ""
    password = arguments.get("password") or ""
    return Server(arguments["host"], arguments["port"], encryption, username, settings.DEFAULT_FROM_EMAIL, password)


def stored() -> Server | None:
    """Return what staff have stored, also if it is paused. The password is empty if this board's key cannot decrypt it."""
    return _server_of(_rows().exclude(host="").first())


def store(tested: Server) -> None:
    """Store a server that has just accepted a test message. With BOARD_SMTP_URL, only the test's success is stored."""
    values: dict[str, Any] = {"tested": _digest(tested)}
    if settings.SMTP is None:
        values |= vars(tested) | {"password": _cipher(tested).encrypt(tested.password.encode()).decode(), "place": _place()}
    _rows().update_or_create(id=1, defaults=values)
    _refresh_copies()


def forget() -> None:
    """Delete the stored server with its password."""
    _rows().all().delete()
    _refresh_copies()


def _refresh_copies() -> None:
    """Refresh the cache of `is_configured` in all processes."""
    from board_web.base import cache_invalidation  # noqa: PLC0415 - settings are loaded before apps

    load()
    cache_invalidation.announce()


def _rows() -> "Manager[MailServer]":
    from board_web.forum.mail.models import MailServer  # noqa: PLC0415 - settings are loaded before apps

    return MailServer.objects


def _server_of(row: "MailServer | None") -> Server | None:
    if row is None:
        return None
    mail_server = Server(row.host, row.port, row.encryption, row.username, settings.DEFAULT_FROM_EMAIL or row.sender)
    try:
        return replace(mail_server, password=_cipher(mail_server).decrypt(row.password).decode())
    except InvalidToken:  # The secret key or the destination has changed, so the password stays empty.
        return mail_server


def _cipher(account: Server) -> Fernet:
    """Derive the password's key from the destination, so that changing the host in the database cannot leak the password."""
    key = salted_hmac(
        "mail password", repr((account.host, account.port, account.encryption, account.username)), algorithm="sha256"
    )
    return Fernet(base64.urlsafe_b64encode(key.digest()))


def _digest(account: Server) -> str:
    return salted_hmac("tested mail server", repr(astuple(account)), algorithm="sha256").hexdigest()


def _place() -> str:
    """Identify this deployment, as opposed to a copy: by its URL, and by its session cookie's name, which differs in a copy."""
    return f"{absolute(None, '/')} {settings.SESSION_COOKIE_NAME}"
