"""Test harness for replication: brokers with real logs and fetch handlers, whose messages the test delivers one by one.

A follower's fetch waits until `Cluster.fetch` hands it to the leader. A leader's AlterPartition request (a "wish") waits until
`Cluster.decide` passes it to the controller. Committed metadata reaches every running broker that is not in `Cluster.deaf`.
"""

import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import NodeClock, SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.config.sources import SHIPPED
from tinykraft.controller import brokers, isr
from tinykraft.controller.context import DecisionContext
from tinykraft.controller.elections import changes_with, changes_without
from tinykraft.controller.sessions import BrokerSessions
from tinykraft.log.failure import LogDirFailure
from tinykraft.log.log_manager import LogManager
from tinykraft.log.properties import MetaProperties
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.records import encode_record
from tinykraft.replication.fetcher import FetchLimits, ReplicaFetcher
from tinykraft.replication.log_ends import log_ends
from tinykraft.replication.manager import ReplicaManager
from tinykraft.replication.partition import Partition
from tinykraft.server.fetching.fetch_sessions import FetchSessions
from tinykraft.server.handlers import fetch as fetch_handler
from tinykraft.server.services import DEFERRED, BrokerServices, RequestContext
from tinykraft.storage.simulated import CrashMode, SimulatedStorage
from tinykraft_wire.client.exchange import OnDone, RequestFailed
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.message import Record, Request
from tinykraft_wire.protocol.messages.alter_partition import AlterPartitionRequest, AlterPartitionResponse
from tinykraft_wire.protocol.messages.fetch import FetchRequest, FetchResponse
from tinykraft_wire.protocol.messages.metadata_records import (
    BrokerEndpoint,
    BrokerRegistrationChangeRecord,
    FeatureLevelRecord,
    RegisterBrokerRecord,
)

from ..sent import sent_bytes
from .node import ROOT, topic_id

CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
LISTENER = "PLAINTEXT"
VERSION = 17


@dataclass
class Carried:
    """A fetch on its way, as bytes."""

    line: "Line"
    data: bytes
    on_done: OnDone


class Line:
    """A fake connection to a leader, which holds requests until the test delivers them."""

    def __init__(self, owner: "Replica", leader_id: int) -> None:
        self._owner, self.leader_id = owner, leader_id

    def submit(
        self, request: Request, timeout_ms: int, on_done: OnDone, *, version_max: int | None = None, answered: bool = True
    ) -> None:
        assert version_max == VERSION
        self._owner.fetches.append(Carried(self, b"".join(codec.encode(request, VERSION)), on_done))

    def close(self) -> None:
        gone = [carried for carried in self._owner.fetches if carried.line is self]
        self._owner.fetches = [carried for carried in self._owner.fetches if carried.line is not self]
        for carried in gone:
            carried.on_done(RequestFailed("this side closed the connection"))


class Replica:
    """One broker. Its disk survives restarts."""

    def __init__(self, cluster: "Cluster", node_id: int) -> None:
        self._cluster = cluster
        self.node_id = node_id
        self.clock = NodeClock(cluster.clock)
        self.storage = SimulatedStorage(self.clock)
        self.storage.make_directory(ROOT)
        self.storage.fsync_directory("/")
        voters = ",".join(f"{voter_id}@b{voter_id}:9093" for voter_id in cluster.node_ids)
        settings = SHIPPED | {"node.id": str(node_id), "controller.quorum.voters": voters} | cluster.settings
        self.config = BrokerConfig(WITHOUT_FSYNC | settings)  # Tests of fsyncs set flush.messages.
        self.failures: list[LogDirFailure] = []
        self.heard = 0
        self.epoch = -1
        self.up = False

    def start(self, agreed: Sequence[Sequence[bytes]]) -> None:
        """Start a new incarnation that has replayed these batches of metadata."""
        self.fetches: list[Carried] = []
        self.wishes: list[tuple[AlterPartitionRequest, Callable[[Any], None]]] = []
        self.logs = LogManager(self.storage, self.clock, ROOT, self.failures.append)
        self.logs.claim()
        if self.logs.meta is None:
            self.logs.format(MetaProperties(CLUSTER_ID, self.node_id, topic_id(100 + self.node_id)))
        self.logs.open()
        self.metadata = MetadataPublisher()
        self.replicas = ReplicaManager(
            self.config,
            self.clock,
            self.logs,
            self,
            slices=Slices(self.clock),
            own_epoch=lambda: self.epoch,
            make_fetcher=self._make_fetcher,
        )
        self.metadata.subscribe(self.replicas.apply)
        self.heard = 0
        for batch in agreed:
            self.hear(batch)
        self.services = BrokerServices(
            config=self.config,
            cluster_id=CLUSTER_ID,
            clock=self.clock,
            randomness=Randomness(self.node_id),
            metadata=self.metadata,
            replicas=self.replicas,
            groups=None,  # type: ignore[arg-type]
            logs=self.logs,
            controller=self,
            local_controller=None,  # type: ignore[arg-type]
            quorum=None,  # type: ignore[arg-type]
            producer_ids=None,  # type: ignore[arg-type]
            fetch_sessions=FetchSessions(100, Randomness(self.node_id)),
            decoders=None,  # type: ignore[arg-type]
            on_peer_lost=lambda node_id: None,
            in_doubt=lambda node_id: False,
        )
        self.up = True
        self.metadata.begin()
        self.replicas.start()

    def hear(self, batch: Sequence[bytes]) -> None:
        self.metadata.handle_commit(batch, self.metadata.image.offset + len(batch))
        self.heard += 1

    def submit(self, request: Request, version: int, on_done: Callable[[Any], None]) -> None:
        """Act as the controller channel: hold an AlterPartition request until `Cluster.decide`."""
        assert isinstance(request, AlterPartitionRequest)
        decoded = codec.decode(AlterPartitionRequest, version, b"".join(codec.encode(request, version)))
        self.wishes.append((decoded, on_done))

    def _make_fetcher(self, leader_id: int, host: str, port: int) -> ReplicaFetcher:
        line = Line(self, leader_id)
        limits = FetchLimits(
            self.config.replica_fetch_max_bytes,
            self.config.replica_fetch_response_max_bytes,
            self.config.replica_fetch_min_bytes,
            self._cluster.max_wait_ms,
            self.config.replica_fetch_backoff_ms,
        )
        return ReplicaFetcher(self.node_id, leader_id, line, self.clock, limits, own_epoch=lambda: self.epoch)  # type: ignore[arg-type]

    def crash(self, mode: CrashMode = "process", seed: int = 0) -> None:
        self.up = False
        self.clock.crash()
        self.storage.crash(random.Random(seed), mode)

    def partition(self, topic: str = "t", index: int = 0) -> Partition:
        return self.replicas.find(topic, index)


class Cluster:
    """Brokers with real logs and handlers, whose fetches and ISR changes the test delivers.

    `max_wait_ms`: how long leaders hold a follower's fetch. The brokers are simulated, and `cluster[id]` is one of them.
    """

    def __init__(self, node_ids: Iterable[int] = (1, 2, 3), *, max_wait_ms: int = 0, **settings: str) -> None:
        self.clock = SimulatedClock()
        self.settings = {name.replace("_", "."): value for name, value in settings.items()}
        self.max_wait_ms = max_wait_ms
        self.image = MetadataImage()
        self.agreed: list[list[bytes]] = []
        self.deaf: set[int] = set()
        self.sessions = BrokerSessions(9000)
        self.node_ids = tuple(node_ids)
        self.replicas: dict[int, Replica] = {}
        self.replicas |= {node_id: Replica(self, node_id) for node_id in self.node_ids}
        self.agree(FeatureLevelRecord(name="eligible.leader.replicas.version", feature_level=1))
        for replica in self.replicas.values():
            self.register(replica.node_id)
            replica.start(self.agreed)
            self.unfence(replica.node_id)

    def __getitem__(self, node_id: int) -> Replica:
        return self.replicas[node_id]

    # The controller.

    @property
    def context(self) -> DecisionContext:
        config = next(iter(self.replicas.values())).config
        now = self.clock.now_ms
        return DecisionContext(self.image, self.image.offset + 1, config, Randomness(1), self.sessions, CLUSTER_ID, now)

    def agree(self, *records: Record) -> None:
        """Commit records as one batch, and apply it on every running broker that is not in `deaf`."""
        if not records:
            return
        self.image = self.image.apply(records, self.image.offset + len(records))
        self.agreed.append([encode_record(record) for record in records])
        for replica in self.replicas.values():
            if replica.node_id not in self.deaf:
                self.hear(replica.node_id)

    def hear(self, node_id: int) -> None:
        """Apply all committed metadata that a node has missed."""
        replica = self.replicas[node_id]
        if replica.up:
            for batch in self.agreed[replica.heard :]:
                replica.hear(batch)

    def register(self, node_id: int, *, clean: bool = True) -> None:
        """Register a new incarnation of a broker, which stays fenced until `unfence`."""
        known = self.image.brokers.get(node_id)
        records = changes_without(self.context, node_id, unclean_shutdown=not clean) if known is not None else []
        epoch = self.image.offset + 1
        self.replicas[node_id].epoch = epoch
        self.agree(
            *records,
            RegisterBrokerRecord(
                broker_id=node_id,
                broker_epoch=epoch,
                incarnation_id=topic_id(1000 + epoch),
                end_points=[BrokerEndpoint(name=LISTENER, host=f"b{node_id}", port=9092, security_protocol=0)],
                log_dirs=[topic_id(100 + node_id)],
            ),
        )

    def fence(self, node_id: int) -> None:
        self.agree(*brokers.fence(self.image.brokers[node_id], self.context))

    def unfence(self, node_id: int) -> None:
        known = self.image.brokers[node_id]
        change = BrokerRegistrationChangeRecord(broker_id=node_id, broker_epoch=known.epoch, fenced=brokers.UNFENCE)
        self.agree(change, *changes_with(self.context, node_id))

    def report(self) -> None:
        """Let every broker report its log end offsets, and let the controller hold the elections that waited for them."""
        for node_id, replica in self.replicas.items():
            session = self.sessions.touch(node_id, self.image.brokers[node_id].epoch, self.image.offset, self.clock.now_ms)
            session.report(log_ends(replica.replicas.partitions.values()))
        self.agree(*changes_with(self.context, None))

    def decide(self, node_id: int, *, drop: str = "") -> AlterPartitionResponse | None:
        """Let the controller handle a broker's oldest AlterPartition request. `drop` loses the `wish` (request) or `answer`."""
        self.turn()
        replica = self.replicas[node_id]
        if not replica.wishes:
            return None
        request, on_done = replica.wishes.pop(0)
        if drop == "wish":
            on_done(AlterPartitionResponse(error_code=41))
            return None
        result = isr.alter_partition(request, self.context)
        self.agree(*result.records)
        if drop == "answer":
            on_done(AlterPartitionResponse(error_code=41))
        else:
            on_done(codec.decode(AlterPartitionResponse, 3, b"".join(codec.encode(result.response, 3))))
        return result.response

    # Time and fetches.

    def turn(self) -> None:
        self.clock.run_until(self.clock.now_ms)

    def tick(self, milliseconds: int) -> None:
        """Let simulated time pass."""
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def fetch(self, node_id: int, *, drop: str = "") -> tuple[FetchRequest, FetchResponse | None] | None:
        """Carry a follower's oldest fetch to its leader, and the response back: (request, answer).

        `drop`: what is lost on the way, `request` or `answer`. The response is None when it was lost, or is not there yet.
        """
        self.turn()
        replica = self.replicas[node_id]
        if not replica.fetches:
            return None
        carried = replica.fetches.pop(0)
        request = codec.decode(FetchRequest, VERSION, carried.data)
        leader = self.replicas[carried.line.leader_id]
        if drop == "request" or not leader.up:
            carried.on_done(RequestFailed("the connection was lost"))
            return request, None
        responses: list[FetchResponse] = []

        def respond(response: Any) -> None:
            result = codec.decode(FetchResponse, VERSION, sent_bytes(codec.encode(response, VERSION)))
            responses.append(result)
            carried.on_done(RequestFailed("the connection was lost") if drop == "answer" else result)

        context = RequestContext(VERSION, f"broker-{node_id}", "127.0.0.1", LISTENER, respond)
        reply = fetch_handler.handle(request, context, leader.services)
        if reply is not DEFERRED:
            respond(reply)
        return request, responses[0] if responses and not drop else None

    def catch_up(self, *node_ids: int) -> None:
        """Fetch and decide until nobody learns anything new."""
        for _ in range(30):
            for node_id in node_ids:
                self.fetch(node_id)
            for replica in self.replicas.values():
                if replica.up:
                    self.decide(replica.node_id)
