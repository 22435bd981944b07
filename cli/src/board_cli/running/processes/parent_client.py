"""The client of `container_parent`, through which a drill (failure experiment) interrupts the processes of other containers.

A request goes to all replicas of a Compose service. Every method raises CliError if a parent refuses or does not respond.
"""

import contextlib
import json
import secrets
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.running.processes import container_parent

TIMEOUT_SECONDS = 10.0
HEARTBEAT_SECONDS = 2.0
HEARTBEAT = b"\n"
KEY_BYTES = 32
Reply = dict[str, Any]


class Parents:
    """A context manager during which the parents accept a new random key. Only the holder of the drill lock may enter it."""

    def __init__(self, digest_file: Path = container_parent.KEY_DIGEST_FILE, port: int = container_parent.PORT) -> None:
        self._digest_file, self._port = digest_file, port
        self._key = secrets.token_urlsafe(KEY_BYTES)

    def __enter__(self) -> "Parents":
        try:
            write_atomically(self._digest_file, container_parent.digest(self._key))
        except OSError as error:
            raise CliError(f"{self._digest_file} cannot be written: {error.strerror}") from error
        return self

    def __exit__(self, *_: object) -> None:
        self._digest_file.unlink(missing_ok=True)

    def ask(self, service: str, action: str) -> dict[str, Reply]:
        """Send a request that is not a lease, and return the reply of each replica by its address."""
        return {address: self.ask_replica(service, address, action) for address in self._addresses(service)}

    def ask_replica(self, service: str, address: str, action: str, since: int = 0) -> Reply:
        with contextlib.ExitStack() as stack:
            return self._request(stack, service, address, {"action": action, "since": since})[1]

    @contextlib.contextmanager
    def lease(self, service: str, action: str) -> Iterator[None]:
        """Keep a fault in effect during the block, with heartbeats from a thread."""
        with contextlib.ExitStack() as stack:
            connections = self.begin_lease(stack, service, action)
            is_over = threading.Event()
            heartbeats = threading.Thread(target=_send_heartbeats, args=(connections, is_over), daemon=True)
            heartbeats.start()
            try:
                yield
            finally:
                is_over.set()
                heartbeats.join()

    def begin_lease(self, stack: contextlib.ExitStack, service: str, action: str) -> list[socket.socket]:
        """Begin a fault that ends when `stack` closes. The caller sends heartbeats on the returned connections."""
        return [self._request(stack, service, address, {"action": action})[0] for address in self._addresses(service)]

    def _addresses(self, service: str) -> list[str]:
        try:
            return sorted({str(found[4][0]) for found in socket.getaddrinfo(service, self._port, socket.AF_INET)})
        except OSError:  # Docker resolves the names of running containers only.
            raise CliError(f"the container {service} is not running; start it with docker compose start {service}") from None

    def _request(
        self, stack: contextlib.ExitStack, service: str, address: str, fields: dict[str, Any]
    ) -> tuple[socket.socket, Reply]:
        """Return the reply and its connection, which `stack` closes."""
        try:
            connection = stack.enter_context(socket.create_connection((address, self._port), TIMEOUT_SECONDS))
            connection.sendall(json.dumps({"key": self._key, **fields}).encode() + b"\n")
            with connection.makefile("rb") as lines:
                reply = json.loads(lines.readline())
        except (OSError, ValueError) as error:
            raise CliError(f"the container {service} does not answer the drill ({error}); see docker compose ps") from error
        if "error" in reply:
            raise CliError(f"the container {service} has refused the drill: {reply['error']}")
        return connection, reply


def _send_heartbeats(connections: list[socket.socket], is_over: threading.Event) -> None:
    while not is_over.wait(HEARTBEAT_SECONDS):
        for connection in connections:
            with contextlib.suppress(OSError):  # The container has stopped, which the drill's next request reports.
                connection.sendall(HEARTBEAT)
