"""The network port: listeners and connections as `asyncio.BufferedProtocol` objects on asyncio-like transports.

The real implementation is uvloop; the simulated implementation moves bytes between objects on the virtual clock. TLS is a layer
on either (`tls`).
"""

import asyncio
from collections.abc import Callable
from typing import Protocol

ProtocolFactory = Callable[[], asyncio.BufferedProtocol]
# For `get_extra_info`: a transport that changes the bytes has a `FileSender` of its own, as nothing may go past it.
FILE_SENDER = "file_sender"


class Listener(Protocol):
    """A bound and listening endpoint."""

    host: str
    port: int

    def accept(self) -> None:
        """Begin to accept; until then connections wait in the backlog."""

    def close(self) -> None:
        """Stop accepting; established connections live on."""


class SentFile(Protocol):
    """A file of which parts are sent (`storage.port.File`: the storage is a sibling, so its port is not imported)."""

    def pread(self, length: int, position: int) -> bytes: ...

    def fileno(self) -> int: ...


class FileSender(Protocol):
    """Sends parts of files on one connection: the system copies them, and this process never has them in its memory."""

    def send(self, file: SentFile, length: int, position: int) -> int:
        """How many bytes the connection takes now; 0 when it has no room. Raises OSError if the connection has failed.

        They go past the transport, which must have sent everything that was written to it.
        """

    def when_ready(self, callback: Callable[[], None]) -> None:
        """Call once when the connection may have room."""

    def close(self) -> None:
        """Stop all callbacks. The connection itself stays open."""


class Network(Protocol):
    """Endpoints of one node."""

    def file_sender(self, transport: asyncio.Transport) -> FileSender:
        """For one of the connections of this node."""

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
        """Look the host up and open a connection: `connection_made` is called on the protocol, or else `on_failure` once.

        `on_resolved` is called when the address is known and the attempt begins, possibly before this returns. A failure without
        it says something about names, and nothing about the other side.
        """
