"""Tests of AssignReplicasToDirs, with which an Apache Kafka broker reports the log directory of each replica.

A broker's epoch equals its id.
"""

from typing import Any

import pytest
from tinykraft.controller.directories import assign_replicas
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    DirectoryData,
    PartitionData,
    TopicData,
)
from tinykraft_wire.protocol.messages.metadata_records import PartitionRecord, TopicRecord
from tinykraft_wire.protocol.types import UUID

from .cluster import Cluster

TOPIC = UUID(int=7)
# The directory that `Cluster` registers for broker 1, and one that no broker has.
OWN, LOST = UUID(int=101), UUID(int=999)


@pytest.fixture
def cluster() -> Cluster:
    """Brokers 1 and 2, and the topic "t" with partition 0 on both and partition 1 only on broker 2."""
    made = Cluster((1, 2))
    partition = PartitionRecord(partition_id=0, topic_id=TOPIC, replicas=[1, 2], isr=[1, 2], leader=1)
    elsewhere = PartitionRecord(partition_id=1, topic_id=TOPIC, replicas=[2], isr=[2], leader=2)
    made.replay([TopicRecord(name="t", topic_id=TOPIC), partition, elsewhere])
    return made


def ask(cluster: Cluster, directory: UUID, *indexes: int, topic: UUID = TOPIC, epoch: int = 1) -> Any:
    """Let broker 1 report that these partitions are in `directory`, and return the response."""
    topics = [TopicData(topic_id=topic, partitions=[PartitionData(partition_index=index) for index in indexes])]
    directories = [DirectoryData(id=directory, topics=topics)]
    return cluster.decide(assign_replicas, AssignReplicasToDirsRequest(broker_id=1, broker_epoch=epoch, directories=directories))


def test_directory_of_a_replica_is_recorded(cluster: Cluster) -> None:
    response = ask(cluster, OWN, 0, 1, 2)
    codes = {result.partition_index: ErrorCode(result.error_code).name for result in response.directories[0].topics[0].partitions}
    assert codes == {0: "NONE", 1: "NOT_LEADER_OR_FOLLOWER", 2: "UNKNOWN_TOPIC_OR_PARTITION"}
    partition = cluster.image.topics["t"].partitions[0]
    assert partition.directories == (OWN, UUID(int=0))  # The zero id means unassigned.
    assert (partition.leader, partition.isr) == (1, (1, 2))
    ask(cluster, OWN, 0)
    assert not cluster.records, "a repeated request changes nothing"
    (other,) = ask(cluster, OWN, 0, topic=LOST).directories[0].topics[0].partitions
    assert other.error_code == ErrorCode.UNKNOWN_TOPIC_ID


def test_a_replica_in_a_lost_directory_leaves_the_isr(cluster: Cluster) -> None:
    ask(cluster, LOST, 0)
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr, partition.directories[0]) == (2, (2,), LOST)


def test_request_with_a_stale_broker_epoch_is_rejected(cluster: Cluster) -> None:
    assert ask(cluster, OWN, 0, epoch=9).error_code == ErrorCode.STALE_BROKER_EPOCH
    assert not cluster.records
