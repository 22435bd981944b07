"""Serves JSON at the supervisor's control port with `http.server`. It has no thread, and works only while `serve` is called.

It serves one connection at a time, with one request each. So a slow client holds up the supervisor, and the time that it gets
is bounded (ADR 0032). `http.server` bounds the size of a request's head. Chunked requests are not supported.
"""

import io
import json
import selectors
import socket
import socketserver
import time
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from email.message import Message
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any

CLIENT_SECONDS = 1.0  # How long a client may take to send its whole request, and then to take the response.
BODY_BYTES_MAX = 16 * 1024
WAKEUP_BYTES = 4096


@dataclass(frozen=True)
class Request:
    """A complete request. The case of a header's name does not matter."""

    method: str
    path: str
    headers: Message
    body: bytes


@dataclass(frozen=True)
class Response:
    status: HTTPStatus
    body: Mapping[str, Any]


class Server(socketserver.TCPServer):
    """An HTTP server that listens as soon as it is created. The constructor raises OSError if the port is taken.

    It is no `HTTPServer`, because that looks up the host's name in the DNS, which can take seconds.
    """

    allow_reuse_address = True
    request_queue_size = 32

    def __init__(self, host: str, port: int, respond: Callable[[Request], Response]) -> None:
        super().__init__((host, port), _Handler)
        self.respond = respond
        self.socket.setblocking(False)  # A client may leave before it is accepted.
        self._selector = selectors.DefaultSelector()
        self._selector.register(self, selectors.EVENT_READ)

    def interrupt_by(self, wakeup: socket.socket) -> None:
        """Make `serve` return early when bytes arrive on this socket. They are discarded."""
        self._selector.register(wakeup, selectors.EVENT_READ, wakeup)

    def serve(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while (left := until - time.monotonic()) > 0:
            wakeups = [key.data for key, _ in self._selector.select(left) if key.data]
            if wakeups:
                wakeups[0].recv(WAKEUP_BYTES)
                return
            self.handle_request()  # It returns at once if no client waits.

    def close(self) -> None:
        self.server_close()
        self._selector.close()


class _Handler(BaseHTTPRequestHandler):
    server: Server
    default_request_version = "HTTP/1.0"  # With the default, 0.9, the response to a malformed request has no status.

    def handle(self) -> None:
        self.rfile.close()
        self.rfile = io.BufferedReader(_DeadlineReader(self.connection))
        with suppress(ConnectionError):  # The client has gone.
            super().handle()

    def do_GET(self) -> None:
        response = self._response()
        body = json.dumps(response.body).encode()
        self.connection.settimeout(CLIENT_SECONDS)
        self.send_response(response.status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Cache-Control", "no-store")
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_PUT = do_DELETE = do_GET

    def _response(self) -> Response:
        length = self.headers.get("Content-Length", "0")
        if not length.isdecimal() or "Transfer-Encoding" in self.headers:
            return Response(HTTPStatus.BAD_REQUEST, {"title": "a body needs a Content-Length, which is a whole number"})
        if int(length) > BODY_BYTES_MAX:
            return Response(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, {"title": f"a body has at most {BODY_BYTES_MAX} bytes"})
        request = Request(self.command, self.path, self.headers, self.rfile.read(int(length)))
        try:
            return self.server.respond(request)
        except Exception as error:  # noqa: BLE001 - the client learns the cause of a bug too
            traceback.print_exc()
            return Response(HTTPStatus.INTERNAL_SERVER_ERROR, {"title": f"{type(error).__name__}: {error}"})

    def log_message(self, *arguments: Any) -> None:
        """Log no requests, because the output is the user's terminal."""


class _DeadlineReader(io.RawIOBase):
    """Reads a request, and raises TimeoutError after CLIENT_SECONDS. A socket's own timeout begins anew with each byte."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._deadline = time.monotonic() + CLIENT_SECONDS

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        left = self._deadline - time.monotonic()
        if left <= 0:
            raise TimeoutError
        self._connection.settimeout(left)
        size = self._connection.recv_into(buffer)
        if size == 0:  # `http.server` would take the part that has arrived for a whole request.
            raise ConnectionAbortedError
        return size
