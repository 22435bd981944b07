"""Keeps an idle connection to every other unfenced broker, to notice that broker's death as soon as its clients do.

A broker that replicates no partition of the dead broker has no other connection to it. It would still name the dead broker as a
leader in its Metadata responses, and the client library librdkafka would wait a second before it asks again (docs/adr/0010).
"""

from collections.abc import Callable
from functools import partial

from tinykraft_wire.client.exchange import Outcome, RequestFailed
from tinykraft_wire.protocol.messages.fetch import FetchRequest, ReplicaState

from tinykraft.client import ClientConnection, LinkSecurity
from tinykraft.clock.port import Timer
from tinykraft.metadata.image import MetadataImage
from tinykraft.network.port import Network
from tinykraft.server.services import NodeServices

# In a smaller cluster, replication and the quorum connect the nodes already.
NODES_MIN = 4
RECONNECT_MS = 5_000
Incarnation = tuple[int, int]  # A broker's id and epoch.


class BrokerWatch:
    """Calls `on_lost(node_id)` when a connection that has worked ends. A failure to connect is not reported."""

    def __init__(self, node: NodeServices, network: Network, security: LinkSecurity, on_lost: Callable[[int], None]) -> None:
        self._node = node
        self._network = network
        self._security = security
        self._on_lost = on_lost
        self._connections: dict[Incarnation, ClientConnection] = {}
        self._answered: set[Incarnation] = set()
        self._timer: Timer | None = None
        self._stopped = False

    def follow(self, before: MetadataImage, after: MetadataImage) -> None:  # Called for each change of the metadata.
        if after.brokers is not before.brokers:
            self._update()

    def stop(self) -> None:
        self._stopped = True
        self._update()

    def _update(self) -> None:
        node, brokers = self._node, self._node.metadata.image.brokers
        is_needed = not self._stopped and len({*brokers, *node.quorum.voters}) >= NODES_MIN
        wanted = {
            (node_id, known.epoch): known.endpoint(node.config.inter_broker_listener_name)
            for node_id, known in brokers.items()
            if is_needed and node_id != node.node_id and not known.fenced
        }
        for key in sorted(self._connections.keys() - wanted.keys()):
            self._close(key)
        for key, endpoint in wanted.items():
            if endpoint is not None and key not in self._connections:
                self._open(key, endpoint.host, endpoint.port)
        if self._timer is not None:
            self._timer.cancel()
        self._timer = node.clock.call_at(node.clock.monotonic_ms() + RECONNECT_MS, self._update) if wanted else None

    def _open(self, key: Incarnation, host: str, port: int) -> None:
        node, lost = self._node, partial(self._lost, key)
        connection = self._connections[key] = ClientConnection(
            self._network, node.clock, host, port, f"broker-{node.node_id}-watch", on_lost=lost, security=self._security
        )

        def on_response(outcome: Outcome) -> None:
            if not isinstance(outcome, RequestFailed):
                self._answered.add(key)

        # An empty Fetch with a replica id tells the peer that this connection is a broker's, so it is not closed for being idle.
        request = FetchRequest(replica_state=ReplicaState(replica_id=node.node_id), max_wait_ms=0, min_bytes=0)
        connection.submit(request, RECONNECT_MS, on_response)

    def _lost(self, key: Incarnation, reason: str) -> None:
        if key in self._answered:
            self._on_lost(key[0])
        self._close(key)

    def _close(self, key: Incarnation) -> None:
        self._answered.discard(key)
        self._connections.pop(key).close()
