"""Wraps a listener's incoming connections, and outgoing ones to the same listener of other nodes, in TLS.

It also derives a client's principal from its certificate. Handshakes with clients run one at a time as time-sliced background
work, so that many of them do not delay requests. `security.certificates` loads the key store and trust store.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Iterator
from functools import partial

from tinykraft_wire.tls.subjects import subject_of

from tinykraft.clock.slices import Slices, WorkPool
from tinykraft.config import BrokerConfig
from tinykraft.config.security_changes import ADVICE_ON_STORED
from tinykraft.network.tls import Side, TlsLayer
from tinykraft.principal import ANONYMOUS, Principal
from tinykraft.server.connections.connection import Connection
from tinykraft.server.security import principal_rules
from tinykraft.server.security.certificates import ListenerCertificates
from tinykraft.storage.port import Storage

log = logging.getLogger("tinykraft.tls")
# The same size as one read of a connection without TLS.
SCRATCH_BYTES = 1024 * 1024
# Nodes reconnect many times a second, and a handshake costs both sides milliseconds of CPU. So after a failure the next handshake
# with that node is delayed, and the same failure is logged only once in `LOG_REPEAT_MS`.
BACKOFF_MS = 250
LOG_REPEAT_MS = 60_000


class TlsListener:
    """Applies the TLS settings of one listener. Raises ConfigError if its settings or stores cannot be used."""

    def __init__(self, name: str, config: BrokerConfig, slices: Slices, storage: Storage) -> None:
        self._name = name
        self._clock = clock = slices.clock
        self._certificates = certificates = ListenerCertificates(name, config, clock, storage)
        self._rules = principal_rules.PrincipalRules(config.listener_value(name, principal_rules.SETTING))
        # With SASL, the principal comes from the login instead.
        self._uses_certificate_names = not config.security_protocol(name).uses_sasl
        scratch = memoryview(bytearray(SCRATCH_BYTES))
        # A `Side` has what the TLS connections of one direction share. The pool of size 1 runs their handshake steps in turn.
        self._accepting = Side(clock, scratch, certificates.server_context, WorkPool(slices, 1).add)
        self._backoff_until_ms: dict[str, int] = {}  # By the other node's address.
        self._logged: deque[tuple[int, str]] = deque()  # (time, text) of the recently logged failures.

    def reconfigure(self, config: BrokerConfig) -> None:
        self._certificates.reconfigure(config)

    def require_certificates(self, *, required: bool) -> None:
        """From the next `reconfigure` on, demand client certificates also where the settings of the start do not."""
        self._certificates.requires_certificates = required
        if required:
            log.error("the listener %s has a stored ssl.client.auth that demands certificates: %s", self._name, ADVICE_ON_STORED)

    def check(self, config: BrokerConfig) -> None:
        """Raise ConfigError if the key store or trust store of these settings would be rejected."""
        self._certificates.check(config)

    def accepted(self, connection: Connection) -> asyncio.BufferedProtocol:
        """Wrap a connection that this listener has accepted in TLS."""
        connection.in_handshake = True
        on_failure = partial(connection.abort, once=True)
        return TlsLayer(connection, self._accepting, on_failure, on_secured=partial(self._identify, connection))

    def connected(self, protocol: asyncio.BufferedProtocol, host: str, port: int) -> asyncio.BufferedProtocol:
        """Wrap an outgoing connection to another node in TLS."""
        address = f"{host}:{port}"
        side = Side(self._clock, self._accepting.scratch, self._certificates.client_context, partial(self._take_step, address))
        return TlsLayer(protocol, side, partial(self._failed, address), host=host.strip("[]"))  # IPv6 addresses have brackets.

    def _take_step(self, address: str, step: Iterator[None]) -> None:
        """Run a one-step generator of a handshake with another node, after any backoff. It does not queue behind clients."""
        due_ms = self._backoff_until_ms.get(address)
        if due_ms is not None and due_ms > self._clock.monotonic_ms():
            self._clock.call_at(due_ms, lambda: next(step, None))
        else:
            self._backoff_until_ms.pop(address, None)
            next(step, None)

    def _identify(self, connection: Connection, certificate: bytes | None) -> None:
        if certificate is None or not self._uses_certificate_names:
            connection.secured(ANONYMOUS)
            return
        try:
            subject = subject_of(certificate)
        except ValueError as error:
            connection.abort(str(error), once=True)
            return
        name = self._rules.name_of(subject)  # Applies ssl.principal.mapping.rules.
        if name is None:
            connection.abort(f"no rule of {principal_rules.SETTING} applies to the subject {subject!r}", once=True)
        else:
            connection.secured(Principal(name))

    def _failed(self, address: str, reason: str) -> None:
        now, text = self._clock.monotonic_ms(), f"TLS with {address} on {self._name} has failed: {reason}"
        self._backoff_until_ms[address] = now + BACKOFF_MS
        while self._logged and now - self._logged[0][0] >= LOG_REPEAT_MS:
            self._logged.popleft()
        if all(text != logged for _, logged in self._logged):
            self._logged.append((now, text))
            log.warning("%s", text)
