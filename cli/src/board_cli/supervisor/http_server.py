"""A small HTTP server for the supervisor's control port. It has no thread, and works only while `serve` is called.

Sockets are non-blocking, and the number, lifetime and size of requests are bounded, so no client can stall the supervisor. Each
connection carries one request, which h11 parses. Chunked requests, HTTP/2 and TLS are not supported.
"""

import http.client
import json
import selectors
import socket
import time
import traceback
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

import h11

CONNECTIONS_MAX = 32
CONNECTION_SECONDS = 5.0
REQUEST_BYTES_MAX = 16 * 1024
RECEIVE_BYTES = 4096
HEAD_END = b"\r\n\r\n"
HEADERS_MAX = 100
_INVALID = "this is no HTTP/1.1 request with a Content-Length"


@dataclass(frozen=True)
class Request:
    """A complete request. The case of a header's name does not matter."""

    method: str
    path: str
    headers: http.client.HTTPMessage
    body: bytes


@dataclass(frozen=True)
class Response:
    status: HTTPStatus
    body: Mapping[str, Any]


class Malformed(Exception):
    """The received bytes are not a supported request, or are too many."""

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

    def interrupt_by(self, wakeup: socket.socket) -> None:
        """Make `serve` return early when bytes arrive on this socket. They are discarded."""
        self._selector.register(wakeup, selectors.EVENT_READ, wakeup)

    def serve(self, seconds: float) -> None:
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
            for connection in [client for client in self._connections if time.monotonic() > client.deadline]:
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
        """Read or write as much as the socket allows without blocking."""
        try:
            is_done = self._exchange(connection)
        except OSError:  # The client has gone.
            is_done = True
        except Exception:  # noqa: BLE001 - a bug in one connection must not end the supervisor
            traceback.print_exc()
            is_done = True
        if is_done:
            self._close(connection)

    def _exchange(self, connection: "_Connection") -> bool:
        """Return whether the connection is finished."""
        if connection.unsent:
            connection.unsent = connection.unsent[connection.socket.send(connection.unsent) :]
            return not connection.unsent
        if not (data := connection.socket.recv(RECEIVE_BYTES)):
            return True
        response = self._respond(connection, data)
        if response is not None:
            connection.unsent = _encode(response)
            self._selector.modify(connection.socket, selectors.EVENT_WRITE, connection)
        return False

    def _respond(self, connection: "_Connection", data: bytes) -> Response | None:
        """Return the response, or None while the request is incomplete."""
        try:
            request = connection.parse(data)
            return self._handler(request) if request is not None else None
        except h11.RemoteProtocolError:
            return Response(HTTPStatus.BAD_REQUEST, {"title": _INVALID})
        except Malformed as error:
            return Response(error.status, {"title": str(error)})
        except Exception as error:  # noqa: BLE001 - a bug in one request must not end the supervisor
            traceback.print_exc()
            return Response(HTTPStatus.INTERNAL_SERVER_ERROR, {"title": f"{type(error).__name__}: {error}"})

    def _close(self, connection: "_Connection") -> None:
        self._connections.discard(connection)
        self._selector.unregister(connection.socket)
        connection.socket.close()


class _Connection:
    def __init__(self, accepted: socket.socket) -> None:
        self.socket = accepted
        self.deadline = time.monotonic() + CONNECTION_SECONDS
        self.unsent = b""
        self._parser = h11.Connection(h11.SERVER, max_incomplete_event_size=REQUEST_BYTES_MAX)
        self._received_bytes = 0
        self._method, self._path, self._headers, self._body = "", "", http.client.HTTPMessage(), b""

    def parse(self, data: bytes) -> Request | None:
        """Add received bytes, and return the request once it is complete. Raises Malformed or h11.RemoteProtocolError."""
        self._received_bytes += len(data)
        _check_size(self._received_bytes)
        self._parser.receive_data(data)
        while isinstance(event := self._parser.next_event(), h11.Request | h11.Data):
            if isinstance(event, h11.Data):
                self._body += event.data
                continue
            self._method, self._path = event.method.decode(), event.target.decode()
            for name, value in event.headers:
                self._headers[name.decode()] = value.decode("latin-1")
            _check_size(int(self._headers.get("Content-Length", "0")))
            if len(self._headers) > HEADERS_MAX or "Transfer-Encoding" in self._headers:
                raise Malformed(HTTPStatus.BAD_REQUEST, _INVALID)
        return Request(self._method, self._path, self._headers, self._body) if isinstance(event, h11.EndOfMessage) else None


def _check_size(size: int) -> None:
    if size > REQUEST_BYTES_MAX:
        raise Malformed(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"a request has at most {REQUEST_BYTES_MAX} bytes")


def _encode(response: Response) -> bytes:
    body = json.dumps(response.body).encode()
    head = (
        f"HTTP/1.1 {response.status.value} {response.status.phrase}\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(body)}\r\nCache-Control: no-store\r\nConnection: close"
    )
    return head.encode() + HEAD_END + body
