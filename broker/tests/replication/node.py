"""Helpers for the replication tests: one node's `ReplicaManager` on a simulated disk, fed with metadata records."""

import random
import uuid
from collections.abc import Callable
from typing import Any

from tinykraft.clock.simulated import WALL_START_MS, SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.config.sources import SHIPPED
from tinykraft.log.failure import LogDirFailure
from tinykraft.log.log_manager import LogManager
from tinykraft.log.properties import MetaProperties
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.records import encode_record
from tinykraft.replication.fetcher import ReplicaFetcher
from tinykraft.replication.manager import ReplicaManager
from tinykraft.storage.simulated import CrashMode, SimulatedStorage
from tinykraft_wire.protocol.message import Record, Request
from tinykraft_wire.protocol.messages.metadata_records import ConfigRecord, PartitionRecord, RemoveTopicRecord, TopicRecord
from tinykraft_wire.record.builder import build_batch

ROOT = "/data"
NODE = 1


def topic_id(number: int) -> uuid.UUID:
    return uuid.UUID(int=number)


def batch(count: int = 1, **settings: Any) -> bytes:
    return build_batch([(b"k", b"v" * 20)] * count, WALL_START_MS, **settings)


class NoController:
    """Fails the test if used: a single replica never changes its ISR."""

    def submit(self, request: Request, version: int, on_done: Callable[[Any], None]) -> None:
        raise AssertionError(f"{type(request).__name__} is not expected")


def no_fetcher(leader_id: int, host: str, port: int) -> ReplicaFetcher:
    raise AssertionError("there is nobody to follow")


class Node:
    """A node without a network. Its disk and the committed metadata (`agreed`) survive crashes.

    It is broker 1's `ReplicaManager` (`replicas`) on a simulated clock and disk.
    """

    def __init__(self, disk: type[SimulatedStorage] = SimulatedStorage, **settings: str) -> None:
        self.clock = SimulatedClock()
        self.storage = disk(self.clock)
        self.storage.make_directory(ROOT)
        self.storage.fsync_directory("/")
        self.failures: list[LogDirFailure] = []
        self.agreed: list[bytes] = []
        given = {name.replace("_", "."): value for name, value in settings.items()}
        # Without fsync an append counts at once, so a test need not let time pass. Tests of fsyncs set flush.messages.
        self.config = BrokerConfig(SHIPPED | WITHOUT_FSYNC | given)
        self.start()

    def start(self) -> None:
        """Start a new incarnation on the same disk, and replay the committed metadata."""
        self.logs = LogManager(self.storage, self.clock, ROOT, self.failures.append)
        self.logs.claim()
        if self.logs.meta is None:
            self.logs.format(MetaProperties("4L6g3nShT-eMCtK--X86sw", NODE, topic_id(99)))
        self.logs.open()
        self.replicas = ReplicaManager(
            self.config,
            self.clock,
            self.logs,
            NoController(),
            slices=Slices(self.clock),
            own_epoch=lambda: 1,
            make_fetcher=no_fetcher,
        )
        self.metadata = MetadataPublisher()
        self.metadata.subscribe(self.replicas.apply)
        for number, value in enumerate(self.agreed):
            self.metadata.handle_commit([value], number)
        self.metadata.begin()

    def crash(self, seed: int = 0, mode: CrashMode = "process") -> None:
        """Kill the node, and start it again."""
        self.storage.crash(random.Random(seed), mode)
        self.start()

    def agree(self, *batch: Record) -> MetadataImage:
        """Commit records together."""
        values = [encode_record(record) for record in batch]
        self.agreed += values
        self.metadata.handle_commit(values, len(self.agreed) - 1)
        return self.metadata.image

    def create(self, name: str = "t", number: int = 1, *, partitions: int = 1, **partition: object) -> None:
        """Add a topic, by default t with one partition that this broker leads."""
        self.agree(
            TopicRecord(name=name, topic_id=topic_id(number)),
            *(partition_record(number, index, **partition) for index in range(partitions)),
        )

    def remove(self, number: int = 1) -> None:
        """Delete a topic."""
        self.agree(RemoveTopicRecord(topic_id=topic_id(number)))

    def set(self, name: str, value: str | None, topic: str = "t") -> None:
        """Change a setting of a topic."""
        self.agree(ConfigRecord(resource_type=2, resource_name=topic, name=name, value=value))

    def turn(self) -> None:
        """Run the callbacks that are due now, as one iteration of the event loop would."""
        self.clock.run_until(self.clock.now_ms)

    def settle(self, milliseconds: int = 1000) -> None:
        """Let simulated time pass."""
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def names(self) -> list[str]:
        """Return the names of its partition directories."""
        return [name for name in self.storage.list_directory(ROOT) if "-0" in name or "-1" in name]


def partition_record(number: int, index: int = 0, **changes: object) -> PartitionRecord:
    settings: dict[str, object] = {"replicas": [NODE], "isr": [NODE], "leader": NODE, "leader_epoch": 0, "partition_epoch": 0}
    return PartitionRecord(partition_id=index, topic_id=topic_id(number), **(settings | changes))
