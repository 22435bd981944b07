"""A real SMTP server, which takes only 7-bit mail, for tests of a whole board."""

import email
import email.policy
import ssl
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from tinykraft.testing.ports import free_ports


def text_of(message: Any, subtype: str = "plain") -> str:
    """The plain or the HTML part of a mail that was parsed with `email.policy.default`."""
    return message.get_body((subtype,)).get_content()


def certified(path: Path) -> ssl.SSLContext:
    """A server's context, whose certificate for 127.0.0.1 is in this file."""
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=mail")
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(days=1), now + timedelta(days=365))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]), critical=False)
    pem = builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM)
    path.write_bytes(pem + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(path)
    return context


class MailServer:
    """An SMTP server that runs only inside `up`. With a password it accepts logins, and records the tried ones in `passwords`."""

    def __init__(self, host: str = "127.0.0.1", password: str = "") -> None:
        self._host, (self.port,), self._password = host, free_ports(1), password
        self.passwords: list[str] = []
        self.environment = {"BOARD_SMTP_URL": f"smtp://{host}:{self.port}", "BOARD_MAIL_FROM": "board@example.org"}
        self.texts: list[str] = []
        self.received: list[bytes] = []
        # The reply to each command that is refused. With `refused_text`, only the mails that have it are.
        self.refusals: dict[str, str] = {}
        self.refused_text = ""
        self.greetings = 0  # Without STARTTLS, this is the number of connections.
        # Gets the connection after a mail is stored, and returns the reply. It can be slow, or hang up.
        self.after_data: Callable[[Any], Awaitable[str]] | None = None

    def _refusal(self, command: str, content: bytes = b"") -> str | None:
        return self.refusals.get(command) if self.refused_text.encode() in content or not self.refused_text else None

    async def handle_EHLO(self, server: Any, session: Any, envelope: Any, hostname: str, responses: list[str]) -> list[str]:
        self.greetings += 1
        session.host_name = hostname
        return [refusal] if (refusal := self._refusal("EHLO")) else responses

    async def handle_HELO(self, server: Any, session: Any, envelope: Any, hostname: str) -> str:
        session.host_name = hostname
        return self._refusal("EHLO") or "250 mail"

    async def handle_MAIL(self, server: Any, session: Any, envelope: Any, address: str, options: Any) -> str:
        envelope.mail_from = address
        return self._refusal("MAIL") or "250 OK"

    async def handle_RCPT(self, server: Any, session: Any, envelope: Any, address: str, options: Any) -> str:
        envelope.rcpt_tos.append(address)
        return self._refusal("RCPT") or "250 OK"

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:
        if refusal := self._refusal("DATA", envelope.original_content):
            return refusal
        self.received.append(envelope.original_content)
        self.texts.append(text_of(email.message_from_bytes(envelope.original_content, policy=email.policy.default)))
        return await self.after_data(server) if self.after_data else "250 OK"

    def _log_in(self, server: Any, session: Any, envelope: Any, mechanism: str, given: Any) -> AuthResult:
        self.passwords.append(given.password.decode())
        return AuthResult(success=self.passwords[-1] == self._password, handled=False)

    @contextmanager
    def up(self, scheme: str = "smtp", certificate: Path | None = None) -> Iterator[None]:
        """`scheme` is that of BOARD_SMTP_URL. One with encryption writes a new certificate to the given file."""
        options: dict[str, Any] = {"authenticator": self._log_in, "auth_require_tls": False} if self._password else {}
        if certificate is not None:
            options["ssl_context" if scheme == "smtps" else "tls_context"] = certified(certificate)
        # With `decode_data`, aiosmtpd offers no 8BITMIME, and refuses mail that is not ASCII.
        controller = Controller(self, hostname=self._host, port=self.port, server_hostname="mail", decode_data=True, **options)
        controller.start()
        try:
            yield
        finally:
            controller.stop()
