"""Sends requests to other brokers by node id: transaction markers, requests to coordinators, and share group state.

A broker handles the requests of a connection one at a time, so each kind of request has its own connection, with one request in
flight. Those that queue up meanwhile are merged into one, and each sender gets its own part of the response. A request to this
node goes straight to its handler. The sender retries after a failure, because only the sender can tell which broker leads its
partition by then. Source: ``InterBrokerSendThread``.
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from tinykraft_wire.client.exchange import ConnectionFailed, OnDone, Outcome, RequestFailed
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.message import Request, Response

from tinykraft.client import PEER_CONNECT_MS, UNSECURED, ClientConnection, LinkSecurity
from tinykraft.clock.port import Clock
from tinykraft.config import BrokerConfig
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.network.port import Network

# The most requests of one kind that may wait for one broker, and that are merged into one.
WAITING_MAX, MERGED_MAX = 10_000, 100
RunLocally = Callable[[Request, OnDone], None]


class Purpose(NamedTuple):
    """A kind of request, and how to merge it. `items` names the request's list field, or is "" if this kind is never merged.

    `results` names the response's list field, and `key` the field that pairs a result with its item.
    """

    name: str
    items: str
    results: str
    key: str
    timeout_ms: int


PURPOSES: dict[int, Purpose] = {
    ApiKey.WRITE_TXN_MARKERS: Purpose("txn-markers", "markers", "markers", "producer_id", 30_000),
    ApiKey.ADD_PARTITIONS_TO_TXN: Purpose("txn-verifier", "transactions", "results_by_transaction", "transactional_id", 10_000),
    ApiKey.INITIALIZE_SHARE_GROUP_STATE: Purpose("share-initialize", "", "", "", 10_000),
    ApiKey.READ_SHARE_GROUP_STATE: Purpose("share-read", "", "", "", 10_000),
    ApiKey.WRITE_SHARE_GROUP_STATE: Purpose("share-write", "", "", "", 10_000),
    ApiKey.DELETE_SHARE_GROUP_STATE: Purpose("share-delete", "", "", "", 10_000),
    ApiKey.READ_SHARE_GROUP_STATE_SUMMARY: Purpose("share-summary", "", "", "", 10_000),
    ApiKey.LIST_OFFSETS: Purpose("share-lag", "", "", "", 10_000),
}


class _PendingRequest(NamedTuple):
    """One sender's request, and the keys of its items."""

    request: Request
    keys: set[Any]
    on_done: OnDone


class Peers:
    """The connections to other brokers. `run_locally(request, on_done)` passes a request to this node's own handler."""

    def __init__(
        self,
        config: BrokerConfig,
        network: Network,
        clock: Clock,
        metadata: MetadataPublisher,
        run_locally: RunLocally,
        *,
        security: LinkSecurity = UNSECURED,
    ) -> None:
        self._config = config
        self._network = network
        self._security = security
        self._clock = clock
        self._run_locally = run_locally
        self._metadata = metadata
        self._lines: dict[tuple[int, int], _Line] = {}  # By node id and API key.
        self._stopped = False

    def send(self, node_id: int, request: Request, on_done: OnDone) -> None:
        """Send a request once, in the newest version that both brokers support.

        `on_done` gets the response or a `RequestFailed`. It is called once, in a later turn of the loop, and never after `stop`.
        """
        respond = partial(self._unless_stopped, on_done)
        if node_id == self._config.node_id:
            self._clock.call_soon(partial(self._unless_stopped, self._run_locally, request, respond))
        elif (line := self._lines.get((node_id, request.API_KEY)) or self._open(node_id, request.API_KEY)) is None:
            self._clock.call_soon(partial(respond, ConnectionFailed(f"broker {node_id} is not alive")))
        else:
            line.add(request, respond)

    def follow(self, before: MetadataImage, after: MetadataImage) -> None:
        """On a metadata change, close the connections to brokers that were fenced (considered dead) or have restarted."""
        for key in list(self._lines) if after.brokers is not before.brokers else ():
            old, new = before.brokers.get(key[0]), after.brokers.get(key[0])
            if old is None or new is None or new.fenced or new.epoch != old.epoch:
                # Close later: the failed senders look for a new leader, and other subscribers may not have this image yet.
                self._clock.call_soon(self._lines.pop(key).close)

    def stop(self) -> None:
        self._stopped = True
        while self._lines:
            self._lines.popitem()[1].close()

    def _unless_stopped(self, call: Callable[..., None], *arguments: object) -> None:
        if not self._stopped:
            call(*arguments)

    def _open(self, node_id: int, api_key: int) -> "_Line | None":
        known = None if self._stopped else self._metadata.image.brokers.get(node_id)
        endpoint = known.endpoint(self._config.inter_broker_listener_name) if known is not None and not known.fenced else None
        if endpoint is None:
            return None
        purpose = PURPOSES[api_key]
        client_id = f"broker-{self._config.node_id}-{purpose.name}"
        connection = ClientConnection(
            self._network,
            self._clock,
            endpoint.host,
            endpoint.port,
            client_id,
            connect_ms=PEER_CONNECT_MS,
            security=self._security,
        )
        line = self._lines[node_id, api_key] = _Line(purpose, connection, self._clock)
        return line


class _Line:
    """The connection to one broker for one purpose, and the requests that wait for it."""

    def __init__(self, purpose: Purpose, connection: ClientConnection, clock: Clock) -> None:
        self._purpose = purpose
        self._connection = connection
        self._clock = clock
        self._waiting: deque[_PendingRequest] = deque()
        # A request is in flight, or leaves after this turn of the loop.
        self._busy = False

    def add(self, request: Request, on_done: OnDone) -> None:
        if len(self._waiting) >= WAITING_MAX:
            self._clock.call_soon(partial(on_done, RequestFailed(f"{WAITING_MAX} requests are already waiting for this broker")))
            return
        items = getattr(request, self._purpose.items) if self._purpose.items else ()
        keys = {getattr(item, self._purpose.key) for item in items}
        self._waiting.append(_PendingRequest(request, keys, on_done))
        if not self._busy:
            self._busy = True
            self._clock.call_soon(self._send_next)

    def close(self) -> None:
        self._connection.close()
        self._fail([], ConnectionFailed("this side closed the connection"))

    def _send_next(self) -> None:
        """Merge and send the oldest requests, stopping at one that repeats a key, which would make the response ambiguous."""
        merged: list[_PendingRequest] = []
        keys: set[Any] = set()
        most = MERGED_MAX if self._purpose.items else 1
        while self._waiting and len(merged) < most and keys.isdisjoint(self._waiting[0].keys):
            keys |= self._waiting[0].keys
            merged.append(self._waiting.popleft())
        self._busy = bool(merged)
        if merged:
            name, request = self._purpose.items, merged[0].request
            if name:
                request = type(request)(**{name: [item for pending in merged for item in getattr(pending.request, name)]})
            self._connection.submit(request, self._purpose.timeout_ms, partial(self._on_response, merged))

    def _on_response(self, merged: list[_PendingRequest], outcome: Outcome) -> None:
        # Send in the next iteration of the event loop, because a failed connection is dropped only after this call.
        self._clock.call_soon(self._send_next)
        if isinstance(outcome, RequestFailed):
            self._fail(merged, outcome)
            return
        for pending in merged:
            pending.on_done(outcome if len(merged) == 1 else self._part_of(outcome, pending.keys))

    def _fail(self, merged: list[_PendingRequest], failure: RequestFailed) -> None:
        """Fail these requests and all queued ones, so that none waits for more than two timeouts of a silent broker."""
        waiting, self._waiting = self._waiting, deque()
        for pending in (*merged, *waiting):
            pending.on_done(failure)

    def _part_of(self, response: Response, keys: set[Any]) -> Response:
        values = {field.name: getattr(response, field.name) for field in response.FIELDS}
        values[self._purpose.results] = [
            result for result in values[self._purpose.results] if getattr(result, self._purpose.key) in keys
        ]
        return type(response)(**values)
