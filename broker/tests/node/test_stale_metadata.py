"""Tests that a replica that is cut off from the quorum keeps tombstones and markers, because it cannot know the current ISR.

Compaction may remove a tombstone or transaction marker only when every replica has it. `Three` is a simulated cluster of three
brokers. From test_internal_logs.py: `commit(broker, partition, offset)` commits a group's offset (None writes a tombstone), `end`
writes a producer's marker, `transaction` does both, and `markers` returns the log offsets of the remaining markers. A log is
compacted up to its `first_dirty_offset`.
"""

import pytest
from tinykraft.coordinator.journal import Producer
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.node.broker import Broker
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import iter_records

from .conftest import Three
from .test_internal_logs import SETTINGS, commit, end, markers, transaction

pytestmark = pytest.mark.ci
CONTROLLER_PORT = 9093
COMPACTED = {"cleanup.policy": "compact", "delete.retention.ms": "3000", "segment.ms": "500", "min.cleanable.dirty.ratio": "0"}


def with_topic(name: str) -> tuple[Three, Broker, Broker]:
    """A cluster with a compacted partition, its leader, and a follower that has just been cut off from the quorum."""
    three = Three(log_cleaner_backoff_ms="200", **SETTINGS)
    leader, stale = three.controller, three.controller % 3 + 1
    topic = CreatableTopic(
        name=name,
        num_partitions=-1,
        replication_factor=-1,
        assignments=[CreatableReplicaAssignment(partition_index=0, broker_ids=[leader, stale, stale % 3 + 1])],
        configs=[CreatableTopicConfig(name=key, value=value) for key, value in COMPACTED.items()],
    )
    assert three.ask(leader, CreateTopicsRequest(topics=[topic], timeout_ms=5000), 7).topics[0].error_code == ErrorCode.NONE
    three.time.run_until(three.time.now_ms + 2000)
    three.wires.cut_off(f"broker-{stale}", CONTROLLER_PORT)  # Block only the controller port, so that replication continues.
    return three, three.nodes[leader], three.nodes[stale]


def tombstones(broker: Broker, topic: str) -> int:
    """Count the tombstones in this broker's segment files of the topic."""
    directory = broker.logs.logs[topic, 0].directory
    files = broker.world.storage.files().items()
    segments = [content for path, content in files if path.startswith(directory) and path.endswith(".log")]
    batches = (batch for content in segments for batch in iter_batches(content))
    return sum(record.value is None for header, batch in batches for record in iter_records(batch, header))


@pytest.mark.full
def test_cut_off_replica_keeps_markers_and_tombstones_of_the_offsets_topic() -> None:
    three, leader, stale = with_topic(CONSUMER_OFFSETS)

    def work() -> None:
        for number in range(90):
            commit(leader, 0, number)
            three.time.run_until(three.time.now_ms + 400)

    commit(leader, 1, 6, Producer(7, 0))
    end(leader, 7, committed=False)
    transaction(leader, 0)
    commit(leader, 2, None)
    work()
    assert stale.logs.logs[CONSUMER_OFFSETS, 0].first_dirty_offset > 70, "the follower must have compacted"
    assert (markers(stale), tombstones(stale, CONSUMER_OFFSETS)) == ([1, 3], 1)
    three.wires.heal()
    work()
    # A producer's last marker is always kept, because it holds the producer's epoch.
    assert (markers(stale), tombstones(stale, CONSUMER_OFFSETS)) == ([3], 0)


@pytest.mark.full
def test_cut_off_replica_keeps_tombstones_of_an_ordinary_topic() -> None:
    three, leader, stale = with_topic("t")
    replicas = leader.services.replicas

    def write(key: bytes, value: bytes | None, count: int) -> None:
        for _ in range(count):
            replicas.append(replicas.find("t", 0), build_batch([(key, value)], leader.world.clock.wall_ms()), 1)
            three.time.run_until(three.time.now_ms + 600)

    write(b"deleted", None, 1)
    write(b"other", b"v", 30)
    assert stale.logs.logs["t", 0].first_dirty_offset > 20, "the follower must have compacted"
    assert tombstones(stale, "t") == 1
    three.wires.heal()
    write(b"other", b"v", 30)
    assert tombstones(stale, "t") == 0
