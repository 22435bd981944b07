"""Logs a warning when a client requests a Kafka feature that this broker lacks (docs/adr/0056).

Each warning is logged once for each host and `client.id`, and at most `ENTRIES_MAX` of them in `FORGET_AFTER_MS`.
"""

import logging
from typing import Protocol

from tinykraft_wire.protocol.codec import MalformedMessage

from tinykraft.clock.port import Clock

log = logging.getLogger("tinykraft.connection")
ENTRIES_MAX = 1000
FORGET_AFTER_MS = 3_600_000
# A client id may be 32 kB long, so the log shows only this many characters.
CLIENT_ID_SHOWN = 100
STREAMS_GROUPS = "this broker does not support streams groups (KIP-1071); set group.protocol=classic"
DELEGATION_TOKENS = "this broker does not support delegation tokens; log in with SCRAM, OAUTHBEARER or a certificate"
SASL = "the client logs in, and this listener has no SASL; use a listener with SASL, or a security.protocol without"
TLS = "the client speaks TLS, and this listener does not; use a listener with SSL, or a security.protocol without"
ACLS = "No Authorizer is configured on the broker; ACLs need authorizer.class.name"
QUOTAS = "only producer_byte_rate and consumer_byte_rate have an effect on this broker; other quotas are stored for Apache Kafka"


class NotServed(MalformedMessage):
    """A request for an unsupported API or version. No response can be encoded for it, so its connection is closed."""


class Asker(Protocol):
    """The client that sent a request."""

    client_id: str | None
    client_host: str


class MissingFeatures:
    """Logs a warning, once for each client, when it requests a feature that this broker lacks."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._reported: set[tuple[str, str]] = set()
        self._since_ms = clock.monotonic_ms()

    def note(self, asker: Asker, what: str) -> None:
        """Log the warning unless it is a repeat. `what` names the missing feature and what the client can do instead."""
        text = f"refused {client_named(asker.client_id)} at {asker.client_host}: {what}"
        if self.is_first_report(asker.client_host, text):
            log.warning("%s", text)

    def is_first_report(self, host: str, text: str) -> bool:
        """Record the text for this host, and return whether it is new and should be logged."""
        if (host, text) in self._reported:
            return False
        if len(self._reported) >= ENTRIES_MAX:
            if self._clock.monotonic_ms() - self._since_ms < FORGET_AFTER_MS:
                return False
            self._reported, self._since_ms = set(), self._clock.monotonic_ms()
        self._reported.add((host, text))
        if len(self._reported) == ENTRIES_MAX:
            log.warning("%d clients have asked for what this broker lacks; more are not logged for up to an hour", ENTRIES_MAX)
        return True


def client_named(client_id: str | None) -> str:
    """Describe a client for the log. Its id is shortened and quoted, so that it cannot forge log lines."""
    return "a client without client.id" if client_id is None else f"client {client_id[:CLIENT_ID_SHOWN]!r}"
