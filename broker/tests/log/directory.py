"""Test helpers for a whole log directory: a node's simulated disk, on which a `LogManager` can be started and crashed."""

import random
import uuid

from tinykraft.clock.simulated import SimulatedClock
from tinykraft.log.failure import LogDirFailure
from tinykraft.log.log_manager import LogManager
from tinykraft.log.partition_log import PartitionLog
from tinykraft.log.properties import MetaProperties
from tinykraft.storage.simulated import SimulatedStorage

from .disk import Config

ROOT = "/node/data"
ONE, TWO = uuid.UUID(int=1), uuid.UUID(int=2)
META = MetaProperties("4L6g3nShT-eMCtK--X86sw", 1, uuid.UUID(int=9))


class Node:
    """A simulated disk; each `start` opens a new `LogManager` on it.

    `failures` collects the errors that are fatal for the whole log directory.
    """

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.storage = SimulatedStorage(self.clock)
        self.storage.make_directory("/node")
        self.storage.fsync_directory("/")
        self.failures: list[LogDirFailure] = []

    def start(self) -> LogManager:
        logs = LogManager(self.storage, self.clock, ROOT, self.failures.append)
        logs.claim()
        if logs.meta is None:
            logs.format(META)
        logs.open()
        return logs

    def settle(self, milliseconds: int = 1000) -> None:
        """Run the clock until background work has finished."""
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def names(self) -> list[str]:
        return self.storage.list_directory(ROOT)

    def partitions(self) -> list[str]:
        return [name for name in self.names() if "-0" in name or "-1" in name]

    def crash(self, seed: int | None = None) -> None:
        """Kill the process or, with a seed, cut the power, which loses a random part of what was not fsynced."""
        self.storage.crash(random.Random(seed), "process" if seed is None else "torn")


def create(logs: LogManager, topic: str = "t", partition: int = 0, topic_id: uuid.UUID = ONE) -> PartitionLog:
    """Open or create a partition's log, by default that of `t-0`."""
    return logs.get_or_create(topic, partition, topic_id, Config())
