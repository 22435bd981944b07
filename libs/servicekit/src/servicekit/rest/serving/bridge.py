"""Runs a service's WSGI application under an ASGI server, with bounds on a request's body and on its wait for a thread.

The body is read first, so a slow sender occupies no thread. One thread then runs the whole request, as WSGI applications expect:
a streamed response may read from that thread's database connection.
"""

import asyncio
import json
import logging
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from http import HTTPStatus
from tempfile import SpooledTemporaryFile
from typing import IO, Any
from wsgiref.handlers import format_date_time
from wsgiref.util import is_hop_by_hop

from django.http import HttpResponse

from servicekit.rest import problems
from servicekit.rest.cors import CorsMiddleware
from servicekit.rest.headers import Application
from servicekit.rest.serving.asgi import WITHOUT_BODY, Receive, Scope, Send, environ_of, response_start
from servicekit.runtime.elastic_threads import ElasticThreads
from servicekit.telemetry.middleware import count_request

log = logging.getLogger("servicekit.processes")
CLIENT_SECONDS = 120.0  # How long a client may take to send its body, or to accept one piece of a streamed response.
MEMORY_BYTES_MAX = 512 << 10  # A larger body waits in a temporary file.
WSGI_VARIABLES = {"wsgi.version": (1, 0), "wsgi.multithread": True, "wsgi.multiprocess": True, "wsgi.run_once": False}
# Anybody who reaches a service's port could forge these.
PROXY_HEADERS = ("HTTP_FORWARDED", *(f"HTTP_X_FORWARDED_{name}" for name in ("FOR", "HOST", "PROTO", "PORT", "BY")))


class _Refused(Exception):
    """The application does not get the request. The arguments are the status, the code and the title of the problem."""


class _ClientLeft(Exception):
    """The client has closed the connection, or reads no more."""


class _Response:
    """Carries one response from the application's thread to the event loop."""

    def __init__(self, method: str, receive: Receive, send: Send) -> None:
        self._method, self._receive, self._send = method, receive, send
        self._loop = asyncio.get_running_loop()
        self._status = 0
        self._headers: list[tuple[str, str]] = []
        self._disconnect: asyncio.Future[Any] | None = None  # It exists from the first streamed piece on.

    @property
    def allows_body(self) -> bool:
        return self._method != "HEAD" and self._status not in WITHOUT_BODY

    def start(self, status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Callable[[bytes], None]:
        """This is `start_response` of PEP 3333."""
        if exc_info and self._disconnect is not None:
            raise exc_info[1]
        if forbidden := [name for name, _ in headers if is_hop_by_hop(name)]:
            raise ValueError(f"a WSGI application must not set the header {forbidden[0]}")
        self._status, self._headers = int(status[:3]), list(headers)
        if not any(name.lower() == "date" for name, _ in headers):
            self._headers.append(("Date", format_date_time(time.time())))
        return self.write

    def write(self, piece: bytes) -> None:
        """In the application's thread, stream a piece and wait until the connection takes it."""
        asyncio.run_coroutine_threadsafe(self._send_piece(piece), self._loop).result()

    async def finish(self, body: bytes | None) -> None:
        """Send the body, which is None if it was a stream."""
        if self._disconnect is None:
            await self._send(response_start(self._status, self._headers, None if body is None else len(body)))
        await self._send({"type": "http.response.body", "body": body if body and self.allows_body else b""})

    async def _send_piece(self, piece: bytes) -> None:
        if self._disconnect is None:
            self._disconnect = asyncio.ensure_future(self._receive())  # After the body, no other message can come.
            await self._send(response_start(self._status, self._headers, None))
        if self._disconnect.done():
            raise _ClientLeft
        try:
            async with asyncio.timeout(CLIENT_SECONDS):
                await self._send({"type": "http.response.body", "body": piece, "more_body": True})
        except TimeoutError:
            raise _ClientLeft from None


class WsgiBridge:
    """An ASGI application. A request that has waited `queue_seconds` for one of the threads gets 503."""

    def __init__(self, application: Application, *, threads: int, queue_seconds: float, body_bytes_max: int) -> None:
        self._application, self._queue_seconds, self._body_bytes_max = application, queue_seconds, body_bytes_max
        self._threads = ElasticThreads(threads, "request")

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        environ = environ_of(scope, b"") | WSGI_VARIABLES
        for name in PROXY_HEADERS:
            environ.pop(name, None)
        response = _Response(scope["method"], receive, send)
        with SpooledTemporaryFile(MEMORY_BYTES_MAX) as body, suppress(_ClientLeft):
            try:
                size = await self._read_body(scope, receive, body)
                environ |= {"CONTENT_LENGTH": str(size), "wsgi.input": body, "wsgi.errors": sys.stderr}
                deadline = time.monotonic() + self._queue_seconds
                content = await asyncio.wrap_future(self._threads.submit(self._run, environ, response, deadline))
            except _Refused as refusal:
                await _send_problem(environ, send, *refusal.args)
            else:
                await response.finish(content)

    async def _read_body(self, scope: Scope, receive: Receive, body: IO[bytes]) -> int:
        """Fill and rewind `body`, and return its size."""
        # `int` would refuse a number with thousands of leading zeros.
        self._check_size(float(dict(scope["headers"]).get(b"content-length", 0)))
        size, has_more = 0, True
        try:
            async with asyncio.timeout(CLIENT_SECONDS):
                while has_more:
                    message = await receive()
                    if message["type"] != "http.request":
                        raise _ClientLeft
                    size += body.write(message["body"])
                    self._check_size(size)
                    has_more = message["more_body"]
        except TimeoutError:
            raise _Refused(408, "too_slow", f"the body of a request must arrive within {CLIENT_SECONDS:g} seconds") from None
        body.seek(0)
        return size

    def _check_size(self, size: float) -> None:
        if size > self._body_bytes_max:
            raise _Refused(413, "too_large", f"the server reads no body of more than {self._body_bytes_max} bytes")

    def _run(self, environ: dict[str, Any], response: _Response, deadline: float) -> bytes | None:
        """Call the application. Return its body if that is in memory, and otherwise stream it."""
        if time.monotonic() > deadline and environ["PATH_INFO"] != "/livez":
            log.warning("answered 503: no thread was free for %g s", self._queue_seconds)
            raise _Refused(503, "unavailable", problems.OVERLOADED)
        pieces = self._application(environ, response.start)
        try:
            if isinstance(pieces, HttpResponse | list):
                return b"".join(pieces)
            for piece in pieces:
                if not response.allows_body:
                    break
                response.write(piece)
            return None
        finally:
            if hasattr(pieces, "close"):
                pieces.close()  # Closing lets Django release the request's resources, such as its database connection.


async def _send_problem(environ: dict[str, Any], send: Send, status: int, code: str, title: str) -> None:
    method = environ["REQUEST_METHOD"]
    count_request(method, status)
    headers = [("Content-Type", problems.CONTENT_TYPE), ("Date", format_date_time(time.time()))]
    if origin := environ.get("HTTP_ORIGIN"):  # The decision may need a request to the web service.
        headers += await asyncio.to_thread(CorsMiddleware.headers_for, method, environ["PATH_INFO"], origin)
    if status == HTTPStatus.SERVICE_UNAVAILABLE:
        headers.append(("Retry-After", str(problems.RETRY_AFTER_SECONDS)))
    else:
        headers.append(("Connection", "close"))  # A part of the request's body is unread.
    body = json.dumps(problems.as_json(status, code, title)).encode()
    await send(response_start(status, headers, len(body)))
    await send({"type": "http.response.body", "body": body})
