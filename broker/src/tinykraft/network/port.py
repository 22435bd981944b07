"""Defines the network interface of a node: listeners, and connections as `asyncio.BufferedProtocol` objects on transports.

The real implementation uses uvloop, and the simulated one moves bytes between objects on a virtual clock. TLS is a layer on top
of either (`tls`).
"""

import asyncio
from collections.abc import Callable
from typing import Protocol

ProtocolFactory = Callable[[], asyncio.BufferedProtocol]
# The `get_extra_info` key under which a transport such as TLS offers its own `FileSender`, since sendfile(2) would bypass it.
FILE_SENDER = "file_sender"


class Listener(Protocol):
    host: str
    port: int

    def accept(self) -> None:
        """Begin to accept; until then connections wait in the backlog."""

    def close(self) -> None:
        """Stop accepting. Established connections stay open."""


class SentFile(Protocol):
    """A file from which ranges are sent. It mirrors `storage.port.File`, which this layer may not import."""

    def pread(self, length: int, position: int) -> bytes: ...

    def fileno(self) -> int: ...


class FileSender(Protocol):
    """Sends ranges of files on one connection, where possible without copying them through this process."""

    def send(self, file: SentFile, length: int, position: int) -> int:
        """Send as much as the connection takes now, and return that count. Raises OSError if the connection has failed.

        The bytes bypass the transport, whose write buffer must be empty.
        """

    def when_ready(self, callback: Callable[[], None]) -> None:
        """Call once when the connection may have room."""

    def close(self) -> None:
        """Stop all callbacks. The connection itself stays open."""


class Network(Protocol):
    def file_sender(self, transport: asyncio.Transport) -> FileSender:
        """Return a file sender for one of this node's connections."""

    @property
    def connections_max(self) -> int:
        """How many connections the system lets this process have open."""

    def listen(self, host: str, port: int, protocol_factory: ProtocolFactory) -> Listener:
        """Bind and listen, without accepting yet; port 0 picks a free one. Raises OSError naming the address when it is taken."""

    def connect(
        self,
        host: str,
        port: int,
        protocol_factory: ProtocolFactory,
        on_failure: Callable[[OSError], None],
        *,
        on_resolved: Callable[[], None] = lambda: None,
    ) -> None:
        """Resolve the host and connect. Either the protocol's `connection_made` or `on_failure` is called, once.

        `on_resolved` is called when the address is known and the attempt begins, possibly before this returns. A failure before
        that is a DNS failure, and says nothing about the peer.
        """
