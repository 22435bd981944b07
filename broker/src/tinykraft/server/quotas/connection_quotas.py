"""Limits the number of client connections, and chooses which ones to close when there are too many.

A new connection is never refused, because it may come from another cluster node (a peer), which only its first request reveals.
Instead the least recently used clients are closed at the next call of `enforce`. Peers are neither counted nor closed, unless
there are implausibly many. As in Kafka (``ConnectionQuotas``), controller listeners and a dedicated inter-broker listener have
separate limits. Kafka leaves new connections in the backlog instead, where a peer would have to wait too.
The limits are `max.connections` (for each group of listeners and for single ones), `max.connections.per.ip`, and the process's
file descriptors. Up to `NEWCOMERS_MAX` newcomers (connections still in their grace period) may exceed them briefly.
"""

from collections import defaultdict
from collections.abc import Collection
from typing import Protocol

from tinykraft.config import BrokerConfig
from tinykraft.config.security import SecurityProtocol

# The grace period of a new connection, in which a node must send its first request.
NEWCOMER_MS = 1000
# With TLS or SASL, that request follows up to seven round trips and the handshakes of other clients.
SECURED_NEWCOMER_MS = 5000
NEWCOMERS_MAX = 100
# Any client can claim to be a node, so with more peers than this all of them are treated as clients.
PEERS_MAX = 1000


class Client(Protocol):
    """The part of a connection that the limits use."""

    listener_name: str
    client_host: str
    opened_ms: int
    last_active_ms: int

    @property
    def is_peer(self) -> bool: ...

    @property
    def is_unauthenticated(self) -> bool: ...

    @property
    def awaits_response(self) -> bool: ...

    def abort(self, reason: str) -> None: ...


class ConnectionQuotas:
    """Closes the connections that exceed a limit. `open_max` is how many connections the process can have open."""

    def __init__(self, config: BrokerConfig, open_max: int) -> None:
        self._max: int = config.max_connections
        self._max_per_ip: int = config.value("max.connections.per.ip")
        self._open_max = open_max
        names = [endpoint.name for endpoint in config.listeners]
        self._max_of = {name: min(self._max, config.listener_value(name, "max.connections")) for name in names}
        self._lowest_limit = min(*self._max_of.values(), self._max_per_ip, open_max)
        is_secured = any(config.security_protocol(name) is not SecurityProtocol.PLAINTEXT for name in names)
        self._newcomer_ms = SECURED_NEWCOMER_MS if is_secured else NEWCOMER_MS
        # Listeners that have a limit of their own.
        self._separate_listeners = {*config.controller_listener_names}
        if len(config.broker_listeners) > 1:
            self._separate_listeners.add(config.inter_broker_listener_name)
        self._enforce_above = NEWCOMERS_MAX

    def opened(self, connections: Collection[Client], now_ms: int) -> None:
        """Enforce the limits when more than `NEWCOMERS_MAX` connections were added since the last time."""
        if len(connections) > self._enforce_above:
            self.enforce(connections, now_ms)

    def enforce(self, connections: Collection[Client], now_ms: int) -> None:
        """Close the connections that exceed a limit."""
        if len(connections) > self._lowest_limit:
            clients = [client for client in connections if not client.is_peer]
            if len(connections) - len(clients) > min(PEERS_MAX, self._open_max // 2):
                clients = list(connections)
            # The clients by listener and by host. The listeners without a limit of their own share the pool "".
            pools, hosts = defaultdict[str, list[Client]](list), defaultdict[str, list[Client]](list)
            for client in clients:
                pools[client.listener_name if client.listener_name in self._separate_listeners else ""].append(client)
                hosts[client.client_host].append(client)
            settled_ms = now_ms - self._newcomer_ms
            _limit(clients, self._open_max, settled_ms, f"{self._open_max}, a third of the open files that `ulimit -n` allows")
            for group in pools.values():
                _limit(group, self._max, settled_ms, f"max.connections={self._max}")
            for name, limit in self._max_of.items():
                if limit < self._max:
                    group = [client for client in clients if client.listener_name == name]
                    _limit(group, limit, settled_ms, f"listener.name.{name.lower()}.max.connections={limit}")
            for group in hosts.values():
                _limit(group, self._max_per_ip, settled_ms, f"max.connections.per.ip={self._max_per_ip}")
        self._enforce_above = len(connections) + NEWCOMERS_MAX


def _limit(clients: list[Client], limit: int, settled_ms: int, name: str) -> None:
    """Close the clients beyond `limit`: idle ones first, by last use. Those that connected after `settled_ms` are newcomers."""
    # An unauthenticated connection never displaces an authenticated one.
    unauthenticated = [client for client in clients if client.is_unauthenticated]
    clients = [client for client in clients if not client.is_unauthenticated]
    room = max(limit - len(clients), 0)
    for newer, client in enumerate(reversed(unauthenticated)):  # `newer` counts those that connected after this one
        if newer >= room and (newer >= NEWCOMERS_MAX or client.opened_ms <= settled_ms):
            client.abort(f"there are more connections than {name}, and this one has not completed its handshake or login")
    excess = len(clients) - limit
    if excess <= 0:
        return
    by_use = sorted(clients, key=lambda client: (client.awaits_response, client.last_active_ms))
    newcomers = [client for client in by_use if client.opened_ms > settled_ms]
    settled = [client for client in by_use if client.opened_ms <= settled_ms]
    excess_newcomers = max(len(newcomers) - max(limit, NEWCOMERS_MAX), 0)
    for client in settled[:excess] + newcomers[:excess_newcomers]:
        client.abort(f"there are more connections than {name}, and this one was the least recently used")
