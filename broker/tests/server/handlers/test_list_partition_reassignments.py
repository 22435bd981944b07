"""Tests the ListPartitionReassignments handler, which lists the partitions whose replicas are being moved."""

import pytest
from tinykraft.metadata.image import MetadataImage
from tinykraft.server.handlers.list_partition_reassignments import moving
from tinykraft_wire.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsTopics,
)
from tinykraft_wire.protocol.messages.metadata_records import PartitionRecord, TopicRecord
from tinykraft_wire.protocol.types import UUID

from ..world import Node

TOPIC = UUID(int=7)


def test_list_is_empty_without_reassignments(node: Node) -> None:
    node.topic("t")
    for topics in (None, [ListPartitionReassignmentsTopics(name="t", partition_indexes=[0])]):
        response = node.ask(ListPartitionReassignmentsRequest(topics=topics))
        assert (response.error_code, response.topics) == (0, [])


@pytest.mark.parametrize(
    ("asked", "found"), [(None, [1]), (("t", [0, 1, 2]), [1]), (("t", [0]), []), (("t", []), []), (("unknown", [1]), [])]
)
def test_moving_partition_is_listed_if_it_matches_the_filter(asked: tuple[str, list[int]] | None, found: list[int]) -> None:
    """`moving` is the handler's lookup.

    `asked` is the filter (topic, indexes) or None for all, and `found` the expected indexes.
    """
    still = PartitionRecord(partition_id=0, topic_id=TOPIC, replicas=[1, 2], isr=[1, 2], leader=1)
    moves = PartitionRecord(
        partition_id=1, topic_id=TOPIC, replicas=[3, 1, 2], isr=[1, 2], leader=1, adding_replicas=[3], removing_replicas=[2]
    )
    image = MetadataImage().apply([TopicRecord(name="t", topic_id=TOPIC), still, moves], 3)
    topics = None if asked is None else [ListPartitionReassignmentsTopics(name=asked[0], partition_indexes=asked[1])]
    (topic,) = moving(image, ListPartitionReassignmentsRequest(topics=topics)) or [None]
    assert [partition.partition_index for partition in topic.partitions if topic] == found if topic else found == []
    if topic:
        (moved,) = topic.partitions
        assert (moved.replicas, moved.adding_replicas, moved.removing_replicas) == ([3, 1, 2], [3], [2])
