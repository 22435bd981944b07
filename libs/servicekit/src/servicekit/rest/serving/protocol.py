"""Adapts how uvicorn reads the head (request line and headers) of an HTTP request.

A head is limited in time and size, against slow-client attacks. Uvicorn waits for one indefinitely, and counts silent connections
towards its limit, so a few hundred would lock everybody out.

An offer to upgrade to another protocol is ignored, as RFC 9110, 7.8, permits. Java's HttpClient offers HTTP/2 by default. The
parser, httptools, takes all that follows such a head for the new protocol, so uvicorn alone would lose the request's body.
"""

import asyncio

from httptools import HttpParserError, HttpParserUpgrade, HttpRequestParser
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from servicekit.rest.problems import RETRY_AFTER_SECONDS
from servicekit.telemetry.middleware import count_request

HEAD_SECONDS = 10.0
HEAD_BYTES_MAX = 64 * 1024
INVALID = "Invalid HTTP request received."


class BoundedHeadProtocol(HttpToolsProtocol):
    """Uvicorn's protocol for one connection, which is closed if a head exceeds HEAD_SECONDS or HEAD_BYTES_MAX.

    It never upgrades: a request with that offer is parsed again without it.
    """

    _head_end: asyncio.TimerHandle | None = None  # The timer that closes the connection; set only while a head is awaited.
    _head_bytes = 0
    url = b""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._begin_head()

    def data_received(self, data: bytes) -> None:
        if not data.isspace():  # An empty line between two requests begins no head, so the idle timeout must go on.
            self._unset_keepalive_if_required()
        self._head_bytes += len(data)  # If a new head begins in this data, its count starts with the next.
        try:
            self._parse(data)
        except (HttpParserError, HttpParserUpgrade):
            self.logger.warning(INVALID)
            self._refuse_invalid()
        if self._head_end is not None and self._head_bytes > HEAD_BYTES_MAX:
            self.transport.close()

    def on_message_begin(self) -> None:
        super().on_message_begin()
        if self._head_end is None:
            self._begin_head()

    def on_headers_complete(self) -> None:
        self._end_head()
        if self.parser.should_upgrade():
            return  # The request starts when `_parse` has removed the offer.
        limit = self.limit_concurrency
        is_refused = limit is not None and max(len(self.connections), len(self.tasks)) >= limit  # Uvicorn's own test.
        super().on_headers_complete()
        if is_refused:
            count_request(self.scope["method"], 503)
            # Uvicorn answers with 503, but does not say when to come back.
            self.cycle.default_headers = [*self.cycle.default_headers, (b"retry-after", b"%d" % RETRY_AFTER_SECONDS)]

    def on_message_complete(self) -> None:
        if not self.parser.should_upgrade():
            super().on_message_complete()

    def connection_lost(self, exc: Exception | None) -> None:
        self._end_head()
        super().connection_lost(exc)

    def _parse(self, data: bytes | memoryview) -> None:
        """Feed the parser. Raises HttpParserError, or HttpParserUpgrade for CONNECT, whose tunnel is not a mere offer."""
        while True:  # Each turn consumes the head of one pipelined request with an offer.
            try:
                self.parser.feed_data(data)
                return
            except HttpParserUpgrade as offer:
                (head_end,) = offer.args
                data = memoryview(data)[head_end:]
            head = self._head_without_offer()
            # The old parser has ended the request, so after `Connection: close` it would ignore the body.
            self.parser = HttpRequestParser(self)
            self.parser.set_dangerous_leniencies(lenient_data_after_close=True)  # Uvicorn sets this on its parser too.
            self.parser.feed_data(head)

    def _head_without_offer(self) -> bytes:
        """Return the head that was just parsed, without its Upgrade header."""
        version = self.parser.get_http_version().encode()
        request_line = b"%s %s HTTP/%s\r\n" % (self.parser.get_method(), self.url, version)
        header_lines = [b"%s: %s\r\n" % (name, value) for name, value in self.headers if name != b"upgrade"]
        return b"".join([request_line, *header_lines, b"\r\n"])

    def _refuse_invalid(self) -> None:
        """Answer 400 and close the connection. Uvicorn's own answer has a body also for HEAD."""
        # Until the parser has reached the URL, its method is still that of the previous request.
        if self.url and self.parser.get_method() == b"HEAD":
            self.transport.write(b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n")
            self.transport.close()
        else:
            self.send_400_response(INVALID)

    def _begin_head(self) -> None:
        self._head_bytes = 0
        self._head_end = self.loop.call_later(HEAD_SECONDS, self.transport.close)

    def _end_head(self) -> None:
        if self._head_end is not None:
            self._head_end.cancel()
            self._head_end = None
