"""Tests the OffsetCommit handler, which rejects unknown partitions and passes the others to the group coordinator."""

import uuid
from typing import Any

import pytest
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequestGroup

from ..world import Node
from .test_find_coordinator import ready

__all__ = ["ready"]


def request(topics: dict[Any, list[int]], group: str = "g", **options: Any) -> OffsetCommitRequest:
    """Build a commit for {topic name or id: partition indexes}. Each partition's offset is 10 + its index."""
    named = [
        OffsetCommitRequestTopic(
            name=topic if isinstance(topic, str) else "",
            topic_id=topic if isinstance(topic, uuid.UUID) else uuid.UUID(int=0),
            partitions=[
                OffsetCommitRequestPartition(partition_index=index, committed_offset=10 + index, committed_metadata=None)
                for index in indexes
            ],
        )
        for topic, indexes in topics.items()
    ]
    return OffsetCommitRequest(group_id=group, topics=named, **options)


def errors(response: Any) -> dict[tuple[Any, int], str]:
    from tinykraft_wire.protocol.errors import ErrorCode

    return {
        (topic.name or topic.topic_id, result.partition_index): ErrorCode(result.error_code).name
        for topic in response.topics
        for result in topic.partitions
    }


def kept(node: Node, group: str = "g") -> dict[tuple[str, int], int]:
    """Return the offsets that the coordinator has stored for a group, by (topic, partition)."""
    found = node.services.groups.offset_fetch(OffsetFetchRequestGroup(group_id=group, topics=None))
    return {
        (topic.name, result.partition_index): result.committed_offset for topic in found.topics for result in topic.partitions
    }


@pytest.mark.parametrize("version", range(2, 10))
def test_offsets_of_existing_partitions_are_stored(ready: Node, version: int) -> None:
    ready.topic("t", 2)
    response = ready.ask(request({"t": [0, 1, 2], "none": [0]}), version)
    assert errors(response) == {
        ("t", 0): "NONE",
        ("t", 1): "NONE",
        ("t", 2): "UNKNOWN_TOPIC_OR_PARTITION",
        ("none", 0): "UNKNOWN_TOPIC_OR_PARTITION",
    }
    # Clients expect one entry for each topic, even if only some of its partitions were rejected.
    assert sorted(topic.name for topic in response.topics) == ["none", "t"]
    assert kept(ready) == {("t", 0): 10, ("t", 1): 11}


def test_topics_can_be_named_by_id(ready: Node) -> None:
    ready.topic("t")
    known, unknown = ready.topic_id("t"), uuid.UUID(int=5)
    response = ready.ask(request({known: [0, 7], unknown: [0]}), 10)
    assert errors(response) == {(known, 0): "NONE", (known, 7): "UNKNOWN_TOPIC_OR_PARTITION", (unknown, 0): "UNKNOWN_TOPIC_ID"}
    assert kept(ready) == {("t", 0): 10}


def test_request_without_known_partitions_is_answered(ready: Node) -> None:
    assert errors(ready.ask(request({"none": [0]}), 9)) == {("none", 0): "UNKNOWN_TOPIC_OR_PARTITION"}
    assert ready.ask(request({}), 9).topics == []


@pytest.mark.parametrize(
    ("options", "version", "code"),
    [
        ({"generation_id_or_member_epoch": 3, "member_id": "m"}, 9, "GROUP_ID_NOT_FOUND"),
        ({"generation_id_or_member_epoch": 3, "member_id": "m"}, 8, "ILLEGAL_GENERATION"),
    ],
)
def test_commit_from_an_unknown_member_is_rejected(ready: Node, options: dict[str, Any], version: int, code: str) -> None:
    ready.topic("t")
    response = ready.ask(request({"t": [0, 3]}, **options), version)
    assert errors(response) == {("t", 0): code, ("t", 3): "UNKNOWN_TOPIC_OR_PARTITION"}
    assert kept(ready) == {}


def test_missing_offsets_topic_returns_not_coordinator(node: Node) -> None:
    node.topic("t")
    assert errors(node.ask(request({"t": [0]}), 9)) == {("t", 0): "NOT_COORDINATOR"}


def test_a_commit_that_is_too_large_is_refused(ready: Node) -> None:
    ready.topic("t")
    asked = request({"t": [0]}, group="g" * 30_000)
    # Each record's key has the long group id, so together they exceed the batch size limit of the offsets topic.
    asked.topics[0].partitions *= 40
    assert set(errors(ready.ask(asked, 9)).values()) == {"UNKNOWN_SERVER_ERROR"}
