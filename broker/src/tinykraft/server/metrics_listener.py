"""A minimal HTTP server that exposes a node's metrics to Prometheus at `GET /metrics`.

Each connection serves one request, and is closed after `CONNECTION_MS` whatever its client does. The page is cached for
`TEXT_MS`. There is no TLS, authentication or keep-alive.
"""

import asyncio
import logging
import re
from collections.abc import Callable, Collection

from tinykraft.clock.port import Clock, Timer
from tinykraft.metrics import CONTENT_TYPE
from tinykraft.network.port import Network

log = logging.getLogger("tinykraft.metrics")
PATH = "/metrics"
# A connection beyond this limit closes the oldest one.
CONNECTIONS_MAX = 20
REQUEST_BYTES_MAX = 8 * 1024
CONNECTION_MS = 10_000
TEXT_MS = 500
END = b"\r\n\r\n"  # the blank line that ends the headers of a request
# Finds a domain name in the Host header. An address, or a name without a dot such as a container's, belongs to no other site.
_DOMAIN = re.compile(r"\r\nhost:[ \t]*(?![\d.]+(?::|\s|$))([^\s:\[.]*\.[^\s:]*)")


class MetricsListener:
    """Serves `GET /metrics` once `accept` is called. It binds its port at once, and raises OSError if that fails.

    With `hosts`, it refuses every other domain name, under which another site's page could read the metrics (DNS rebinding).
    """

    def __init__(
        self, network: Network, clock: Clock, host: str, port: int, make_text: Callable[[], str], *, hosts: Collection[str] = ()
    ) -> None:
        self.clock = clock
        self.hosts = hosts
        self._make_text = make_text
        self._text = ""
        # When the cached page was rendered; None before the first request.
        self._made_ms: int | None = None
        self._connections: dict[MetricsConnection, None] = {}  # an ordered set, oldest first
        self._listener = network.listen(host, port, lambda: MetricsConnection(self))

    @property
    def url(self) -> str:
        host, port = self._listener.host, self._listener.port
        return f"http://{f'[{host}]' if ':' in host else host}:{port}{PATH}"

    def accept(self) -> None:
        self._listener.accept()

    def close(self) -> None:
        self._listener.close()
        for connection in list(self._connections):
            connection.abort()

    def opened(self, connection: "MetricsConnection") -> None:
        self._connections[connection] = None
        if len(self._connections) > CONNECTIONS_MAX:
            next(iter(self._connections)).abort()

    def lost(self, connection: "MetricsConnection") -> None:
        self._connections.pop(connection, None)

    def text(self) -> str:
        now = self.clock.monotonic_ms()
        if self._made_ms is None or now - self._made_ms >= TEXT_MS:
            self._text, self._made_ms = self._make_text(), now
        return self._text


class MetricsConnection(asyncio.BufferedProtocol):
    """Reads one HTTP request, writes the response and closes the connection."""

    SERVES_ONE_CLIENT = True  # So a bug here does not stop the node (`node.fault_handler`).

    def __init__(self, listener: MetricsListener) -> None:
        self._listener = listener
        self._buffer = bytearray(REQUEST_BYTES_MAX)
        self._filled = 0
        self._transport: asyncio.Transport | None = None
        self._timer: Timer | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport  # type: ignore[assignment]
        clock = self._listener.clock
        self._timer = clock.call_at(clock.monotonic_ms() + CONNECTION_MS, self.abort)
        self._listener.opened(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        if self._timer is not None:
            self._timer.cancel()
        self._listener.lost(self)

    def abort(self) -> None:
        self._listener.lost(self)
        if self._transport is not None:
            self._transport.abort()

    def get_buffer(self, sizehint: int) -> memoryview:
        return memoryview(self._buffer)[self._filled :]

    def buffer_updated(self, nbytes: int) -> None:
        self._filled += nbytes
        if self._transport is None or self._transport.is_closing():
            return
        end = self._buffer.find(END, 0, self._filled)
        if end >= 0:
            self._transport.write(self._response_to(bytes(self._buffer[:end])))
        elif self._filled == REQUEST_BYTES_MAX:
            self._transport.write(_response("431 Request Header Fields Too Large", f"more than {REQUEST_BYTES_MAX} bytes\n"))
        else:
            return
        self._transport.close()

    def _response_to(self, request: bytes) -> bytes:
        words = request.partition(b"\r\n")[0].decode("latin-1").split(" ")
        if len(words) != 3 or not words[2].startswith("HTTP/1."):
            return _response("400 Bad Request", "this is no HTTP/1 request\n")
        domain = _DOMAIN.search(request.decode("latin-1").lower())
        if self._listener.hosts and domain and domain[1] not in self._listener.hosts:
            return _response("400 Bad Request", "the Host header's name is not allowed; add it to TINYKRAFT_METRICS_HOSTS\n")
        method, target, _ = words
        if target.partition("?")[0] != PATH:
            return _response("404 Not Found", f"the metrics are at {PATH}\n")
        if method != "GET":
            return _response("405 Method Not Allowed", "only GET is allowed\n", "Allow: GET\r\n")
        try:
            text = self._listener.text()
        except Exception:
            # A bug in the metrics must not stop the node.
            log.exception("the metrics could not be read")
            return _response("500 Internal Server Error", "the log of the broker says why\n")
        return _response("200 OK", text, f"Content-Type: {CONTENT_TYPE}\r\n")


def _response(status: str, text: str, headers: str = "Content-Type: text/plain; charset=utf-8\r\n") -> bytes:
    body = text.encode()
    return f"HTTP/1.1 {status}\r\n{headers}Content-Length: {len(body)}\r\nConnection: close\r\n\r\n".encode() + body
