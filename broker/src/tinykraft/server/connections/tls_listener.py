"""TLS of one listener: around the connections that it accepts, and around those to the same listener of other nodes.

Owns who a client is by its certificate. The handshakes of clients wait for each other and take their turns with other background
work, so a crowd of them delays no request by more than a slice. Leaves out: the stores (`certificates`).
"""

import asyncio
import logging
from collections import deque
from collections.abc import Iterator
from functools import partial

from tinykraft_wire.tls.subjects import subject_of

from tinykraft.clock.slices import Slices, WorkPool
from tinykraft.config import BrokerConfig
from tinykraft.network.tls import Side, TlsLayer
from tinykraft.principal import ANONYMOUS, Principal
from tinykraft.server.connections.connection import Connection
from tinykraft.server.security import principal_rules
from tinykraft.server.security.certificates import ListenerCertificates
from tinykraft.storage.port import Storage

log = logging.getLogger("tinykraft.tls")
# As much as a connection reads at once without TLS.
SCRATCH_BYTES = 1024 * 1024
# Nodes try again many times a second. After a failure the next handshake with that node waits, as it costs both milliseconds;
# and the same failure is logged once in a while.
BACKOFF_MS = 250
SAID_MS = 60_000


class TlsListener:
    """Applies the TLS settings of one listener. Raises ConfigError if its settings or stores cannot be used."""

    def __init__(self, name: str, config: BrokerConfig, slices: Slices, storage: Storage) -> None:
        self._name = name
        self._clock = clock = slices.clock
        self._certificates = certificates = ListenerCertificates(name, config, clock, storage)
        self._rules = principal_rules.PrincipalRules(config.listener_value(name, principal_rules.SETTING))
        # With SASL, the login says who a client is.
        self._names_clients = not config.security_protocol(name).uses_sasl
        scratch = memoryview(bytearray(SCRATCH_BYTES))
        self._accepting = Side(clock, scratch, certificates.server_context, WorkPool(slices, 1).add)
        self._backoff_until_ms: dict[str, int] = {}
        self._said: deque[tuple[int, str]] = deque()

    def reconfigure(self, config: BrokerConfig) -> None:
        self._certificates.reconfigure(config)

    def check(self, config: BrokerConfig) -> None:
        """Raises ConfigError if the stores of these settings would be refused."""
        self._certificates.check(config)

    def accepted(self, connection: Connection) -> asyncio.BufferedProtocol:
        """The protocol for a socket of this listener."""
        connection.in_handshake = True
        on_failure = partial(connection.abort, once=True)
        return TlsLayer(connection, self._accepting, on_failure, on_secured=partial(self._identify, connection))

    def connected(self, protocol: asyncio.BufferedProtocol, host: str, port: int) -> asyncio.BufferedProtocol:
        """The protocol for a socket to another node."""
        address = f"{host}:{port}"
        side = Side(self._clock, self._accepting.scratch, self._certificates.client_context, partial(self._take_step, address))
        return TlsLayer(protocol, side, partial(self._failed, address), host=host.strip("[]"))

    def _take_step(self, address: str, step: Iterator[None]) -> None:
        """The few handshakes with other nodes do not wait for those of clients."""
        due_ms = self._backoff_until_ms.get(address)
        if due_ms is not None and due_ms > self._clock.monotonic_ms():
            self._clock.call_at(due_ms, lambda: next(step, None))
        else:
            self._backoff_until_ms.pop(address, None)
            next(step, None)

    def _identify(self, connection: Connection, certificate: bytes | None) -> None:
        if certificate is None or not self._names_clients:
            connection.secured(ANONYMOUS)
            return
        try:
            subject = subject_of(certificate)
        except ValueError as error:
            connection.abort(str(error), once=True)
            return
        name = self._rules.name_of(subject)
        if name is None:
            connection.abort(f"no rule of {principal_rules.SETTING} applies to the subject {subject!r}", once=True)
        else:
            connection.secured(Principal(name))

    def _failed(self, address: str, reason: str) -> None:
        now, text = self._clock.monotonic_ms(), f"TLS with {address} on {self._name} has failed: {reason}"
        self._backoff_until_ms[address] = now + BACKOFF_MS
        while self._said and now - self._said[0][0] >= SAID_MS:
            self._said.popleft()
        if all(text != said for _, said in self._said):
            self._said.append((now, text))
            log.warning("%s", text)
