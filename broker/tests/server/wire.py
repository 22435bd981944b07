"""A test client without a socket: it feeds bytes directly into the broker's `Connection`, and records what that writes."""

from collections.abc import Iterable, Sequence
from typing import Any

from tinykraft.server.api_table import BROKER, BY_KEY, CONTROLLER
from tinykraft.server.connections.connection import Connection
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header, response_header_size
from tinykraft_wire.protocol.message import Request, Response

from .world import Node

LENGTH_BYTES = 4


def frame(request: Request, version: int, correlation_id: int = 1, client_id: str | None = "c") -> bytes:
    """Encode a request with its length and header."""
    api = BY_KEY[request.API_KEY]
    flexible = api.flexible_from is not None and version >= api.flexible_from
    header = encode_request_header(RequestHeader(request.API_KEY, version, correlation_id, client_id), flexible=flexible)
    body = bytes(header) + b"".join(codec.encode(request, version))
    return len(body).to_bytes(LENGTH_BYTES, "big") + body


def split_frames(data: bytes) -> list[bytes]:
    frames = []
    while data:
        end = LENGTH_BYTES + int.from_bytes(data[:LENGTH_BYTES], "big")
        assert end <= len(data), "the last answer is not whole"
        frames.append(data[LENGTH_BYTES:end])
        data = data[end:]
    return frames


class FakeTransport:
    """An asyncio transport that records writes, pauses and closing.

    `reading` says whether the broker still reads from it, and `aborted` whether the broker has dropped it.
    """

    def __init__(self, node: Node, connection: Connection) -> None:
        self._node = node
        self._connection = connection
        self.written = bytearray()
        self.writes = 0
        self.reading = True
        self.aborted = False
        self.closed = False

    def get_extra_info(self, name: str) -> Any:
        return ("10.1.2.3", 5555) if name == "peername" else None

    def writelines(self, buffers: Iterable[bytes]) -> None:
        self.written += b"".join(buffers)
        self.writes += 1

    def get_write_buffer_size(self) -> int:
        return 0

    def pause_reading(self) -> None:
        self.reading = False

    def resume_reading(self) -> None:
        self.reading = True

    def is_reading(self) -> bool:
        return self.reading

    def is_closing(self) -> bool:
        return self.aborted or self.closed

    def abort(self) -> None:
        if not self.aborted:
            self.aborted = True
            self._node.clock.call_soon(lambda: self._connection.connection_lost(None))

    def close(self) -> None:
        if not self.is_closing():
            self.closed = True
            self._node.clock.call_soon(lambda: self._connection.connection_lost(None))


class Client:
    """One connection to a node."""

    def __init__(self, node: Node, listener: str = "PLAINTEXT") -> None:
        self.node = node
        kind = CONTROLLER if listener == "CONTROLLER" else BROKER
        self.connection = Connection(node.broker.acceptor, listener, kind)
        self.transport = FakeTransport(node, self.connection)
        self.connection.connection_made(self.transport)  # type: ignore[arg-type]
        # What stays in the socket, because the connection has no room for it.
        self.unread = b""

    def feed(self, data: bytes) -> None:
        """The bytes arrive, in as many reads as the connection wants."""
        data, self.unread = self.unread + data, b""
        while data and not self.transport.aborted:
            buffer = self.connection.get_buffer(-1)
            if not buffer:
                assert not self.transport.reading, "it reads, and has no room"
                self.unread = data
                return
            count = min(len(buffer), len(data))
            buffer[:count] = data[:count]
            data = data[count:]
            self.connection.buffer_updated(count)

    def send(self, request: Request, version: int, correlation_id: int = 1) -> None:
        self.feed(frame(request, version, correlation_id))

    def go(self) -> None:
        """Disconnect the client."""
        self.connection.connection_lost(None)

    @property
    def correlation_ids(self) -> list[int]:
        """The correlation ids of the responses so far, in order."""
        return [int.from_bytes(response[:4], "big") for response in split_frames(bytes(self.transport.written))]

    def answers(self, *asked: tuple[type[Response], int]) -> Sequence[Any]:
        """Decode all responses so far as these message classes and versions."""
        frames = split_frames(bytes(self.transport.written))
        assert len(frames) == len(asked)
        found = []
        for data, (cls, version) in zip(frames, asked, strict=True):
            api = BY_KEY[cls.API_KEY]
            flexible = api.flexible_from is not None and version >= api.flexible_from
            found.append(codec.decode(cls, version, data, response_header_size(cls.API_KEY, flexible=flexible)))
        return found
