"""A real SMTP server, which takes only 7-bit mail, for tests of a whole board."""

import email
import email.policy
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from aiosmtpd.controller import Controller
from tinykraft.testing.ports import free_ports


class MailServer:
    """Down, except inside of `up`."""

    def __init__(self, host: str = "127.0.0.1") -> None:
        self._host, (self._port,) = host, free_ports(1)
        self.environment = {"BOARD_SMTP_URL": f"smtp://{host}:{self._port}", "BOARD_MAIL_FROM": "board@example.org"}
        self.texts: list[str] = []
        self.received: list[bytes] = []
        # The reply to each command that is refused. With `refused_text`, only the mails that have it are.
        self.refusals: dict[str, str] = {}
        self.refused_text = ""

    def _refusal(self, command: str, content: bytes = b"") -> str | None:
        return self.refusals.get(command) if self.refused_text.encode() in content or not self.refused_text else None

    async def handle_EHLO(self, server: Any, session: Any, envelope: Any, hostname: str, responses: list[str]) -> list[str]:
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
        self.texts.append(email.message_from_bytes(envelope.original_content, policy=email.policy.default).get_content())
        return "250 OK"

    @contextmanager
    def up(self) -> Iterator[None]:
        # With `decode_data`, aiosmtpd offers no 8BITMIME, and refuses mail that is not ASCII.
        controller = Controller(self, hostname=self._host, port=self._port, server_hostname="mail", decode_data=True)
        controller.start()
        try:
            yield
        finally:
            controller.stop()
