"""A real SMTP server for tests of a whole board."""

import email
import email.policy
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from aiosmtpd.controller import Controller
from tinykraft.testing.ports import free_ports


class MailServer:
    """Down, except inside of `up`."""

    def __init__(self) -> None:
        (self._port,) = free_ports(1)
        self.environment = {"BOARD_SMTP_URL": f"smtp://127.0.0.1:{self._port}", "BOARD_MAIL_FROM": "board@example.org"}
        self.texts: list[str] = []
        self.received: list[bytes] = []

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:
        self.received.append(envelope.content)
        self.texts.append(email.message_from_bytes(envelope.content, policy=email.policy.default).get_content())
        return "250 OK"

    @contextmanager
    def up(self) -> Iterator[None]:
        controller = Controller(self, hostname="127.0.0.1", port=self._port, server_hostname="mail")
        controller.start()
        try:
            yield
        finally:
            controller.stop()
