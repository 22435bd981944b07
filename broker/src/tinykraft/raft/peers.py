"""Holds one connection to the controller listener of each other voter, which is opened by the first request."""

from collections.abc import Callable, Mapping

from tinykraft_wire.client.exchange import Outcome, RequestFailed
from tinykraft_wire.protocol.message import Request

from tinykraft.client import UNSECURED, ClientConnection, LinkSecurity
from tinykraft.clock.port import Clock
from tinykraft.network.port import Network

# The timeout for connecting. After it a new attempt is made, since the network may have recovered.
CONNECT_MS = 1000


class Peers:
    """The connections to the other voters. `on_lost` is called with the id of a node whose connection ended or failed."""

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
        self._connections = {
            peer: ClientConnection(
                network,
                clock,
                host,
                port,
                f"raft-client-{node_id}",
                on_lost=lambda reason, peer=peer: on_lost(peer),  # type: ignore[misc]
                connect_ms=CONNECT_MS,
                security=security,
            )
            for peer, (host, port) in addresses.items()
            if peer != node_id
        }
        self._closed = False

    def ask(self, peer: int, request: Request, timeout_ms: int, on_done: Callable[[Outcome], None]) -> None:
        """Send a request. `on_done` is called once, with the response or a `RequestFailed`; after `close` it fails at once."""
        if self._closed:
            on_done(RequestFailed("this node has stopped"))
        else:
            self._connections[peer].submit(request, timeout_ms, on_done)

    def close(self) -> None:
        self._closed = True
        for connection in self._connections.values():
            connection.close()
