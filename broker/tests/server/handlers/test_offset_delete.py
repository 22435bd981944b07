"""Tests the OffsetDelete handler, which deletes a group's offsets in topics that it is not subscribed to."""

from copy import deepcopy

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
)

from ..world import Node, codes
from .members import stable
from .test_find_coordinator import ready
from .test_offset_commit import kept
from .test_offset_commit import request as commit

__all__ = ["ready"]


def request(topics: dict[str, list[int]], group: str = "g") -> OffsetDeleteRequest:
    named = [
        OffsetDeleteRequestTopic(name=name, partitions=[OffsetDeleteRequestPartition(partition_index=index) for index in indexes])
        for name, indexes in topics.items()
    ]
    return OffsetDeleteRequest(group_id=group, topics=named)


def test_only_offsets_of_unsubscribed_topics_are_deleted(ready: Node) -> None:
    for topic in ("t", "u"):
        ready.topic(topic, 2)
    joined = stable(ready)
    member = {"generation_id_or_member_epoch": 1, "member_id": joined.member_id}
    ready.ask(commit({"t": [0], "u": [0, 1]}, **member), 9)
    response = ready.ask(request({"t": [0], "u": [0, 5], "none": [0]}))
    assert response.error_code == 0
    assert {topic.name: codes(topic.partitions) for topic in response.topics} == {
        "t": ["GROUP_SUBSCRIBED_TO_TOPIC"],
        "u": ["NONE", "UNKNOWN_TOPIC_OR_PARTITION"],
        "none": ["UNKNOWN_TOPIC_OR_PARTITION"],
    }
    assert kept(ready) == {("t", 0): 10, ("u", 1): 11}


def test_repeated_topics_are_merged_and_empty_ones_dropped(ready: Node) -> None:
    for topic in ("t", "u"):
        ready.topic(topic)
    for asked, version in ((commit({"t": [0, 5], "u": []}), 9), (request({"t": [0, 5], "u": []}), 0)):
        asked.topics += deepcopy(asked.topics)
        assert [(topic.name, len(topic.partitions)) for topic in ready.ask(asked, version).topics] == [("t", 4)]


def test_missing_offsets_topic_or_group_is_an_error(node: Node) -> None:
    assert node.ask(request({"t": [0]})).error_code == ErrorCode.NOT_COORDINATOR
    node.services.groups.ensure_topic()
    node.until(lambda: "__consumer_offsets" in node.services.metadata.image.topics)
    assert node.ask(request({"t": [0]})).error_code == ErrorCode.GROUP_ID_NOT_FOUND
