"""Tells the operator, once for each client, what it has asked for and this broker lacks (docs/adr/0056).

A client is its host and its `client.id`. Bound: `ENTRIES_MAX` lines in `FORGET_AFTER_MS`.
"""

import logging
from typing import Protocol

from tinykraft_wire.protocol.codec import MalformedMessage

from tinykraft.clock.port import Clock

log = logging.getLogger("tinykraft.connection")
ENTRIES_MAX = 1000
FORGET_AFTER_MS = 3_600_000
# A client id may have 32 kB.
CLIENT_ID_SHOWN = 100
STREAMS_GROUPS = "this broker does not support streams groups (KIP-1071); set group.protocol=classic"
DELEGATION_TOKENS = "this broker does not support delegation tokens; log in with SCRAM, OAUTHBEARER or a certificate"
SASL = "the client logs in, and this listener has no SASL; use a listener with SASL, or a security.protocol without"
TLS = "the client speaks TLS, and this listener does not; use a listener with SSL, or a security.protocol without"
ACLS = "No Authorizer is configured on the broker; ACLs need authorizer.class.name"
QUOTAS = "only producer_byte_rate and consumer_byte_rate have an effect on this broker; other quotas are stored for Apache Kafka"


class NotServed(MalformedMessage):
    """A request for something missing that cannot be answered, so its connection is closed."""


class Asker(Protocol):
    """Who has sent a request."""

    client_id: str | None
    client_host: str


class MissingFeatures:
    """Logs a warning, once for each client, when it requests a feature that this broker lacks."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._said: set[tuple[str, str]] = set()
        self._since_ms = clock.monotonic_ms()

    def note(self, asker: Asker, what: str) -> None:
        """`what` says what is missing, and what the client can do instead."""
        text = f"refused {client_named(asker.client_id)} at {asker.client_host}: {what}"
        if self.is_first_report(asker.client_host, text):
            log.warning("%s", text)

    def is_first_report(self, host: str, text: str) -> bool:
        """Whether this is to be logged; from then on it is not."""
        if (host, text) in self._said:
            return False
        if len(self._said) >= ENTRIES_MAX:
            if self._clock.monotonic_ms() - self._since_ms < FORGET_AFTER_MS:
                return False
            self._said, self._since_ms = set(), self._clock.monotonic_ms()
        self._said.add((host, text))
        if len(self._said) == ENTRIES_MAX:
            log.warning("%d clients have asked for what this broker lacks; more are not logged for up to an hour", ENTRIES_MAX)
        return True


def client_named(client_id: str | None) -> str:
    """A client in a line of the log, whatever its id holds."""
    return "a client without client.id" if client_id is None else f"client {client_id[:CLIENT_ID_SHOWN]!r}"
