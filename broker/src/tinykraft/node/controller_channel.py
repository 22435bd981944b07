"""Sends requests to the active controller: directly if this node leads the quorum, and otherwise over the network.

Clients' requests are forwarded in an Envelope with their principal and host, and are retried during a controller failover until
they time out. Requests for topics that this broker creates for itself are retried too, but have no Envelope, since they need the
broker's own permissions. `OWN_REQUESTS` are sent once, and their sender decides on retries. Responses arrive in the order of the
requests, so heartbeats, ISR changes and clients have separate connections (`Line`) and cannot delay each other. Source:
``NodeToControllerChannelManager``, ``ForwardingManager``, KIP-590.
"""

import logging
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Any

from tinykraft_wire.client.exchange import Outcome, RequestFailed, response_class
from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header, response_header_size
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest
from tinykraft_wire.protocol.messages.alter_partition import AlterPartitionRequest
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest
from tinykraft_wire.protocol.messages.controller_registration import ControllerRegistrationRequest
from tinykraft_wire.protocol.messages.envelope import DefaultPrincipalData, EnvelopeRequest, EnvelopeResponse

from tinykraft.client import PEER_CONNECT_MS, UNSECURED, ClientConnection, LinkSecurity
from tinykraft.clock.port import Clock
from tinykraft.controller.manager import ControllerManager, is_undecided, refuse
from tinykraft.network.port import Network
from tinykraft.principal import Caller, address_of
from tinykraft.raft.driver import RaftDriver

log = logging.getLogger("tinykraft.node")
LIVENESS_REQUESTS = (BrokerRegistrationRequest, BrokerHeartbeatRequest)
OWN_REQUESTS = (*LIVENESS_REQUESTS, AlterPartitionRequest, AllocateProducerIdsRequest, ControllerRegistrationRequest)
OWN_TIMEOUT_MS = 4_000
FORWARD_TIMEOUT_MS = 30_000
RETRY_MS = 50
# `User:ANONYMOUS` at 127.0.0.1, as `_sender` encodes it: version 0, two strings with their length + 1, and no tagged fields.
ANONYMOUS = b"\0\0\x05User\x0aANONYMOUS\0\0"
ANONYMOUS_HOST = b"\x7f\x00\x00\x01"
# The stand-in for a host without an IP address, as in the simulation.
NO_ADDRESS = bytes(4)
PRINCIPAL_VERSION = 0
MAY_NOT_FORWARD = "the controller does not let this broker forward requests; name the broker's principal in super.users"
OnDone = Callable[[Any], None]


class Line(Enum):
    LIVENESS = "liveness"
    OWN = "own"
    CLIENTS = "clients"


class ControllerChannel:
    """`addresses` has the controller listeners by node id, and may change. `on_lost(node_id)` reports a lost connection."""

    def __init__(
        self,
        network: Network,
        clock: Clock,
        addresses: Mapping[int, tuple[str, int]],
        *,
        driver: RaftDriver,
        local: ControllerManager,
        client_id: str,
        on_lost: Callable[[int], None],
        security: LinkSecurity = UNSECURED,
    ) -> None:
        self._network = network
        self._security = security
        self._clock = clock
        self._addresses = addresses
        self._driver = driver
        self._local = local
        self._client_id = client_id
        self._on_lost = on_lost
        self._connections: dict[tuple[int, tuple[str, int], Line], ClientConnection] = {}
        self._stopped = False

    def submit(self, request: Request, version: int, on_done: OnDone, caller: Caller | None = None) -> None:
        """Call `on_done` once with the response, which says NOT_CONTROLLER or REQUEST_TIMED_OUT if no controller handled it."""
        if isinstance(request, OWN_REQUESTS):
            self._ask(request, version, on_done)
            return
        # The controller decides what a timeout of 0 means for each request, so such a request needs time to reach it.
        timeout_ms = max(getattr(request, "timeout_ms", FORWARD_TIMEOUT_MS), 0) or OWN_TIMEOUT_MS
        _Forwarding(self, self._clock, request, version, timeout_ms=timeout_ms, on_done=on_done, caller=caller).attempt()

    def follow(self, leader_id: int) -> None:
        """Close the connections to former leaders, which fails the requests that wait on them."""
        for key in [key for key in self._connections if key[:2] != (leader_id, self._addresses.get(leader_id))]:
            self._connections.pop(key).close()

    def stop(self) -> None:
        self._stopped = True
        for connection in self._connections.values():
            connection.close()

    def _ask(self, request: Request, version: int, on_done: OnDone) -> None:
        """Send a request once, to the present leader."""
        if self._local.active:
            self._local.submit(request, version, on_done)
            return
        connection = self._connection(Line.LIVENESS if isinstance(request, LIVENESS_REQUESTS) else Line.OWN)
        if connection is None:
            on_done(refuse(request, ErrorCode.NOT_CONTROLLER))
            return

        def on_response(outcome: Outcome) -> None:
            on_done(refuse(request, ErrorCode.NOT_CONTROLLER) if isinstance(outcome, RequestFailed) else outcome)

        connection.submit(request, OWN_TIMEOUT_MS, on_response, version_max=version)

    def forward(self, request: Request, version: int, timeout_ms: int, on_done: OnDone, caller: Caller | None = None) -> None:
        """Make one attempt to forward a request. It fails with NOT_CONTROLLER if there is no leader, or it does not respond."""
        if self._local.active:
            self._local.submit(request, version, on_done, caller)
            return
        connection = self._connection(Line.CLIENTS)
        if connection is None:
            on_done(refuse(request, ErrorCode.NOT_CONTROLLER))
            return

        def on_response(outcome: Outcome) -> None:
            on_done(_opened(request, version, outcome))

        if caller is None:
            connection.submit(request, timeout_ms, on_response, version_max=version)
        else:
            connection.submit(_envelope(request, version, caller.client_id, *_sender(caller)), timeout_ms, on_response)

    def _connection(self, line: Line) -> ClientConnection | None:
        leader_id = self._driver.leader_id
        address = self._addresses.get(leader_id)
        if self._stopped or address is None or self._driver.is_leader:
            return None
        key = leader_id, address, line
        if key not in self._connections:
            self._connections[key] = ClientConnection(
                self._network,
                self._clock,
                *address,
                self._client_id,
                on_lost=lambda reason: self._on_lost(leader_id),
                connect_ms=PEER_CONNECT_MS,
                security=self._security,
            )
        return self._connections[key]


class _Forwarding:
    """Retries one client request until the response is something other than NOT_CONTROLLER, or the time is up."""

    def __init__(
        self,
        channel: ControllerChannel,
        clock: Clock,
        request: Request,
        version: int,
        *,
        timeout_ms: int,
        on_done: OnDone,
        caller: Caller | None,
    ) -> None:
        self._caller = caller
        self._channel = channel
        self._clock = clock
        self._request = request
        self._version = version
        self._deadline_ms = clock.monotonic_ms() + max(timeout_ms, 0)
        self._on_done = on_done

    def attempt(self) -> None:
        left_ms = max(self._deadline_ms - self._clock.monotonic_ms(), 1)
        self._channel.forward(self._request, self._version, left_ms, self._on_response, self._caller)

    def _on_response(self, response: Response) -> None:
        if not is_undecided(response):
            self._on_done(response)
        elif self._clock.monotonic_ms() + RETRY_MS >= self._deadline_ms:
            self._on_done(refuse(self._request, ErrorCode.REQUEST_TIMED_OUT))
        else:
            self._clock.call_at(self._clock.monotonic_ms() + RETRY_MS, self.attempt)


def _sender(caller: Caller) -> tuple[bytes, bytes]:
    """Encode a client's principal and address for an Envelope. Source: ``DefaultKafkaPrincipalBuilder.serialize``."""
    data = DefaultPrincipalData(type=caller.principal.type, name=caller.principal.name)
    principal = PRINCIPAL_VERSION.to_bytes(2) + b"".join(codec.encode(data, PRINCIPAL_VERSION))
    address = address_of(caller.client_host)
    return principal, NO_ADDRESS if address is None else address.packed


def _envelope(
    request: Request, version: int, client_id: str | None, principal: bytes = ANONYMOUS, address: bytes = ANONYMOUS_HOST
) -> EnvelopeRequest:
    cls = type(request)
    header = encode_request_header(RequestHeader(cls.API_KEY, version, 0, client_id), flexible=cls.is_flexible(version))
    body = b"".join(bytes(part) for part in codec.encode(request, version))
    return EnvelopeRequest(request_data=bytes(header) + body, request_principal=principal, client_host_address=address)


def _opened(request: Request, version: int, outcome: Outcome) -> Response:
    """Return the response inside an Envelope response, or an error response if the forwarding failed."""
    if isinstance(outcome, RequestFailed):
        return refuse(request, ErrorCode.NOT_CONTROLLER)
    if not isinstance(outcome, EnvelopeResponse):
        return outcome
    if outcome.error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
        # It is this broker that lacks a permission, so the client must not get an authorization error.
        return refuse(request, ErrorCode.UNKNOWN_SERVER_ERROR, MAY_NOT_FORWARD)
    if outcome.error_code != ErrorCode.NONE or outcome.response_data is None:
        return refuse(request, error_of(outcome.error_code))
    cls = type(request)
    start = response_header_size(cls.API_KEY, flexible=cls.is_flexible(version))
    return codec.decode(response_class(cls), version, outcome.response_data, start)
