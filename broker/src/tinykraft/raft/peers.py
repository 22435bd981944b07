"""Holds this node's connections to the other nodes of the Raft quorum. Each is opened by its first request."""

from collections.abc import Callable, Mapping
from functools import partial

from tinykraft_wire.client.exchange import Outcome, RequestFailed
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.message import Request

from tinykraft.client import UNSECURED, ClientConnection, LinkSecurity
from tinykraft.clock.port import Clock
from tinykraft.network.port import Network

# The timeout for connecting. After it a new attempt is made, since the network may have recovered.
CONNECT_MS = 1000


class Peers:
    """The connections to the nodes in `addresses`, which may change. `on_lost` gets the id of one whose connection ended."""

    def __init__(
        self,
        node_id: int,
        addresses: Mapping[int, tuple[str, int]],
        network: Network,
        clock: Clock,
        on_lost: Callable[[int], None],
        *,
        security: LinkSecurity = UNSECURED,
    ) -> None:
        self._addresses = addresses
        self._clock = clock
        self._on_lost = on_lost
        self._connect = partial(
            ClientConnection, network, clock, client_id=f"raft-client-{node_id}", connect_ms=CONNECT_MS, security=security
        )
        self._connections: dict[tuple[int, bool], ClientConnection] = {}
        self._single_use: list[ClientConnection] = []
        self._closed = False

    def ask(self, peer: int, request: Request, timeout_ms: int, on_done: Callable[[Outcome], None]) -> None:
        """Send a request. `on_done` is called once, with the response or a `RequestFailed`; after `close` it fails at once."""
        if self._closed:
            on_done(RequestFailed("this node has stopped"))
        elif peer not in self._addresses:
            self._clock.call_soon(lambda: on_done(RequestFailed(f"the address of node {peer} is not known")))
        else:
            # A forwarded DescribeQuorum gets a second connection, so that its response does not wait behind a long-polling Fetch.
            key = peer, request.API_KEY == ApiKey.DESCRIBE_QUORUM
            if key not in self._connections:
                self._connections[key] = self._connect(*self._addresses[peer], on_lost=lambda reason: self._lost(peer))
            self._connections[key].submit(request, timeout_ms, on_done)

    def _lost(self, peer: int) -> None:
        # Bootstrap servers have negative placeholder ids, which `on_lost` would not know.
        if peer >= 0:
            self._on_lost(peer)

    def ask_once(self, address: tuple[str, int], request: Request, timeout_ms: int, on_done: Callable[[Outcome], None]) -> None:
        """Send a request on a connection of its own, where it neither waits for a fetch nor delays one."""
        connection = self._connect(*address)
        self._single_use.append(connection)

        def done(outcome: Outcome) -> None:
            self._single_use.remove(connection)
            self._clock.call_soon(connection.close)
            on_done(outcome)

        connection.submit(request, timeout_ms, done)

    def disconnect(self, peer: int) -> None:
        """Give up the connection to a node's former address. Its requests fail later, so the caller is not re-entered."""
        for key in [key for key in self._connections if key[0] == peer]:
            self._clock.call_soon(self._connections.pop(key).close)

    def close(self) -> None:
        self._closed = True
        for connection in (*self._connections.values(), *self._single_use):
            connection.close()
