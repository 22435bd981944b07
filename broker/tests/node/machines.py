"""Test harness: three whole brokers on simulated machines, which tests start, kill and send client requests to."""

import random
from collections.abc import Callable
from typing import Any

from tinykraft.client import ClientConnection
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import NodeClock, SimulatedClock
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.metadata.image import BrokerImage, PartitionImage
from tinykraft.network.simulated import SimulatedNetwork, Wires
from tinykraft.node.broker import Broker, World
from tinykraft.storage.simulated import CrashMode, SimulatedStorage
from tinykraft_wire.client.exchange import Outcome
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.builder import build_batch

CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
IDS = (1, 2, 3)
SETTINGS = {
    "controller.quorum.voters": ",".join(f"{node_id}@b{node_id}:9093" for node_id in IDS),
    "log.dirs": "/data",
    "min.insync.replicas": "2",
    "default.replication.factor": "3",
    "offsets.topic.replication.factor": "3",
    "offsets.topic.num.partitions": "2",
}
WAIT_MS = 60_000


class Machine:
    """A simulated machine on which one broker is started and killed repeatedly. `fatal` lists the fatal errors of its broker."""

    def __init__(self, machines: "Machines", node_id: int) -> None:
        self.node_id = node_id
        self.host = f"b{node_id}"
        self.clock = NodeClock(machines.time)
        self.storage = SimulatedStorage(self.clock)
        self.network = SimulatedNetwork(machines.wires, self.host)
        # Settings of this node only.
        self.settings: dict[str, str] = {}
        self.fatal: list[str] = []
        self.ready = False
        self.up = False
        self._incarnations = 0
        self._machines = machines

    def start(self) -> None:
        """Start the broker without waiting; `ready` becomes true once it serves clients."""
        self._incarnations += 1
        listeners = f"PLAINTEXT://{self.host}:9092,CONTROLLER://{self.host}:9093"
        own = {"node.id": str(self.node_id), "listeners": listeners, "advertised.listeners": f"PLAINTEXT://{self.host}:9092"}
        config = BrokerConfig(SHIPPED | SETTINGS | own | self._machines.settings | self.settings)
        world = World(self.clock, Randomness(10 * self.node_id + self._incarnations), self.storage, self.network)
        self.broker = Broker(config, world, self.fatal.append, CLUSTER_ID)
        self.up = True
        self.broker.start(self._on_ready)

    def _on_ready(self) -> None:
        self.ready = True

    def kill(self, mode: CrashMode = "process") -> None:
        """End the node's process. The mode "torn" is a power cut, which loses unsynced data."""
        self.up = self.ready = False
        self.clock.crash()
        self.network.crash()
        self.storage.crash(random.Random(1), mode)

    def stop(self) -> None:
        """Stop the broker cleanly and wait until it has stopped."""
        stopped: list[bool] = []
        self.broker.stop(lambda: stopped.append(True))
        self._machines.until(lambda: bool(stopped))
        self.up = self.ready = False

    @property
    def registration(self) -> BrokerImage | None:
        return self.broker.metadata.image.brokers.get(self.node_id)


class Machines:
    """Three simulated brokers that a test can kill and start again.

    Settings are those of all brokers; dots in their names are written as underscores. `machines[n]` is node n, which is both
    broker and controller. `wires` is the simulated network.
    """

    def __init__(self, seed: int = 1, **settings: str) -> None:
        self.time = SimulatedClock()
        self.wires = Wires(self.time, random.Random(seed))
        self.settings = {name.replace("_", "."): value for name, value in settings.items()}
        self.machines = {node_id: Machine(self, node_id) for node_id in IDS}
        self.client = SimulatedNetwork(self.wires, "client")
        self._connections: dict[int, ClientConnection] = {}

    def __getitem__(self, node_id: int) -> Machine:
        return self.machines[node_id]

    @property
    def up(self) -> list[Machine]:
        return [machine for machine in self.machines.values() if machine.up]

    def start(self, *node_ids: int) -> None:
        """Start these and wait until they serve."""
        for node_id in node_ids or IDS:
            self[node_id].start()
        self.until(lambda: all(self[node_id].ready for node_id in node_ids or IDS))

    def until(self, holds: Callable[[], bool]) -> int:
        """Let time pass until something holds; how long it took in milliseconds."""
        began = self.time.now_ms
        while not holds():
            assert self.time.now_ms - began < WAIT_MS, "it does not happen"
            assert self.time.step(), "nothing will ever happen"
        return self.time.now_ms - began

    def run(self, milliseconds: int) -> None:
        """Advance simulated time by this many milliseconds."""
        self.time.run_until(self.time.now_ms + milliseconds)

    # Client requests.

    def ask(self, node_id: int, request: Request, timeout_ms: int = 30_000) -> Any:
        """Ask a broker as a client does."""
        responses: list[Outcome] = []
        if node_id not in self._connections:
            self._connections[node_id] = ClientConnection(self.client, self.time, self[node_id].host, 9092, "client")
        self._connections[node_id].submit(request, timeout_ms, responses.append)
        self.until(lambda: bool(responses))
        return responses[0]

    def create(self, name: str = "t", replicas: tuple[int, ...] = IDS) -> None:
        """Create a topic with one partition, led by the first replica."""
        assignment = CreatableReplicaAssignment(partition_index=0, broker_ids=list(replicas))
        topic = CreatableTopic(name=name, num_partitions=-1, replication_factor=-1, assignments=[assignment])
        response = self.ask(self.up[0].node_id, CreateTopicsRequest(topics=[topic], timeout_ms=10_000))
        assert response.topics[0].error_code == ErrorCode.NONE, response
        self.until(lambda: all(name in machine.broker.metadata.image.topics for machine in self.up))

    def partition(self, name: str = "t") -> PartitionImage:
        """Partition 0 of a topic, according to the broker with the newest metadata. Leader -1 means none."""
        images = [machine.broker.metadata.image for machine in self.up if name in machine.broker.metadata.image.topics]
        return max(images, key=lambda image: image.offset).topics[name].partitions[0]

    def produce(self, name: str = "t", acks: int = -1, timeout_ms: int = 5000) -> ErrorCode:
        """Wait until the partition's leader knows that it leads, then send it one record and return the error code."""

        def leads() -> bool:
            # A broker that has just come back may be named, and lose the partition before it has opened it.
            named = self.partition(name).leader
            partition = self[named].broker.services.replicas.partitions.get((name, 0)) if named >= 0 else None
            return partition is not None and partition.is_leader

        self.until(leads)
        leader = self.partition(name).leader
        image = self.up[0].broker.metadata.image
        data = PartitionProduceData(index=0, records=build_batch([(b"k", b"v")], 1_700_000_000_000))
        topic = TopicProduceData(topic_id=image.topics[name].topic_id, partition_data=[data])
        request = ProduceRequest(acks=acks, timeout_ms=timeout_ms, topic_data=[topic])
        response = self.ask(leader, request)
        return ErrorCode(response.responses[0].partition_responses[0].error_code)

    def wait_until_in_sync(self, name: str = "t") -> int:
        return self.until(lambda: len(self.partition(name).isr) == len(self.partition(name).replicas))

    @property
    def controller(self) -> int:
        """The node whose controller is active; waits for it."""
        self.until(lambda: any(machine.broker.controller.active for machine in self.up))
        return next(machine.node_id for machine in self.up if machine.broker.controller.active)
