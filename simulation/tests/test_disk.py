"""Tests a single simulated broker on a full, slow or failing disk: which requests fail, which continue, and when it exits.

The `Oracle` records what clients were promised and what they read. A `Script` is a generator that a simulated client runs.
`host.incarnations` counts the broker's starts, and `host.fatal` lists its fatal errors. The reserve is disk space that the broker
sets aside, so that it can still write metadata and offsets on a full disk.
"""

from uuid import UUID

import pytest
from simulation.admin import Admin
from simulation.alone import BROKER, SETTINGS
from simulation.consumer import Consumer
from simulation.oracle import Oracle
from simulation.producer import Producer
from simulation.script import Script
from simulation.scripted.scenario import ScriptedScenario
from simulation.world import Host, Simulation
from tinykraft_wire.protocol.errors import ErrorCode

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
SECOND_MS = 1000


class Lab:
    """A running broker without random faults, with a topic, a producer and a consumer."""

    def __init__(self, *, fsyncs: bool = True) -> None:
        self.simulation = Simulation("disk")
        self.simulation.fsyncs = fsyncs
        self.oracle = Oracle(self.simulation.note)
        self.simulation.watchers.append(self.oracle)
        self.host: Host = self.simulation.add_host(BROKER, 1, SETTINGS)
        self.admin = Admin(self.simulation, self.oracle, "admin", BROKER)
        self.made: dict[str, UUID] = {}  # The ids of the topics whose creation was confirmed.
        self.host.start()
        self.make_topic("article-topic")
        self.run(2 * SECOND_MS)
        topic_id = self.made["article-topic"]
        self.producer = Producer(
            self.simulation,
            self.oracle,
            "producer",
            BROKER,
            topic="article-topic",
            topic_id=topic_id,
            partitions=1,
            idempotent=True,
            pace=ScriptedScenario.pace,
        )
        topics = {"article-topic": (topic_id, 1)}
        self.consumer = Consumer(self.simulation, self.oracle, "consumer", BROKER, group="mail", topics=topics)
        self.run(5 * SECOND_MS)

    def make_topic(self, name: str) -> None:
        def make() -> Script:
            self.made[name] = yield from self.admin.create_topic(name, 1, {})

        self.admin.spawn(make())

    def run(self, duration_ms: int) -> None:
        self.simulation.run_until(self.simulation.clock.now_ms + duration_ms)

    @property
    def acknowledged(self) -> int:
        return sum(len(partition.acknowledged) for partition in self.oracle.partitions.values())

    @property
    def read(self) -> int:
        """The number of records that the consumer has processed."""
        return sum(len(offsets) for offsets in self.oracle.processed.get("mail", {}).values())


@pytest.mark.ci
def test_a_full_disk_refuses_writes_serves_reads_and_recovers_by_itself() -> None:
    lab = Lab()
    lab.host.storage.capacity_bytes = lab.host.storage.used_bytes
    lab.run(SECOND_MS)
    before = lab.acknowledged
    assert before > 10
    late = Consumer(lab.simulation, lab.oracle, "late", BROKER, group="late", topics=lab.consumer.topics)
    lab.run(20 * SECOND_MS)
    assert lab.acknowledged == before
    assert set(lab.producer.refused) == {ErrorCode.KAFKA_STORAGE_ERROR}
    assert lab.read == before, "the records that were stored before the disk filled up must be read"
    # `doing` is what the client waits for.
    assert (late.doing, bool(lab.oracle.processed["late"])) == ("records", True), "the reserve has room for a new group"
    assert lab.host.incarnations == 1
    lab.host.storage.capacity_bytes = None
    lab.run(20 * SECOND_MS)
    assert lab.acknowledged > before + 10
    assert lab.read > before
    assert (lab.host.incarnations, lab.host.fatal) == (1, [])


@pytest.mark.ci
def test_full_disk_without_a_reserve_delays_topic_creation_until_space_is_free() -> None:
    lab = Lab()
    # Neither the reserve nor the files that the broker deletes make any room.
    lab.host.storage.capacity_bytes = 0
    lab.make_topic("comment-topic")
    lab.run(20 * SECOND_MS)
    assert "comment-topic" not in lab.made
    lab.host.storage.capacity_bytes = None
    lab.run(20 * SECOND_MS)
    assert "comment-topic" in lab.made
    assert (lab.host.incarnations, lab.host.fatal) == (1, [])


@pytest.mark.ci
def test_partition_created_on_a_full_disk_accepts_writes_once_space_is_free() -> None:
    """The disk fills up after the topic's metadata is written, but before its partition is created."""
    lab = Lab()
    lab.host.storage.fsync_delay_ms = 500
    lab.make_topic("comment-topic")
    lab.run(100)
    lab.host.storage.capacity_bytes = lab.host.storage.used_bytes
    lab.run(5 * SECOND_MS)
    assert "comment-topic" in lab.made
    producer = Producer(
        lab.simulation,
        lab.oracle,
        "second",
        BROKER,
        topic="comment-topic",
        topic_id=lab.made["comment-topic"],
        partitions=1,
        idempotent=False,
        pace=ScriptedScenario.pace,
    )
    lab.run(5 * SECOND_MS)
    assert set(producer.refused) == {ErrorCode.KAFKA_STORAGE_ERROR}
    lab.host.storage.capacity_bytes = None
    lab.run(10 * SECOND_MS)
    assert lab.oracle.partitions[lab.made["comment-topic"], 0].acknowledged
    assert (lab.host.incarnations, lab.host.fatal) == (1, [])


@pytest.mark.ci
def test_slow_fsync_delays_topic_creation_but_not_producers_that_wait_for_none() -> None:
    lab = Lab(fsyncs=False)
    lab.host.storage.fsync_delay_ms = 3 * SECOND_MS
    lab.run(4 * SECOND_MS)  # Let the operations in progress finish.
    before = lab.acknowledged
    lab.make_topic("comment-topic")
    lab.run(2 * SECOND_MS)
    assert lab.acknowledged > before
    assert lab.read >= before
    assert "comment-topic" not in lab.made, "the creation must not be confirmed before it is durable"
    lab.run(10 * SECOND_MS)
    assert "comment-topic" in lab.made
    assert lab.host.incarnations == 1


def test_failed_fsync_stops_the_broker_with_an_error_that_names_the_file() -> None:
    lab = Lab()
    lab.host.restart_after_ms = None  # No automatic restart.
    lab.host.storage.fail_fsync = True
    lab.run(10 * SECOND_MS)
    assert lab.host.broker is None
    assert len(lab.host.fatal) == 1
    assert "simulated fsync error on /data/" in lab.host.fatal[0]
    assert lab.host.fatal[0].endswith("this log directory has failed")
    path = lab.host.fatal[0].partition(" on ")[2].partition(":")[0]
    assert path in lab.host.storage.files()
    lab.host.storage.fail_fsync = False
    before = lab.acknowledged
    lab.host.start()
    lab.run(10 * SECOND_MS)
    assert lab.host.ready
    assert lab.acknowledged > before, "after a restart on a repaired disk, writes must succeed again"


def test_failed_write_stops_the_broker_with_an_error_that_names_the_file() -> None:
    lab = Lab()
    lab.host.restart_after_ms = None
    lab.host.storage.fail_writes = True
    lab.run(10 * SECOND_MS)
    assert lab.host.broker is None
    assert "simulated write error on /data/" in lab.host.fatal[0]
