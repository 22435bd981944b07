"""Defines `ClientConnection`, with which one node sends requests to another. It does the I/O and timing for an `Exchange`.

`Exchange` is the Kafka client protocol without I/O; `Network` and `Clock` are real or simulated. The connection opens on the
first request, and reopens on the first request after it was lost. It has one timer, set at or before its earliest deadline. The
timer stays when a response arrives, so that a follower does not set one for each fetch. A connection attempt ends after
`connect_ms`, or earlier if all requests that wait for it have timed out.
"""

import asyncio
import logging
from collections.abc import Callable
from dataclasses import dataclass

from tinykraft_wire.client.exchange import IN_FLIGHT_MAX, Exchange, Login, LoginFailed, OnDone
from tinykraft_wire.protocol.message import Request

from tinykraft.clock.port import Clock, Timer
from tinykraft.network.port import Network

log = logging.getLogger("tinykraft.connection")
SCRATCH_BYTES = 64 << 10
# Kafka's socket.connection.setup.timeout.ms.
CONNECT_MS = 10_000
# The connect timeout between nodes is short: when a network partition heals, a new attempt succeeds but an old one may hang.
PEER_CONNECT_MS = 2_000
# Nodes retry many times a second, so a rejected login is logged only once in this interval.
REFUSAL_EVERY_MS = 60_000


@dataclass(frozen=True)
class LinkSecurity:
    """The TLS and SASL set-up for one listener of other nodes. `tls(protocol, host, port)` wraps a protocol in TLS."""

    tls: Callable[[asyncio.BufferedProtocol, str, int], asyncio.BufferedProtocol] | None = None
    login: Login | None = None


UNSECURED = LinkSecurity()


class _Link(asyncio.BufferedProtocol):
    """One TCP connection. A reconnect creates a new object, so late events of the old connection cannot affect it."""

    def __init__(self, owner: "ClientConnection", exchange: Exchange, connect_by_ms: int) -> None:
        self.exchange = exchange
        self.connect_by_ms = connect_by_ms
        self.transport: asyncio.Transport | None = None
        self._owner = owner
        self._scratch = memoryview(bytearray(SCRATCH_BYTES))
        self._reads_into_scratch = True

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport  # type: ignore[assignment]
        if self.exchange.failure is not None:
            transport.close()
            return
        self._owner.opened(self)

    def get_buffer(self, sizehint: int) -> memoryview:
        room = self.exchange.room  # The buffer of a partly received response, if any; reading into it saves a copy.
        self._reads_into_scratch = room is None
        return self._scratch if room is None else room

    def buffer_updated(self, nbytes: int) -> None:
        try:
            if self._reads_into_scratch:
                self.exchange.receive(self._scratch[:nbytes])
            else:
                self.exchange.filled(nbytes)
            self._owner.progressed(self)
        except OSError as error:
            # The event loop would take an OSError for a socket error, and log nothing.
            raise RuntimeError(f"failed to handle a response: {error}") from error

    def connection_lost(self, exc: Exception | None) -> None:
        self.transport = None
        self._owner.lost(self, f"connection lost: {exc}" if exc else "the other side closed the connection")

    def write(self) -> None:
        if self.transport is not None:
            output = self.exchange.take_output()
            if output:
                self.transport.writelines(output)


class ClientConnection:
    """Sends requests to one address. `on_lost` gets the reason each time a connection fails, or ends without `close`."""

    def __init__(
        self,
        network: Network,
        clock: Clock,
        host: str,
        port: int,
        client_id: str,
        *,
        on_lost: Callable[[str], None] = lambda reason: None,
        in_flight_max: int = IN_FLIGHT_MAX,
        connect_ms: int = CONNECT_MS,
        reuse_buffer: bool = False,
        security: LinkSecurity = UNSECURED,
    ) -> None:
        self._network = network
        self._clock = clock
        self._address = (host, port)
        self._client_id = client_id
        self._on_lost = on_lost
        self._in_flight_max = in_flight_max
        self._connect_ms = connect_ms
        self._reuse_buffer = reuse_buffer
        self._security = security
        self._link: _Link | None = None
        self._timer: Timer | None = None
        self._timer_at_ms = 0
        self._closed = False
        self._refusal_due_ms: int | None = None

    @property
    def connected(self) -> bool:
        """Whether the broker has reported its API versions, so that requests can be sent."""
        return self._link is not None and self._link.exchange.ready

    def submit(
        self, request: Request, timeout_ms: int, on_done: OnDone, *, version_max: int | None = None, answered: bool = True
    ) -> None:
        """Send a request. `on_done` gets the response or a `RequestFailed`, exactly once. `answered` is False for acks=0."""
        if self._closed:
            raise RuntimeError(f"the connection to {self._address[0]}:{self._address[1]} is closed")
        link = self._link or self._open()
        deadline_ms = self._clock.monotonic_ms() + timeout_ms
        link.exchange.submit(request, deadline_ms, on_done, version_max=version_max, answered=answered)
        self.progressed(link)
        self._wake_by(link, deadline_ms)

    def close(self) -> None:
        """Close the connection for good, and fail the pending requests."""
        self._closed = True
        if self._link is not None:
            self._drop(self._link, "this side closed the connection")

    # Called by `_Link`.

    def opened(self, link: _Link) -> None:
        link.exchange.start(self._clock.monotonic_ms())
        self.progressed(link)
        self._wake_by(link, link.exchange.next_deadline())

    def progressed(self, link: _Link) -> None:
        """Write the pending output, or drop the link if it has failed."""
        if link.exchange.failure is not None:
            if isinstance(link.exchange.failure, LoginFailed):
                self._log_refusal(link.exchange.failure)
            self._drop(link, str(link.exchange.failure))
            return
        link.write()

    def lost(self, link: _Link, reason: str) -> None:
        self._drop(link, reason)

    def _log_refusal(self, failure: LoginFailed) -> None:
        now = self._clock.monotonic_ms()
        if self._refusal_due_ms is None or now >= self._refusal_due_ms:
            self._refusal_due_ms = now + REFUSAL_EVERY_MS
            log.error("%s cannot log in at %s:%d: %s", self._client_id, *self._address, failure)

    def _open(self) -> _Link:
        exchange = Exchange(
            self._client_id,
            in_flight_max=self._in_flight_max,
            reuse_buffer=self._reuse_buffer,
            login=self._security.login,
            now_ms=self._clock.monotonic_ms,
        )
        link = self._link = _Link(self, exchange, self._clock.monotonic_ms() + self._connect_ms)
        host, port = self._address
        tls = self._security.tls
        self._network.connect(
            host,
            port,
            lambda: tls(link, host, port) if tls else link,
            lambda error: self._drop(link, f"cannot connect to {host}:{port}: {error}"),
        )
        return link

    def _drop(self, link: _Link, reason: str) -> None:
        current = self._link is link
        if current:
            self._link = None
            if self._timer is not None:
                self._timer.cancel()
                self._timer = None
        link.exchange.fail(reason)
        if link.transport is not None:
            link.transport.abort()
            link.transport = None
        if current and not self._closed:
            self._on_lost(reason)

    def _wake_by(self, link: _Link, deadline_ms: int | None) -> None:
        """Make sure that the timer fires no later than `deadline_ms`."""
        if link is not self._link or deadline_ms is None:
            return
        if link.transport is None:
            deadline_ms = min(deadline_ms, link.connect_by_ms)
        if self._timer is not None:
            if self._timer_at_ms <= deadline_ms:
                return
            self._timer.cancel()
        self._timer_at_ms = deadline_ms
        self._timer = self._clock.call_at(deadline_ms, lambda: self._on_timer(link))

    def _on_timer(self, link: _Link) -> None:
        self._timer = None
        now = self._clock.monotonic_ms()
        link.exchange.on_deadline(now)
        if link.transport is None and (link.exchange.next_deadline() is None or link.connect_by_ms <= now):
            host, port = self._address
            self._drop(link, f"cannot connect to {host}:{port} in time")
            return
        self.progressed(link)
        self._wake_by(link, link.exchange.next_deadline())
