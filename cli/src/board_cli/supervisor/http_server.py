"""A small HTTP server without a thread: it works while `serve` is called, and no client can hold it up.

Owns connections and their bounds. One request per connection; a connection that is not done in time is closed. The handler
decides what is answered (`control`). Not done: chunked requests, HTTP/2, TLS.
"""

import http.client
import io
import json
import selectors
import socket
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

CONNECTIONS_MAX = 32
CONNECTION_SECONDS = 5.0
REQUEST_BYTES_MAX = 16 * 1024
RECEIVE_BYTES = 4096
HEAD_END = b"\r\n\r\n"


@dataclass(frozen=True)
class Request:
    """A complete request. The case of a header's name does not matter."""

    method: str
    path: str
    headers: http.client.HTTPMessage
    body: bytes


@dataclass(frozen=True)
class Response:
    """A status and a JSON body."""

    status: HTTPStatus
    body: Mapping[str, Any]


class Malformed(Exception):
    """What arrived is no request, or too long."""

    def __init__(self, status: HTTPStatus, title: str) -> None:
        super().__init__(title)
        self.status = status


Handler = Callable[[Request], Response]


class Server:
    """An HTTP server that listens as soon as it is created. The constructor raises OSError if the port is taken."""

    def __init__(self, host: str, port: int, handler: Handler) -> None:
        self._handler = handler
        self._selector = selectors.DefaultSelector()
        self._listener = socket.create_server((host, port))
        self._listener.setblocking(False)
        self._selector.register(self._listener, selectors.EVENT_READ)
        self._connections: set[_Connection] = set()

    def interrupt_by(self, bell: socket.socket) -> None:
        """`serve` returns early when bytes arrive on this socket, and drops them."""
        self._selector.register(bell, selectors.EVENT_READ, bell)

    def serve(self, seconds: float) -> None:
        """Answer requests for this long."""
        until = time.monotonic() + seconds
        while (left := until - time.monotonic()) > 0:
            for key, _ in self._selector.select(left):
                if key.data is None:
                    self._accept()
                elif isinstance(key.data, socket.socket):
                    key.data.recv(RECEIVE_BYTES)
                    until = 0
                else:
                    self._advance(key.data)
            for connection in [one for one in self._connections if time.monotonic() > one.deadline]:
                self._close(connection)

    def close(self) -> None:
        for connection in list(self._connections):
            self._close(connection)
        self._listener.close()
        self._selector.close()

    def _accept(self) -> None:
        try:
            accepted, _ = self._listener.accept()
        except OSError:  # the client has left already, or there are too many open files
            return
        if len(self._connections) >= CONNECTIONS_MAX:
            accepted.close()
            return
        accepted.setblocking(False)
        connection = _Connection(accepted)
        self._connections.add(connection)
        self._selector.register(accepted, selectors.EVENT_READ, connection)

    def _advance(self, connection: "_Connection") -> None:
        """Take or give what the socket allows now."""
        try:
            is_done = self._exchange(connection)
        except Exception:  # noqa: BLE001 - the client has left, for instance; whatever it is, the process has more to do
            is_done = True
        if is_done:
            self._close(connection)

    def _exchange(self, connection: "_Connection") -> bool:
        """Whether the connection has ended."""
        if connection.unsent:
            connection.unsent = connection.unsent[connection.socket.send(connection.unsent) :]
            return not connection.unsent
        if not connection.receive():
            return True
        response = _respond(connection.received, self._handler)
        if response is not None:
            connection.unsent = _encode(response)
            self._selector.modify(connection.socket, selectors.EVENT_WRITE, connection)
        return False

    def _close(self, connection: "_Connection") -> None:
        self._connections.discard(connection)
        self._selector.unregister(connection.socket)
        connection.socket.close()


class _Connection:
    """A client, and how far its request and the response have come."""

    def __init__(self, accepted: socket.socket) -> None:
        self.socket = accepted
        self.deadline = time.monotonic() + CONNECTION_SECONDS
        self.received = b""
        self.unsent = b""

    def receive(self) -> bool:
        """Whether the client has sent something."""
        arrived = self.socket.recv(RECEIVE_BYTES)
        self.received += arrived
        return bool(arrived)


def _respond(received: bytes, handler: Handler) -> Response | None:
    """None while the request is not complete."""
    try:
        request = _parse(received)
        return handler(request) if request is not None else None
    except Malformed as error:
        return Response(error.status, {"title": str(error)})
    except Exception as error:  # noqa: BLE001 - whatever is wrong with one request, the process has more to do
        return Response(HTTPStatus.INTERNAL_SERVER_ERROR, {"title": f"{type(error).__name__}: {error}"})


def _parse(received: bytes) -> Request | None:
    """Return the request, or None while it is incomplete. Raises Malformed if it is invalid or too large."""
    head, end, body = received.partition(HEAD_END)
    line, _, rest = head.partition(b"\r\n")
    length = 0
    if end:
        try:
            headers = http.client.parse_headers(io.BytesIO(rest + HEAD_END))
            length = int(headers.get("Content-Length", "0"))
        except (http.client.HTTPException, ValueError) as error:
            raise Malformed(HTTPStatus.BAD_REQUEST, "the headers cannot be read") from error
    if len(received) > REQUEST_BYTES_MAX or length > REQUEST_BYTES_MAX:
        raise Malformed(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"a request has at most {REQUEST_BYTES_MAX} bytes")
    if not end or len(body) < length:
        return None
    words = line.decode("latin-1").split(" ")
    if len(words) != 3 or length < 0 or "Transfer-Encoding" in headers:
        raise Malformed(HTTPStatus.BAD_REQUEST, "this is no HTTP/1.1 request with a Content-Length")
    return Request(words[0], words[1], headers, body[:length])


def _encode(response: Response) -> bytes:
    body = json.dumps(response.body).encode()
    head = (
        f"HTTP/1.1 {response.status.value} {response.status.phrase}\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(body)}\r\nCache-Control: no-store\r\nConnection: close\r\n\r\n"
    )
    return head.encode() + body
