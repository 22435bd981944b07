"""Uvicorn's HTTP/1.1 protocol, with a timeout and a size limit in every state of a connection. ADR 0180 has the table.

The application limits the body that it reads. All else is limited here: the head (request line and headers), chunk extensions,
trailers, a body that comes after its response, pipelined requests, and a response that the client does not read.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any

from httptools import HttpParserError, HttpParserUpgrade, HttpRequestParser
from uvicorn.protocols.http.flow_control import FlowControl
from uvicorn.protocols.http.httptools_impl import STATUS_LINE, HttpToolsProtocol, RequestResponseCycle

from servicekit.rest.problems import RETRY_AFTER_SECONDS
from servicekit.serving.asgi import CACHE_CONTROL_HEADER, Application, Message, Receive, Scope, Send
from servicekit.serving.coalescing import CoalescingWriter
from servicekit.telemetry.middleware import count_request

HEAD_SECONDS = 10.0
HEAD_BYTES_MAX = 64 * 1024
INVALID = "Invalid HTTP request received."
_HEADERS_MAX = 200
_SEND_SECONDS = 120.0  # A client must take some of a waiting response in each period of this length.
_SLICE_BYTES = 2048  # The parser cannot be paused, so it gets this much at a time, and the limits are checked in between.
_CHUNK_FRAMING_BYTES = 16  # The allowance for a chunk's size and line breaks.
_TOO_LARGE = 431, f"A request may have {_HEADERS_MAX} headers, and {HEAD_BYTES_MAX} bytes besides its body."


class _Flow(FlowControl):
    """Reads only while the parser takes input. Uvicorn would read more for each request of a pipeline, however many wait."""

    def __init__(self, transport: asyncio.Transport, takes_input: Callable[[], bool]) -> None:
        super().__init__(transport)
        self.takes_input = takes_input

    def resume_reading(self) -> None:
        if self.read_paused and self.takes_input():
            super().resume_reading()


class BoundedHeadProtocol(HttpToolsProtocol):
    """One connection. Uvicorn's `cycle` is its newest request, which waits in `pipeline` while an earlier one is answered."""

    url = b""
    _overhead_bytes = 0  # The bytes of the current head, or those of the current body that the application has no use for.
    _unsent_bytes = 0  # The size of the blocked write buffer at the last check.
    _running: RequestResponseCycle | None = None
    _refusal: tuple[int, str] | None = None  # The status and the text with which the connection is going to end.

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.flow: _Flow = _Flow(transport, self._takes_input)
        self._writer = CoalescingWriter(transport, self.loop)
        self._unparsed = bytearray()
        self._send_timer = self.loop.call_later(_SEND_SECONDS, self._check_sending)
        self._start_head_timer()

    def data_received(self, data: bytes | memoryview) -> None:
        self._unparsed += data
        while self._unparsed and self._takes_input():
            piece = self._unparsed[:_SLICE_BYTES]
            del self._unparsed[:_SLICE_BYTES]
            self._overhead_bytes += len(piece)
            try:
                self._parse(piece)
            except (HttpParserError, HttpParserUpgrade):
                self._refusal = self._refusal or (400, INVALID)
            if self._overhead_bytes >= HEAD_BYTES_MAX or len(self.headers or ()) > _HEADERS_MAX:
                self._refusal = _TOO_LARGE
        if self._refusal and not self.transport.is_closing():
            self._refuse_in_turn(*self._refusal)

    def eof_received(self) -> bool:  # type: ignore[override]
        """Stay open to answer a complete request. During a response without a length, assume that the client has left."""
        cycle = self._running
        if cycle is None or cycle.more_body or (cycle.response_started and not cycle.expected_content_length):
            return False
        cycle.keep_alive = False
        return True

    def resume_writing(self) -> None:
        self._unsent_bytes = 0
        super().resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        self._send_timer.cancel()
        self._unset_keepalive_if_required()
        self.cycle = self._running or self.cycle  # Uvicorn tells only this request that its client has left.
        super().connection_lost(exc)
        self.pipeline.clear()
        self.flow.takes_input = lambda: False  # A reference cycle would keep the buffers until the next garbage collection.

    def on_message_begin(self) -> None:
        super().on_message_begin()
        if self._running and self.cycle.response_complete:  # Otherwise a timer runs already, or starts with the response's end.
            self._start_head_timer()

    def on_headers_complete(self) -> None:
        if self.parser.should_upgrade():
            return  # The request starts when `_parse` has removed the offer.
        self._refusal = _fault_in_head(self.parser.get_http_version(), self.headers)
        if self._refusal:
            raise HttpParserError  # Only an exception stops the parser.
        self._unset_keepalive_if_required()
        limit = self.limit_concurrency
        is_refused = limit is not None and max(len(self.connections), len(self.tasks)) >= limit  # Uvicorn's own test.
        super().on_headers_complete()
        # Uvicorn appends trailers to this list, so it must not stay the request's (RFC 9110, 6.5.1).
        self.headers, self._overhead_bytes = [], 0
        if is_refused:
            count_request(self.scope["method"], 503)
            # Uvicorn answers with 503, but neither says when to come back nor forbids caching.
            retry_after = (b"retry-after", b"%d" % RETRY_AFTER_SECONDS)
            self.cycle.default_headers = [*self.cycle.default_headers, retry_after, CACHE_CONTROL_HEADER]

    def on_body(self, body: bytes) -> None:
        # An event stream discards a body without end, whereas a refused upload does so up to a limit of its own.
        is_late = self.cycle.response_started if self.scope["method"] == "GET" else self.cycle.response_complete
        if not is_late:
            self._overhead_bytes = max(0, self._overhead_bytes - len(body) - _CHUNK_FRAMING_BYTES)
        super().on_body(body)

    def on_message_complete(self) -> None:
        if not self.parser.should_upgrade():
            self.url, self.headers, self._overhead_bytes = b"", [], 0
            self.cycle.more_body = False  # Uvicorn omits this after an early response.
            super().on_message_complete()

    def on_response_complete(self) -> None:
        self._writer.flush()
        super().on_response_complete()  # It starts the next request, or else the idle timer, which only a new head stops.
        self.data_received(b"")
        self.flow.resume_reading()

    def _start_asgi_task(self, cycle: RequestResponseCycle, app: Any) -> None:
        self._running = cycle
        cycle.transport = self._writer  # type: ignore[assignment]  # It has the three methods that a response uses.
        is_http_1_0 = cycle.scope["http_version"] == "1.0"
        application: Any = partial(_serve_http_1_0, app, cycle) if is_http_1_0 else app
        super()._start_asgi_task(cycle, application)

    def _takes_input(self) -> bool:
        return not (self.pipeline or self._refusal or self.transport.is_closing())

    def _parse(self, data: bytearray) -> None:
        """Feed the parser. Raises HttpParserError, or HttpParserUpgrade for CONNECT.

        An offer to upgrade, which Java's HttpClient makes by default, is ignored (RFC 9110, 7.8). The parser would take the body
        for the new protocol, so such a head is parsed again without the offer.
        """
        while True:  # Each turn consumes the head of one pipelined request with an offer.
            try:
                self.parser.feed_data(data)
                return
            except HttpParserUpgrade as offer:
                (head_end,) = offer.args
                data = data[head_end:]
            request_line = b"%s %s HTTP/%s" % (self.parser.get_method(), self.url, self.parser.get_http_version().encode())
            head = _encode_head(request_line, [header for header in self.headers if header[0] != b"upgrade"])
            # The old parser has ended the request, so after `Connection: close` it would ignore the body.
            self.parser = HttpRequestParser(self)
            self.parser.set_dangerous_leniencies(lenient_data_after_close=True)  # Uvicorn sets this on its parser too.
            self.parser.feed_data(head)

    def _refuse_in_turn(self, status: int, text: str) -> None:
        """Send an error and close, unless an earlier request still needs its response, whose end leads here again."""
        self.flow.pause_reading()
        is_in_body = self._running and self.cycle.more_body
        if self.pipeline or (self._running and not is_in_body and not self.cycle.response_complete):
            return
        self.logger.warning(text)
        self._writer.flush()
        if is_in_body:
            self.cycle.disconnected = True
        if not (is_in_body and self.cycle.response_started):
            # Until the parser has reached the URL, its method is still that of the previous request.
            body = b"" if self.url and self.parser.get_method() == b"HEAD" else text.encode()
            headers = [*self.server_state.default_headers, (b"connection", b"close"), CACHE_CONTROL_HEADER]
            if body:
                headers += [(b"content-type", b"text/plain; charset=utf-8"), (b"content-length", b"%d" % len(body))]
            self.transport.write(_encode_head(STATUS_LINE[status].rstrip(), headers) + body)
        self.transport.close()

    def _start_head_timer(self) -> None:
        self._unset_keepalive_if_required()
        self.timeout_keep_alive_task = self.loop.call_later(HEAD_SECONDS, self.transport.close)

    def _check_sending(self) -> None:
        """Abort if the client has read nothing since the last check. `close` would wait for the write buffer forever."""
        self._send_timer = self.loop.call_later(_SEND_SECONDS, self._check_sending)
        is_blocked = self.flow.write_paused or self.transport.is_closing()
        unsent_bytes = self.transport.get_write_buffer_size() if is_blocked else 0
        if 0 < self._unsent_bytes <= unsent_bytes:
            self.transport.abort()
        self._unsent_bytes = unsent_bytes


def _encode_head(first_line: bytes, headers: list[tuple[bytes, bytes]]) -> bytes:
    return b"\r\n".join([first_line, *(b"%s: %s" % header for header in headers), b"\r\n"])


def _fault_in_head(version: str, headers: list[tuple[bytes, bytes]]) -> tuple[int, str] | None:
    """Return the refusal for a head that the parser accepts, but our limit or RFC 9112 (3.2 and 6.1) does not."""
    names = [name for name, _ in headers]
    if len(names) > _HEADERS_MAX:
        return _TOO_LARGE
    if version not in ("1.1", "1.0"):
        return 400, "A request must use HTTP/1.1 or HTTP/1.0."
    if names.count(b"host") > 1 or (version == "1.1" and b"host" not in names):
        return 400, "A request must have one Host header."
    if b"transfer-encoding" in names:
        codings = [value.strip().lower() for name, value in headers if name == b"transfer-encoding"]
        if codings != [b"chunked"] or version == "1.0":
            return 400, "Transfer-Encoding must be chunked, and needs HTTP/1.1."
    return None


async def _serve_http_1_0(app: Application, cycle: RequestResponseCycle, scope: Scope, receive: Receive, send: Send) -> None:
    """HTTP/1.0 has neither chunks nor `100 Continue`. A response without a length ends with the connection."""

    async def send_without_chunks(message: Message) -> None:
        if message["type"] == "http.response.body":
            cycle.expected_content_length = cycle.expected_content_length or len(message.get("body", b""))
        elif all(name.lower() != b"content-length" for name, _ in message.get("headers", ())):
            cycle.chunked_encoding = False
        await send(message)

    cycle.waiting_for_100_continue = False
    await app(scope, receive, send_without_chunks)
