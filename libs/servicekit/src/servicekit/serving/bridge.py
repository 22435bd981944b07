"""Runs a WSGI application under an ASGI server, with bounds on a request's body and on its wait for a thread.

The body is read first, so a slow sender occupies no thread. One thread then runs the whole request, as WSGI applications expect:
a streamed response may read from that thread's database connection.
"""

import asyncio
import gc
import json
import logging
import time
from collections.abc import AsyncIterator, Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from http import HTTPStatus
from tempfile import SpooledTemporaryFile
from typing import IO, Any, TypeVar
from wsgiref.handlers import format_date_time

from django.http import HttpResponse

from servicekit.rest import problems
from servicekit.rest.cors import CorsMiddleware
from servicekit.rest.headers import Application
from servicekit.serving.asgi import WITHOUT_BODY, Receive, Scope, Send, declared_bytes, environ_of, response_start
from servicekit.telemetry.middleware import count_request

_T = TypeVar("_T")
log = logging.getLogger(__name__)
CLIENT_SECONDS = 120.0  # How long a client may take to send its body.
MEMORY_BYTES_MAX = 512 << 10  # A larger body waits in a temporary file.
# Handling a body can take thirty times its size in memory. So only a few large ones are in the threads at a time.
LARGE_BODY_BYTES, LARGE_BODIES_MAX = 64 << 10, 4
# A finished request is part of reference cycles. The garbage collector counts objects, not bytes, so it would keep many.
BYTES_BETWEEN_COLLECTIONS = 8 << 20
# These describe one connection, and not the message (RFC 9110, 7.6.1).
HOP_BY_HOP = frozenset({"connection", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade"})
# Anybody who reaches a service's port could forge these.
PROXY_HEADERS = ("HTTP_FORWARDED", *(f"HTTP_X_FORWARDED_{name}" for name in ("FOR", "HOST", "PROTO", "PORT", "BY")))


class _Overloaded(Exception):
    """No thread has become free in time."""


class _ClientLeft(ConnectionError):
    """The client has closed the connection."""


class _Response:
    """Carries one response from the application's thread to the event loop."""

    def __init__(self, method: str, receive: Receive | None, send: Send, *, sets_date: bool) -> None:
        self._method, self._receive, self._send, self._sets_date = method, receive, send, sets_date
        self._loop = asyncio.get_running_loop()
        self.status = 0
        self.headers: list[tuple[str, str]] = []
        self._disconnect: asyncio.Future[Any] | None = None  # It exists from the first streamed piece on.

    @property
    def allows_body(self) -> bool:
        return self._method != "HEAD" and self.status not in WITHOUT_BODY

    def start(self, status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Callable[[bytes], None]:
        """This is `start_response` of PEP 3333."""
        if exc_info and self._disconnect is not None:
            raise exc_info[1]
        names = {name.lower() for name, _ in headers}
        if forbidden := names & HOP_BY_HOP:
            raise ValueError(f"a WSGI application must not set the header {min(forbidden)}")
        self.status, self.headers = int(status[:3]), list(headers)
        if self._sets_date and "date" not in names:
            self.headers.append(("Date", format_date_time(time.time())))
        return self.write

    def write(self, piece: bytes) -> None:
        """In the application's thread, stream a piece and wait until the connection takes it."""
        asyncio.run_coroutine_threadsafe(self.send_piece(piece), self._loop).result()

    async def send_piece(self, piece: bytes) -> None:
        if self._disconnect is None:
            # After the body, no other message can come.
            self._disconnect = asyncio.ensure_future(self._receive() if self._receive else self._loop.create_future())
            await self._send(response_start(self.status, self.headers, None))
        if self._disconnect.done() and self._disconnect.result()["type"] == "http.disconnect":
            raise _ClientLeft
        await self._send({"type": "http.response.body", "body": piece, "more_body": True})

    async def finish(self, body: bytes | None) -> None:
        """Send the body, which is None if it was a stream."""
        if self._disconnect is None:
            await self._send(response_start(self.status, self.headers, None if body is None else len(body)))
        await self._send({"type": "http.response.body", "body": body if body and self.allows_body else b""})


class WsgiBridge:
    """An ASGI application. A request that has waited `queue_seconds` for one of the threads gets 503."""

    _body_seconds = CLIENT_SECONDS
    _memory_bytes_max = MEMORY_BYTES_MAX
    _dropped_headers: tuple[str, ...] = PROXY_HEADERS
    _sets_date = True
    # Any thread may read the next piece of these responses, so none has to wait for a slow client.
    _download_types: tuple[type, ...] = ()

    def __init__(self, application: Application, *, threads: int, queue_seconds: float, body_bytes_max: int) -> None:
        self._application, self._queue_seconds, self._body_bytes_max = application, queue_seconds, body_bytes_max
        self._threads = ThreadPoolExecutor(threads, "request")
        self._large_bodies = asyncio.Semaphore(LARGE_BODIES_MAX)
        self._uncollected_bytes = 0

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        environ = environ_of(scope, b"")
        for name in self._dropped_headers:
            environ.pop(name, None)
        with suppress(_ClientLeft):
            if may_have_body(scope):
                await self._respond_to_body(scope, environ, receive, send)
            elif (await receive())["type"] == "http.request":  # Most requests need neither a file nor a timer.
                await self.respond(environ, send, receive)

    async def _respond_to_body(self, scope: Scope, environ: dict[str, Any], receive: Receive, send: Send) -> None:
        with SpooledTemporaryFile(self._memory_bytes_max) as body:
            try:
                async with asyncio.timeout(self._body_seconds):
                    size = await self._read_body(scope, receive, body)
            except TimeoutError:
                await self._refuse(environ, send, 408)
                return
            if size > self._body_bytes_max:
                await self._refuse(environ, send, 413)
                return
            body.seek(0)
            environ |= {"CONTENT_LENGTH": str(size), "wsgi.input": body}
            await self.respond(environ, send, receive)

    async def respond(self, environ: dict[str, Any], send: Send, receive: Receive | None = None) -> None:
        """Run a request whose body has been read, and send its response. With `receive`, a stream ends if the client leaves."""
        try:
            await self._respond_before(time.monotonic() + self._queue_seconds, environ, send, receive)
        except _Overloaded:
            log.warning("answered 503: no thread was free for %g s", self._queue_seconds)
            await self._refuse(environ, send, 503)

    async def in_thread(self, function: Callable[..., _T], *arguments: Any) -> _T:
        return await asyncio.wrap_future(self._threads.submit(function, *arguments))

    async def _read_body(self, scope: Scope, receive: Receive, body: IO[bytes]) -> int:
        """Fill `body` and return its size, or any size beyond the limit if it is too large."""
        size = declared_bytes(scope)
        return size if size > self._body_bytes_max else await copy_body(receive, body, self._body_bytes_max)

    async def _respond_before(self, deadline: float, environ: dict[str, Any], send: Send, receive: Receive | None) -> _Response:
        response = _Response(environ["REQUEST_METHOD"], receive, send, sets_date=self._sets_date)
        async with self._turn_for(int(environ["CONTENT_LENGTH"])):
            content = await self.in_thread(self._run, environ, response, deadline)
        if content is None or isinstance(content, bytes):
            await response.finish(content)
            return response
        try:
            pieces = iter(content)
            while response.allows_body and (piece := await self.in_thread(next, pieces, None)) is not None:
                await response.send_piece(piece)
            await response.finish(None)
        finally:
            await self.in_thread(_close, content)
        return response

    @asynccontextmanager
    async def _turn_for(self, body_bytes: int) -> AsyncIterator[None]:
        """Make a request with a large body wait for its turn, without a thread, and free what earlier ones have left."""
        if body_bytes < LARGE_BODY_BYTES:
            yield
            return
        async with self._large_bodies:
            self._uncollected_bytes += body_bytes
            if self._uncollected_bytes > BYTES_BETWEEN_COLLECTIONS:
                self._uncollected_bytes = 0
                gc.collect()
            yield

    def _run(self, environ: dict[str, Any], response: _Response, deadline: float) -> bytes | Iterable[bytes] | None:
        """Call the application. Return its body if that is in memory, or an unread download. Stream any other body."""
        if time.monotonic() > deadline and environ["PATH_INFO"] != "/livez":
            raise _Overloaded
        pieces = self._application(environ, response.start)
        if isinstance(pieces, self._download_types):
            return pieces
        try:
            if isinstance(pieces, (HttpResponse, list)):
                return b"".join(pieces)
            for piece in pieces:
                if not response.allows_body:
                    break
                response.write(piece)
            return None
        finally:
            _close(pieces)

    async def _refuse(self, environ: dict[str, Any], send: Send, status: int) -> None:
        method = environ["REQUEST_METHOD"]
        count_request(method, status)
        content_type, text = self._explain(status, environ["PATH_INFO"])
        response = _Response(method, None, send, sets_date=self._sets_date)
        response.start(str(status), [("Content-Type", content_type)])
        if origin := environ.get("HTTP_ORIGIN"):  # The decision may need a request to the web service.
            response.headers += await asyncio.to_thread(CorsMiddleware.headers_for, method, environ["PATH_INFO"], origin)
        if status == HTTPStatus.SERVICE_UNAVAILABLE:
            response.headers.append(("Retry-After", str(problems.RETRY_AFTER_SECONDS)))
        else:
            response.headers.append(("Connection", "close"))  # A part of the request's body is unread.
        await response.finish(text.encode())

    def _explain(self, status: int, path: str) -> tuple[str, str]:
        """Return the content type and the body of a refusal."""
        code, title = {
            408: ("too_slow", f"the body of a request must arrive within {self._body_seconds:g} seconds"),
            413: ("too_large", f"the body of a request may have {self._body_bytes_max} bytes"),
            503: ("unavailable", problems.OVERLOADED),
        }[status]
        return problems.CONTENT_TYPE, json.dumps(problems.as_json(status, code, title))


async def copy_body(receive: Receive, file: IO[bytes], bytes_max: int, read_factor: int = 1) -> int:
    """Copy a body up to just beyond `bytes_max`, and return how much was read. Raises ConnectionError if the client leaves.

    The rest is discarded up to `read_factor` times the limit, because a browser that is still sending shows no response.
    """
    size, has_more = 0, True
    while has_more and size <= read_factor * bytes_max:
        message = await receive()
        if message["type"] != "http.request":
            raise _ClientLeft
        piece, has_more = message.get("body", b""), message.get("more_body", False)
        if piece and size <= bytes_max:
            file.write(piece)
        size += len(piece)
    return size


def may_have_body(scope: Scope) -> bool:
    names = dict(scope["headers"])
    is_plain_get = scope["method"] == "GET" and scope["http_version"] == "1.1"  # HTTP/2 need not announce a body.
    return not is_plain_get or b"content-length" in names or b"transfer-encoding" in names


def _close(pieces: Iterable[bytes]) -> None:
    if hasattr(pieces, "close"):
        pieces.close()  # Closing lets Django release the request's resources, such as its database connection.
