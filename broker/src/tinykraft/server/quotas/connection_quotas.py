"""How many clients may be connected, and which connections are closed when there are too many.

A new connection is never refused: it may come from another node of the cluster, which only its first request shows. The least
recently used clients are closed instead, within `SWEEP_MS` of the acceptor. Connections from nodes are neither counted nor
closed, unless there are so many that their claim must be false. As in Kafka (``ConnectionQuotas``) controller listeners have
a limit of their own, and so has an inter-broker listener that clients do not use. Kafka leaves new connections in the backlog
instead, where a node would have to wait too.

Bounds: `max.connections` for each group of listeners and for single ones, `max.connections.per.ip`, and the descriptors of the
process; `NEWCOMERS_MAX` beyond them for a moment.
"""

from collections import defaultdict
from collections.abc import Collection
from typing import Protocol

from tinykraft.config import BrokerConfig
from tinykraft.config.security import SecurityProtocol

# The time a node may take to send its first request.
NEWCOMER_MS = 1000
# With TLS or SASL that comes after up to seven round trips, and after the handshakes of others.
SECURED_NEWCOMER_MS = 5000
NEWCOMERS_MAX = 100
# Any client can claim to be a node.
PEERS_MAX = 1000


class Client(Protocol):
    """A connection, as far as the limits need it."""

    listener_name: str
    client_host: str
    opened_ms: int
    last_active_ms: int

    @property
    def is_peer(self) -> bool: ...

    @property
    def is_stranger(self) -> bool: ...

    @property
    def awaits_response(self) -> bool: ...

    def abort(self, reason: str) -> None: ...


class ConnectionQuotas:
    """Limits the number of clients, and chooses which connections to close when there are too many.

    `open_max`: how many connections the process can have open.
    """

    def __init__(self, config: BrokerConfig, open_max: int) -> None:
        self._max: int = config.max_connections
        self._max_per_ip: int = config.value("max.connections.per.ip")
        self._open_max = open_max
        names = [endpoint.name for endpoint in config.listeners]
        self._max_of = {name: min(self._max, config.listener_value(name, "max.connections")) for name in names}
        self._never_too_many = min(*self._max_of.values(), self._max_per_ip, open_max)
        is_secured = any(config.security_protocol(name) is not SecurityProtocol.PLAINTEXT for name in names)
        self._newcomer_ms = SECURED_NEWCOMER_MS if is_secured else NEWCOMER_MS
        # Listeners that have a limit of their own.
        self._apart = {*config.controller_listener_names}
        if len(config.broker_listeners) > 1:
            self._apart.add(config.inter_broker_listener_name)
        self._check = NEWCOMERS_MAX

    def opened(self, connections: Collection[Client], now_ms: int) -> None:
        """Enforce the limits when more than `NEWCOMERS_MAX` connections were added since the last time."""
        if len(connections) > self._check:
            self.enforce(connections, now_ms)

    def enforce(self, connections: Collection[Client], now_ms: int) -> None:
        """Close the connections that exceed a limit."""
        if len(connections) > self._never_too_many:
            clients = [one for one in connections if not one.is_peer]
            if len(connections) - len(clients) > min(PEERS_MAX, self._open_max // 2):
                clients = list(connections)
            rooms, hosts = defaultdict[str, list[Client]](list), defaultdict[str, list[Client]](list)
            for one in clients:
                rooms[one.listener_name if one.listener_name in self._apart else ""].append(one)
                hosts[one.client_host].append(one)
            settled_ms = now_ms - self._newcomer_ms
            _limit(clients, self._open_max, settled_ms, f"{self._open_max}, a third of the open files that `ulimit -n` allows")
            for some in rooms.values():
                _limit(some, self._max, settled_ms, f"max.connections={self._max}")
            for name, limit in self._max_of.items():
                if limit < self._max:
                    some = [one for one in clients if one.listener_name == name]
                    _limit(some, limit, settled_ms, f"listener.name.{name.lower()}.max.connections={limit}")
            for some in hosts.values():
                _limit(some, self._max_per_ip, settled_ms, f"max.connections.per.ip={self._max_per_ip}")
        self._check = len(connections) + NEWCOMERS_MAX


def _limit(clients: list[Client], limit: int, settled_ms: int, name: str) -> None:
    """Close the least recently used, and first those that wait for no response. Newcomers came after `settled_ms`."""
    # Who has not logged in displaces nobody who has.
    strangers = [one for one in clients if one.is_stranger]
    clients = [one for one in clients if not one.is_stranger]
    room = max(limit - len(clients), 0)
    for newer, one in enumerate(reversed(strangers)):
        if newer >= room and (newer >= NEWCOMERS_MAX or one.opened_ms <= settled_ms):
            one.abort(f"there are more connections than {name}, and this one has not completed its handshake or login")
    excess = len(clients) - limit
    if excess <= 0:
        return
    by_use = sorted(clients, key=lambda one: (one.awaits_response, one.last_active_ms))
    newcomers = [one for one in by_use if one.opened_ms > settled_ms]
    settled = [one for one in by_use if one.opened_ms <= settled_ms]
    crowd = max(len(newcomers) - max(limit, NEWCOMERS_MAX), 0)
    for one in settled[:excess] + newcomers[:crowd]:
        one.abort(f"there are more connections than {name}, and this one was the least recently used")
