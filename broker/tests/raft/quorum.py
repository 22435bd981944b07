"""Test harness for `RaftDriver`: voters with simulated disks, clocks and network, and a listener that records its calls."""

import random
from collections.abc import Iterator, Sequence
from types import SimpleNamespace
from typing import Any

from tinykraft.authorizer.port import Authorizer
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import NodeClock, SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.log.failure import LogDirFailure
from tinykraft.log.open_files import OpenFiles
from tinykraft.log.partition_log import PartitionLog
from tinykraft.metadata.image import MetadataImage
from tinykraft.network.simulated import SimulatedNetwork, Wires
from tinykraft.node.metadata_log import MetadataLogConfig
from tinykraft.raft.driver import RaftDriver
from tinykraft.raft.election_store import ElectionStore
from tinykraft.raft.settings import QuorumSettings
from tinykraft.server.connections.acceptor import Acceptor
from tinykraft.storage.simulated import CrashMode, SimulatedStorage
from tinykraft_wire.protocol.errors import ErrorCode

DIRECTORY = "/data/__cluster_metadata-0"
CLUSTER_ID = "AAAAAAAAAAAAAAAAAAAAAQ"
PORT = 9093


class Listener:
    """Records committed values, snapshots and leader changes."""

    def __init__(self) -> None:
        self.values: list[bytes] = []
        self.heard: list[str] = []

    def handle_commit(self, values: Sequence[bytes], last_offset: int) -> None:
        self.values += values
        self.heard.append(f"{' '.join(value.decode(errors='replace') for value in values)} @{last_offset}")

    def handle_snapshot(self, batches: Iterator[Sequence[bytes]], last_offset: int, last_epoch: int) -> None:
        self.values = [value for batch in batches for value in batch]
        self.heard.append(f"snapshot of {len(self.values)} @{last_offset} epoch {last_epoch}")

    def handle_leader_change(self, leader_id: int, epoch: int) -> None:
        self.heard.append(f"{leader_id if leader_id >= 0 else 'nobody'} leads epoch {epoch}")

    def batches(self) -> Iterator[list[bytes]]:
        """Everything heard, for a snapshot."""
        values = list(self.values)
        return (values[first : first + 3] for first in range(0, len(values), 3))


class Quorum:
    """A set of voters and observers on a shared simulated clock and network."""

    def __init__(self, size: int = 1, seed: int = 0, settings: QuorumSettings | None = None, *, observers: int = 0) -> None:
        self.clock = SimulatedClock()
        self.rng = random.Random(seed)
        self.wires = Wires(self.clock, self.rng)
        self.settings = settings or QuorumSettings()
        self.ids = tuple(range(1, size + 1))
        self.nodes = {node_id: Voter(self, node_id) for node_id in range(1, size + observers + 1)}

    def start(self) -> None:
        for node in self.nodes.values():
            node.driver.start()

    def settle(self, milliseconds: int = 100) -> None:
        self.clock.run_until(self.clock.now_ms + milliseconds)

    @property
    def up(self) -> list["Voter"]:
        return [node for node in self.nodes.values() if node.up]

    @property
    def leader(self) -> "Voter":
        """Wait until all running nodes agree on a leader, and return it."""
        for _ in range(200):
            leaders = [node for node in self.up if node.driver.is_leader]
            if len(leaders) == 1 and all(node.driver.leader_id == leaders[0].node_id for node in self.up):
                return leaders[0]
            self.settle(50)
        raise AssertionError("nobody leads")

    def followers(self) -> list["Voter"]:
        leader = self.leader
        return [node for node in self.up if node is not leader]


class Voter:
    """One Raft node: a `RaftDriver` with its log, on a simulated clock and disk (`storage`).

    The disk survives crashes and restarts.
    """

    def __init__(self, quorum: Quorum | None = None, node_id: int = 1) -> None:
        self.quorum = quorum or Quorum(0)
        self.node_id = node_id
        self.host = f"node-{node_id}"
        self.clock = NodeClock(self.quorum.clock)
        self.storage = SimulatedStorage(self.clock)
        self.randomness = Randomness(self.quorum.rng.getrandbits(60))
        self.network = SimulatedNetwork(self.quorum.wires, self.host)
        self.storage.make_directory(DIRECTORY)
        for path in ("/", "/data"):
            self.storage.fsync_directory(path)
        self.failures: list[LogDirFailure] = []
        self.lost: list[int] = []
        self.addresses: dict[int, tuple[str, int]] = {}
        self.clean = False
        self.answers: dict[str, ErrorCode] = {}
        self.open()

    @property
    def voters(self) -> tuple[int, ...]:
        return self.quorum.ids or (self.node_id,)

    def config(self) -> BrokerConfig:
        voters = ",".join(f"{voter_id}@node-{voter_id}:{PORT}" for voter_id in self.voters)
        return BrokerConfig(
            {
                "node.id": str(self.node_id),
                "listeners": f"PLAINTEXT://{self.host}:9092,CONTROLLER://{self.host}:{PORT}",
                "controller.quorum.voters": voters if self.node_id in self.voters else "",
            }
        )

    def open(self) -> None:
        """Create a new incarnation of the node on its disk, without starting it."""
        self.up = True
        self.log = PartitionLog(
            OpenFiles(self.storage),
            DIRECTORY,
            MetadataLogConfig(),
            recovery_point=0,
            start_offset=0,
            clean=self.clean,
            now_ms=self.clock.wall_ms(),
            call_later=lambda delay_ms, call: self.clock.call_at(self.clock.monotonic_ms() + delay_ms, call),
            on_failure=self.failures.append,
        )
        self.listener = Listener()
        self.store = ElectionStore(self.storage, DIRECTORY, self.voters)
        self.driver = RaftDriver(
            self.config(),
            CLUSTER_ID,
            {voter_id: (f"node-{voter_id}", PORT) for voter_id in self.voters},
            self.log,
            self.store,
            world=self,
            slices=Slices(self.clock),
            on_peer_lost=self.lost.append,
            on_address=lambda node_id, host, port: self.addresses.update({node_id: (host, port)}),
            snapshot=self.listener.batches,
            settings=self.quorum.settings,
        )
        self.driver.register(self.listener)
        services: Any = SimpleNamespace(
            authorizer=Authorizer(),
            intercept=None,
            config=self.config(),
            quorum=self.driver,
            metadata=SimpleNamespace(image=MetadataImage()),
            on_peer_lost=self.lost.append,
        )
        self.acceptor = Acceptor(self.config(), self.clock, self.network, services)
        self.acceptor.listen()
        for listener in self.acceptor.listeners.values():
            listener.accept()

    def lead(self) -> None:
        """Start as the only voter, and wait to become the leader."""
        self.driver.start()
        self.settle()

    def append(self, *values: str) -> int:
        name = " ".join(values)

        def done(code: ErrorCode) -> None:
            self.answers[name] = code

        return self.driver.append([value.encode() for value in values], done)

    def settle(self, milliseconds: int = 100) -> None:
        """Let simulated time pass."""
        self.quorum.settle(milliseconds)

    def unfinished_snapshots(self) -> list[str]:
        return [name for name in self.storage.list_directory(DIRECTORY) if name.endswith(".part")]

    def kill(self, seed: int = 0, mode: CrashMode = "process", *, silently: bool = False) -> None:
        """Crash the process. With `silently` the machine fails, so peers see no connection close."""
        self.up = False
        self.clock.crash()
        self.network.crash(silently=silently)
        self.storage.crash(random.Random(seed), mode)
        self.clean = False

    def crash(self, seed: int = 0, mode: CrashMode = "process") -> None:
        """Kill and reopen the node. The mode "torn" is a power cut, which may lose what was not fsynced."""
        self.kill(seed, mode)
        self.open()

    def stop(self) -> None:
        self.driver.stop()
        self.acceptor.stop_listening()
        self.settle(20)
        self.acceptor.close_all()
        self.log.close(clean=True)
        self.clean = True
        self.up = False
