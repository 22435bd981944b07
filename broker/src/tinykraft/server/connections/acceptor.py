"""Accepts a node's connections, holds the state that they share, and periodically closes idle and stalled ones.

Connections from other nodes (`is_peer`) may stay idle, because the other node would take their closing for this node's death.
"""

import asyncio
import logging
from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING

from tinykraft.clock.port import Clock, next_tick_ms
from tinykraft.config import BrokerConfig
from tinykraft.metrics import RequestMetrics
from tinykraft.network.port import Listener, Network
from tinykraft.server.api_table import BROKER, CONTROLLER
from tinykraft.server.connections.connection import FRAME_MS, WRITE_STALL_MS, Connection
from tinykraft.server.quotas.connection_quotas import ConnectionQuotas
from tinykraft.server.quotas.request_budget import Budget
from tinykraft.server.services import NodeServices

if TYPE_CHECKING:
    from tinykraft.server.connections.authentication import SaslListener
    from tinykraft.server.connections.tls_listener import TlsListener

log = logging.getLogger("tinykraft.connection")
# The size of the read buffer that all connections share. It fits eight batches of 128 kB, so most requests arrive in one read,
# and their responses go out together. Clients send batches of that size at full speed.
SCRATCH_BYTES = 1024 * 1024
SWEEP_MS = 1000  # The interval of the sweep, which looks for connections to close.
# Hostile clients must not flood the log, so closings beyond this number in one sweep are only counted.
CLOSING_LINES_PER_SWEEP = 10


class Acceptor:
    """Owns all connections of a node. `tls` and `sasl` map the names of secured listeners to their security settings."""

    def __init__(
        self,
        config: BrokerConfig,
        clock: Clock,
        network: Network,
        services: NodeServices,
        *,
        tls: "Mapping[str, TlsListener] | None" = None,
        sasl: "Mapping[str, SaslListener] | None" = None,
    ) -> None:
        self._tls = tls or {}
        self.sasl = sasl or {}
        self.config = config
        self.clock = clock
        self.services = services
        self.budget = Budget(config.queued_max_request_bytes)  # The memory for requests that are being received or are queued.
        self.requests = RequestMetrics()
        self.scratch = memoryview(bytearray(SCRATCH_BYTES))
        self.connections: dict[Connection, None] = {}
        self.listeners: dict[str, Listener] = {}
        self.network = network
        self._quotas = ConnectionQuotas(config, network.connections_max)
        self._closing_lines = 0  # Closings since the last sweep, and below, those of them that were not logged.
        self._closing_unlogged = 0

    def reconfigure(self, config: BrokerConfig) -> None:
        """Apply new connection limits from the next sweep on, and new certificates to new connections."""
        self._quotas = ConnectionQuotas(config, self.network.connections_max)
        for listener in self._tls.values():
            listener.reconfigure(config)

    def listen(self) -> None:
        """Bind every listener. Raises OSError, naming the address, if one is in use."""
        for endpoint in self.config.listeners:
            factory = partial(self._protocol, endpoint.name)
            self.listeners[endpoint.name] = self.network.listen(self.config.bound_host(endpoint), endpoint.port, factory)
        self.clock.call_at(self.clock.monotonic_ms() + SWEEP_MS, self._sweep)

    def _protocol(self, name: str) -> asyncio.BufferedProtocol:
        sasl = self.sasl[name] if self.config.security_protocol(name).uses_sasl else None
        connection = Connection(self, name, self._kind(name), sasl)
        return self._tls[name].accepted(connection) if self.config.security_protocol(name).uses_tls else connection

    def _kind(self, name: str) -> str:
        return CONTROLLER if name in self.config.controller_listener_names else BROKER

    def accept(self, kind: str) -> None:
        """Start serving on the listeners of a kind: connections made since `listen` have waited in the backlog."""
        for name, listener in self.listeners.items():
            if self._kind(name) == kind:
                listener.accept()

    def stop_listening(self) -> None:
        for listener in self.listeners.values():
            listener.close()
        self.listeners.clear()

    def close_all(self) -> None:
        for connection in list(self.connections):
            connection.close()

    def opened(self, connection: Connection) -> None:
        self.connections[connection] = None
        self._quotas.opened(self.connections, self.clock.monotonic_ms())

    def closed(self, connection: Connection) -> None:
        self.connections.pop(connection, None)

    def log_closing(self, host: str, listener: str, reason: str, *, once: bool = False) -> None:
        """Log why a connection is closed, subject to the rate limit. With `once`, log each host and reason only once."""
        if once and self._closing_lines < CLOSING_LINES_PER_SWEEP and not self.services.missing.is_first_report(host, reason):
            return
        self._closing_lines += 1
        if self._closing_lines <= CLOSING_LINES_PER_SWEEP:
            log.warning("closing the connection from %s on %s: %s", host, listener, reason)
        else:
            self._closing_unlogged += 1

    def _sweep(self) -> None:
        if self._closing_unlogged:
            log.warning("closed %d more connections", self._closing_unlogged)
        self._closing_lines = self._closing_unlogged = 0
        now = self.clock.monotonic_ms()
        self._quotas.enforce(self.connections, now)  # Close the connections that exceed the limits.
        for connection in list(self.connections):
            # Since when writes are blocked, and a request is incomplete. `transfer` sends files; `is_held`: we paused reading.
            stalled, frame = connection.stalled_since_ms, connection.frame_since_ms
            if stalled is not None and now - stalled > WRITE_STALL_MS:
                connection.abort(f"client did not read for {WRITE_STALL_MS} ms")
            elif connection.transfer is not None and now - connection.transfer.progress_ms > self.config.connections_max_idle_ms:
                connection.abort(f"client did not read for connections.max.idle.ms={self.config.connections_max_idle_ms}")
            elif frame is not None and now - frame > FRAME_MS and not connection.is_held:
                connection.abort(f"client did not finish a request within {FRAME_MS} ms")
            elif self.budget.is_contended and connection.is_slow(now):
                connection.abort("client sends a large request slowly while others wait for memory (queued.max.request.bytes)")
            elif connection.is_peer or connection.awaits_response:
                continue
            elif now - connection.last_active_ms > self.config.connections_max_idle_ms:
                # This is no warning, because clients keep connections that they rarely need.
                text = "closing the connection from %s on %s: client was idle for connections.max.idle.ms=%d"
                log.info(text, connection.client_host, connection.listener_name, self.config.connections_max_idle_ms)
                connection.drop()
        if self.listeners:
            self.clock.call_at(next_tick_ms(self.clock, SWEEP_MS), self._sweep)
