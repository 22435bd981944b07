"""A minimal Kafka client that sends exactly the requests that a test gives it, over one socket and without retries.

Tests use it for requests that real clients would not send: wrong generations, fenced members, old versions.
"""

import socket
import ssl
from types import TracebackType
from typing import Any

from tinykraft.server.api_table import BY_KEY
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header, response_header_size
from tinykraft_wire.protocol.message import Request, Response

from .conftest import Target

TIMEOUT_SECONDS = 30
LENGTH_BYTES = 4
CLIENT_ID = "raw"


def response_class(request: Request) -> type[Response]:
    """Return the response class, which is declared in the request's module."""
    import sys

    name = type(request).__name__.removesuffix("Request") + "Response"
    found = getattr(sys.modules[type(request).__module__], name)
    assert issubclass(found, Response)
    return found


class Raw:
    """A minimal client: one connection, without retries."""

    def __init__(self, target: Target, tls: ssl.SSLContext | None = None) -> None:
        host, _, port = target.bootstrap_servers.rpartition(":")
        self._socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        if tls is not None:
            self._socket = tls.wrap_socket(self._socket, server_hostname=host)
        self._correlation_id = 0
        self._asked: list[tuple[int, type[Response], int]] = []

    def __enter__(self) -> "Raw":
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self._socket.close()

    def send(self, request: Request, version: int | None = None) -> None:
        """Send a request without waiting. Read the response later with `receive`."""
        chosen = BY_KEY[request.API_KEY].last if version is None else version
        self._correlation_id += 1
        flexible = request.FLEXIBLE_FROM is not None and chosen >= request.FLEXIBLE_FROM
        header = encode_request_header(RequestHeader(request.API_KEY, chosen, self._correlation_id, CLIENT_ID), flexible=flexible)
        body = bytes(header) + b"".join(codec.encode(request, chosen))
        self._socket.sendall(len(body).to_bytes(LENGTH_BYTES, "big") + body)
        self._asked.append((self._correlation_id, response_class(request), chosen))

    def receive(self) -> Any:
        """The answer to the oldest request that was not answered yet."""
        correlation_id, cls, version = self._asked.pop(0)
        data = self._read(int.from_bytes(self._read(LENGTH_BYTES), "big"))
        assert int.from_bytes(data[:4], "big") == correlation_id
        flexible = cls.FLEXIBLE_FROM is not None and version >= cls.FLEXIBLE_FROM
        return codec.decode(cls, version, data, response_header_size(cls.API_KEY, flexible=flexible))

    def ask(self, request: Request, version: int | None = None) -> Any:
        """Send a request, by default in its newest version, and return the response."""
        self.send(request, version)
        return self.receive()

    def is_answered(self, seconds: float) -> bool:
        """Whether bytes of the next answer come within a time."""
        self._socket.settimeout(seconds)
        try:
            return len(self._socket.recv(1, socket.MSG_PEEK)) == 1
        except TimeoutError:
            return False
        finally:
            self._socket.settimeout(TIMEOUT_SECONDS)

    def is_closed(self) -> bool:
        """Whether the broker ends the connection; an answer instead is an error."""
        data = self._socket.recv(1, socket.MSG_PEEK)
        assert data == b"", "it answers"
        return True

    def _read(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            part = self._socket.recv(count - len(data))
            assert part, "the broker closed the connection"
            data += part
        return data
