"""One keep-alive connection to a service. It lives in the event loop, and httptools parses its responses.

With urllib3 in a thread, forwarding a request takes about as much CPU time as answering it (ADR 0159).
"""

import asyncio
from dataclasses import dataclass
from http import HTTPStatus
from typing import cast

from httptools import HttpParserError, HttpParserUpgrade, HttpResponseParser
from servicekit.serving.asgi import WITHOUT_BODY

from board_web.base.request_threads import Headers


class BadGateway(Exception):
    """The service is down, or its response is broken or too large. The text completes "the service …"."""


@dataclass(frozen=True)
class Response:
    status: int
    headers: Headers
    body: bytes


class _ResponseReader:
    """Collects one response, and then sets `result`. The parser calls the methods whose names begin with `on_`."""

    def __init__(self, method: str, bytes_max: int) -> None:
        self.result: asyncio.Future[Response] = asyncio.get_running_loop().create_future()
        self.keeps_alive = False
        self._method, self._bytes_max = method, bytes_max
        self._parser = HttpResponseParser(self)
        self._received_bytes = 0
        self._status = 0  # It stays 0 until the headers of the final response are complete.
        self._headers: Headers = []
        self._body: list[bytes] = []

    def feed(self, data: bytes) -> None:
        self._received_bytes += len(data)
        if self._received_bytes > self._bytes_max:
            self._fail(BadGateway(f"has answered with more than {self._bytes_max} bytes"))
            return
        try:
            self._parser.feed_data(data)
        except (HttpParserError, HttpParserUpgrade):
            self._fail(BadGateway("does not answer with valid HTTP"))

    def feed_end(self, error: Exception | None) -> None:
        """The end of the connection completes only a body that has neither a length nor chunks (RFC 9112, 6.3)."""
        is_delimited = any(name.lower() in ("content-length", "transfer-encoding") for name, _ in self._headers)
        if self._status and not is_delimited and error is None:
            self._finish(keeps_alive=False)
        else:
            self._fail(ConnectionResetError())

    def close(self) -> None:
        del self._parser  # It refers to this object, so the body would wait for the garbage collector.

    def on_message_begin(self) -> None:
        self._headers = []  # An interim response (1xx) may have come before.
        self.keeps_alive = False

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self._status:  # Trailers are left out.
            self._headers.append((name.decode("latin-1"), value.decode("latin-1")))

    def on_headers_complete(self) -> None:
        status = self._parser.get_status_code()
        if status < HTTPStatus.OK:
            return
        self._status = status
        if self._method == "HEAD" or status in WITHOUT_BODY:
            # Some servers send a body all the same, which the next request would read as its own response.
            self._finish(keeps_alive=False)

    def on_body(self, part: bytes) -> None:
        self._body.append(part)

    def on_message_complete(self) -> None:
        if self._status:
            self._finish(keeps_alive=self._parser.should_keep_alive())

    def _finish(self, *, keeps_alive: bool) -> None:
        if not self.result.done():
            self.keeps_alive = keeps_alive
            self.result.set_result(Response(self._status, self._headers, b"".join(self._body)))

    def _fail(self, error: Exception) -> None:
        self.keeps_alive = False
        if not self.result.done():
            self.result.set_exception(error)


class Connection(asyncio.Protocol):
    """Carries one request at a time. It closes itself whenever the next response could be mistaken for another."""

    _transport: asyncio.Transport
    _reader: _ResponseReader | None = None

    @property
    def is_open(self) -> bool:
        return not self._transport.is_closing()

    async def exchange(self, method: str, request: bytes, response_bytes_max: int) -> Response:
        """Send an encoded request. Raises BadGateway, or ConnectionResetError if the connection ends before the response does."""
        if not self.is_open:
            raise ConnectionResetError
        reader = self._reader = _ResponseReader(method, response_bytes_max)
        try:
            self._transport.write(request)
            return await reader.result
        finally:
            self._reader = None
            reader.close()
            if not reader.keeps_alive:
                self.close()

    def close(self) -> None:
        if self.is_open:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        if self._reader is None:
            self.close()
        else:
            self._reader.feed(data)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._reader is not None:
            self._reader.feed_end(exc)
