"""Tests committed offsets when a node learns of a topic's deletion, its recreation and its own election in one metadata image.

This happens when the node catches up from a metadata snapshot.

The node must drop the offsets of the deleted topic, but keep those committed for the new one.
"""

import pytest
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequestGroup

from .machines import Machines

pytestmark = pytest.mark.ci


def commit(machines: Machines, group_id: str, offset: int) -> None:
    topic_id = machines[1].broker.metadata.image.topics["t"].topic_id
    partitions = [OffsetCommitRequestPartition(partition_index=0, committed_offset=offset)]
    topics = [OffsetCommitRequestTopic(name="t", topic_id=topic_id, partitions=partitions)]
    response = machines.ask(1, OffsetCommitRequest(group_id=group_id, topics=topics))
    assert response.topics[0].partitions[0].error_code == ErrorCode.NONE


def test_a_coordinator_that_is_elected_with_the_update_of_a_recreated_topic_keeps_its_new_offsets(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    machines.create(CONSUMER_OFFSETS)  # Broker 1 leads it, and so is the coordinator; broker 2 is next in line.
    machines.run(1000)
    commit(machines, "old", 1)
    successor = machines[2].broker
    # Withhold metadata updates from broker 2's subscribers while the topic is recreated and the coordinator dies.
    with monkeypatch.context() as held_back:
        held_back.setattr(successor.metadata, "_publish", lambda: None)
        machines.ask(1, DeleteTopicsRequest(topics=[DeleteTopicState(name="t")], timeout_ms=10_000))
        machines.until(lambda: all("t" not in machine.broker.metadata.image.topics for machine in machines.up))
        machines.create("t", (1, 3))
        commit(machines, "new", 7)
        machines.run(1000)
        machines[1].kill()
        machines.until(lambda: successor.metadata.image.topics[CONSUMER_OFFSETS].partitions[0].leader == 2)
        machines.run(1000)
    successor.metadata.begin()  # Publish all that was withheld as one update.
    machines.run(3000)

    def fetched(group_id: str) -> list[int]:
        found = successor.services.groups.offset_fetch(OffsetFetchRequestGroup(group_id=group_id, topics=None))
        return [partition.committed_offset for topic in found.topics for partition in topic.partitions]

    assert (fetched("old"), fetched("new")) == ([], [7])
