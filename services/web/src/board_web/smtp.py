"""The operator's mail server: BOARD_SMTP_URL and BOARD_MAIL_FROM as Django's settings. No message has the password.

Apart from `personal`: settings are loaded before apps.
"""

import os
from email.errors import MessageError
from email.headerregistry import Address
from email.utils import parseaddr
from typing import Any
from urllib.parse import unquote, urlsplit

from servicekit.runtime import environment

from board_web.deployment import is_loopback

URL_VARIABLE, SENDER_VARIABLE = "BOARD_SMTP_URL", "BOARD_MAIL_FROM"
PLAIN, STARTTLS, TLS = "smtp", "smtp+starttls", "smtps"
PORTS = {STARTTLS: 587, TLS: 465, PLAIN: 25}
# For the connection, and for each response of the server.
TIMEOUT_SECONDS = 10


def server() -> dict[str, Any] | None:
    """The arguments of Django's SMTP backend; None where the board sends no mail. A bad value ends the process."""
    if not os.environ.get(URL_VARIABLE):
        return None
    value = environment.url(URL_VARIABLE, tuple(PORTS))
    parts = urlsplit(value)
    host, user, password = parts.hostname or "", unquote(parts.username or ""), unquote(parts.password or "")
    if parts.path not in ("", "/") or parts.query or parts.fragment:
        environment.refuse(URL_VARIABLE, value, f"nothing follows host and port, as in {STARTTLS}://user:password@host:587")
    if bool(user) != bool(password):
        environment.refuse(URL_VARIABLE, value, f"user and password, or neither, as in {STARTTLS}://user:password@host:587")
    if not (user + password).isascii():
        environment.refuse(URL_VARIABLE, value, "user and password of ASCII characters; choose another password")
    if password and parts.scheme == PLAIN and not is_loopback(host):
        environment.refuse(URL_VARIABLE, value, f"{PLAIN}:// would send the password unencrypted; use {STARTTLS}:// or {TLS}://")
    return {
        "host": host,
        "port": parts.port or PORTS[parts.scheme],
        "username": user,
        "password": password,
        "use_tls": parts.scheme == STARTTLS,
        "use_ssl": parts.scheme == TLS,
        "timeout": TIMEOUT_SECONDS,
    }


def sender() -> str:
    """The From header of the board's mail; empty where it sends none. A bad value ends the process."""
    if not os.environ.get(URL_VARIABLE):
        return ""
    value = os.environ.get(SENDER_VARIABLE, "").strip()
    name, address = parseaddr(value)
    try:
        return str(Address(name, addr_spec=address or "@"))
    except (ValueError, IndexError, MessageError):
        allowed = f"with {URL_VARIABLE} it must be the sender's address, such as board@example.org or Club <board@example.org>"
        environment.refuse(SENDER_VARIABLE, value, allowed)
