"""Simulated faults in which something impersonates a broker: its own delayed requests, or a second process on a copy of its disk.

Two cases are never injected at random, because replication does not survive them in Apache Kafka either:
- a second process that reaches the quorum, because the quorum would mistake it for the real voter
- a replayed broker registration from before a restart, because the controller would conclude that the broker has crashed
"""

import asyncio
import posixpath
import random
from collections.abc import Callable, Sequence
from typing import cast

from tinykraft.client import ClientConnection
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import NodeClock
from tinykraft.config import BrokerConfig
from tinykraft.network.simulated import SimulatedNetwork
from tinykraft.network.simulated_transport import Address, SimulatedTransport
from tinykraft.node import last_location
from tinykraft.node.broker import START_ERRORS, Broker, World
from tinykraft.storage.port import Buffer
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic, ReplicaState
from tinykraft_wire.protocol.messages.write_txn_markers import WriteTxnMarkersRequest

from simulation.audit import Audit  # reads the disks; has the committed metadata (`view`) and records (`committed`)
from simulation.disk_view import PartitionKey
from simulation.metadata_view import NOBODY  # the leader id of a partition without a leader
from simulation.oracle import InvariantBroken
from simulation.world import CLUSTER_ID, DATA, PORT, Host, Simulation

FAULTS = ("late-requests", "fetch-in-its-name", "second-process")
PORTS = (PORT, PORT + 1)  # the broker's listener and the controller's
# These requests are never replayed. An Envelope contains a client's request, and clients retry their own.
NOT_REPEATED = frozenset({ApiKey.API_VERSIONS, ApiKey.ENVELOPE, ApiKey.BROKER_REGISTRATION})
CONNECTIONS_RETAINED = 100  # the number of connections whose requests are kept for a replay
REPEATED_MAX = 8  # the most requests that one fault replays
WAIT_MS = 3000  # how long a forged fetch may wait at the leader
TOPIC_IDS_SINCE, BROKER_EPOCHS_SINCE = 13, 15  # the first Fetch versions with these fields
COPY = "/copy"  # the log directory of a second process
_API_KEY, _API_VERSION = slice(4, 6), slice(6, 8)  # where a request frame has these fields


def _has_old_marker(parts: Sequence[Buffer]) -> bool:
    """Whether a request has a marker of transaction version 0 or 1. Its replay would end the next transaction (KIP-1228)."""
    if int.from_bytes(parts[0][_API_KEY]) != ApiKey.WRITE_TXN_MARKERS:  # `parts` are the request's header, and then its body
        return False
    request = codec.decode(WriteTxnMarkersRequest, int.from_bytes(parts[0][_API_VERSION]), b"".join(parts[1:]))
    return any(marker.transaction_version < 2 for marker in request.markers)


class _Repeater(asyncio.BufferedProtocol):
    """A connection that sends a recorded request again, and ignores the response."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        cast(asyncio.Transport, transport).write(self._data)

    def get_buffer(self, sizehint: int) -> memoryview:
        return memoryview(bytearray(1 << 16))

    def buffer_updated(self, nbytes: int) -> None:
        """Discard the response."""


class Impostors:
    """Injects replayed requests, and second processes with a broker's node id."""

    def __init__(self, simulation: Simulation, audit: Audit, rng: random.Random) -> None:
        self._simulation = simulation
        self._audit = audit
        self._rng = rng
        # The first and the last request of the latest connections between brokers, by their two ends.
        self._sent: dict[tuple[Address, Address], tuple[bytes, bytes]] = {}
        self._stoppers: dict[str, Callable[[], None]] = {}  # the function that stops each impostor, by host name
        self._must_stay_silent: set[str] = set()  # the hosts of second processes that must never contact the cluster
        self._count = 0
        simulation.wires.tap = self._record_request  # called for every write on the simulated network

    def strikes(self) -> dict[str, Callable[[Host], None]]:
        """Return the function that injects each fault into a host, by the fault's name."""
        return {
            "late-requests": self.repeat_requests,
            "fetch-in-its-name": self._fetch_at_random,
            "second-process": lambda host: self.start_copy(host, alone=self._rng.randrange(4) > 0),
        }

    def mend(self) -> None:
        """End all impostors."""
        for name in list(self._stoppers):
            self._end(name)

    def _machine(self, kind: str, lasts_ms: int) -> SimulatedNetwork:  # adds a machine that dies after `lasts_ms`
        self._count += 1
        network = SimulatedNetwork(self._simulation.wires, f"{kind}-{self._count}")
        self._stoppers[network.host] = network.crash
        self._simulation.later(lasts_ms, lambda: self._end(network.host))
        return network

    def _end(self, name: str) -> None:
        if name in self._stoppers:
            self._stoppers.pop(name)()

    def _record_request(self, transport: SimulatedTransport, parts: Sequence[Buffer]) -> None:
        """Keep a request between two brokers for a replay. Fail the run if a second process sends one that it must not."""
        source, _ = transport.local
        target, port = transport.remote
        if port not in PORTS or target not in self._simulation.hosts:
            return
        if source in self._must_stay_silent:
            raise InvariantBroken(f"{source}, a copy of a broker, sends requests to {target}")
        is_from_broker = source in self._simulation.hosts
        if is_from_broker and int.from_bytes(parts[0][_API_KEY]) not in NOT_REPEATED and not _has_old_marker(parts):
            ends, data = (transport.local, transport.remote), b"".join(parts)
            first_request, _ = self._sent.pop(ends, (data, data))  # reinserted, so that the least recently used comes first
            self._sent[ends] = first_request, data
            if len(self._sent) > CONNECTIONS_RETAINED:
                del self._sent[next(iter(self._sent))]

    def repeat_requests(self, host: Host) -> None:
        """Replay requests that other brokers have sent to this one, each on a new connection that closes later."""
        requests = [(remote, data) for (_, remote), pair in self._sent.items() if remote[0] == host.name for data in pair]
        for remote, data in self._rng.sample(requests, min(len(requests), REPEATED_MAX)):
            network = self._machine("late", self._rng.randint(20, WAIT_MS))
            network.connect(*remote, lambda data=data: _Repeater(data), lambda error: None)  # type: ignore[misc]

    def _fetch_at_random(self, host: Host) -> None:
        """Forge fetches of this host as an in-sync follower. Leaders trust fetch offsets, so only offsets in its log are used."""
        self._audit.scan()
        node_id = host.config.node_id
        for key, partition in self._audit.view.partitions.items():
            log, committed = self._audit.disks[node_id].logs.get(key), self._audit.committed.get(key)
            if log is not None and committed and node_id in partition.isr and partition.leader not in (node_id, NOBODY):
                end = min(log.end, max(committed) + 1)
                offset = self._rng.choice((end, self._rng.randint(0, end)))
                version = self._rng.choice((4, 12, 17))  # two with topic names, one with ids and broker epochs
                self.fetch_as(host, key, offset, version, lasts_ms=self._rng.randint(20, 2 * WAIT_MS))

    def fetch_as(self, follower: Host, key: PartitionKey, offset: int, version: int, *, lasts_ms: int = 2 * WAIT_MS) -> None:
        """Send a partition's leader one Fetch with the id of a follower, on a connection that closes after `lasts_ms`."""
        partition, node_id = self._audit.view.partitions[key], follower.config.node_id
        topic = FetchTopic(topic_id=key[0]) if version >= TOPIC_IDS_SINCE else FetchTopic(topic=partition.topic)
        topic.partitions = [FetchPartition(partition=key[1], fetch_offset=offset, partition_max_bytes=1 << 16)]
        request = FetchRequest(max_wait_ms=WAIT_MS, min_bytes=1, topics=[topic])
        if version >= BROKER_EPOCHS_SINCE:
            request.replica_state = ReplicaState(replica_id=node_id, replica_epoch=self._audit.view.brokers[node_id].epoch)
        else:
            request.replica_id = node_id
        network, leader = self._machine("late", lasts_ms), self._audit.hosts[partition.leader]
        connection = ClientConnection(network, self._simulation.clock, leader.name, PORT, network.host)
        connection.submit(request, 2 * WAIT_MS, lambda outcome: None, version_max=version)

    def start_copy(self, host: Host, *, alone: bool, disguised: bool = False, lasts_ms: int = 2 * WAIT_MS) -> None:
        """Start a broker on another machine, with a copy of the host's disk.

        With `alone` it is a quorum of one, and otherwise has the cluster's voters. `disguised` omits the file that records where
        the disk last ran, by which a broker recognises a copy and stays away from the original's cluster.
        """
        clock, network = NodeClock(self._simulation.clock), self._machine("copy", lasts_ms)
        name, storage = network.host, SimulatedStorage(clock)
        for path, content in host.storage.files().items():
            if not (disguised and path.endswith(last_location.FILE)):
                target = COPY + path.removeprefix(DATA)
                storage.make_directory(posixpath.dirname(target))
                storage.write_atomically(target, content)
        overrides = {"listeners": f"PLAINTEXT://{name}:{PORT},CONTROLLER://{name}:{PORT + 1}", "log.dirs": COPY}
        if alone:
            overrides["controller.quorum.voters"] = f"{host.config.node_id}@{name}:{PORT + 1}"
        if not disguised:
            self._must_stay_silent.add(name)

        def die() -> None:
            clock.crash()
            network.crash()

        def give_up(reason: str) -> None:
            self._simulation.note(name, f"gave up: {reason}")
            self._simulation.later(0, lambda: self._end(name))

        self._stoppers[name] = die
        world = World(clock, Randomness(f"{self._simulation.seed} {name}"), storage, network)
        try:
            broker = Broker(BrokerConfig(host.settings | overrides), world, give_up, CLUSTER_ID)
            broker.start(lambda: self._simulation.note(name, "is ready"))
        except START_ERRORS as error:
            give_up(str(error))
