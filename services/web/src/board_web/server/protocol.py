"""Limits the time and size of an HTTP request's head (request line and headers), against slow-client attacks.

Uvicorn waits for a head indefinitely, and counts silent connections towards its limit, so a few hundred would lock everybody out.
"""

import asyncio

from servicekit.rest.problems import RETRY_AFTER_SECONDS
from servicekit.telemetry.middleware import count_request
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

HEAD_SECONDS = 10.0
HEAD_BYTES_MAX = 64 * 1024


class BoundedHeadProtocol(HttpToolsProtocol):
    """Uvicorn's protocol for one connection, which is closed if a head exceeds HEAD_SECONDS or HEAD_BYTES_MAX."""

    _head_end: asyncio.TimerHandle | None = None  # The timer that closes the connection; set only while a head is awaited.
    _head_bytes = 0

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._begin_head()

    def data_received(self, data: bytes) -> None:
        super().data_received(data)
        self._head_bytes += len(data)
        if self._head_end is not None and self._head_bytes > HEAD_BYTES_MAX:
            self.transport.close()

    def on_message_begin(self) -> None:
        super().on_message_begin()
        if self._head_end is None:
            self._begin_head()

    def on_headers_complete(self) -> None:
        self._end_head()
        limit = self.limit_concurrency
        is_refused = limit is not None and max(len(self.connections), len(self.tasks)) >= limit  # Uvicorn's own test.
        super().on_headers_complete()
        if is_refused:
            count_request(self.scope["method"], 503)
            # Uvicorn answers with 503, but does not say when to come back.
            self.cycle.default_headers = [*self.cycle.default_headers, (b"retry-after", b"%d" % RETRY_AFTER_SECONDS)]

    def connection_lost(self, exc: Exception | None) -> None:
        self._end_head()
        super().connection_lost(exc)

    def _begin_head(self) -> None:
        self._head_bytes = 0
        self._head_end = self.loop.call_later(HEAD_SECONDS, self.transport.close)

    def _end_head(self) -> None:
        if self._head_end is not None:
            self._head_end.cancel()
            self._head_end = None
