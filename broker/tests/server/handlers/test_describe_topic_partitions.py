"""Tests the DescribeTopicPartitions handler and its pagination with a cursor."""

import pytest
from tinykraft.authorizer.port import SUPPORTED
from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_topic_partitions import Cursor, DescribeTopicPartitionsRequest, TopicRequest

from ..world import Node, codes, running


def request(*names: str, limit: int = 2000, cursor: tuple[str, int] | None = None) -> DescribeTopicPartitionsRequest:
    at = None if cursor is None else Cursor(topic_name=cursor[0], partition_index=cursor[1])
    return DescribeTopicPartitionsRequest(
        topics=[TopicRequest(name=name) for name in names], response_partition_limit=limit, cursor=at
    )


def pages(node: Node, *names: str, limit: int) -> list[list[tuple[str, list[int]]]]:
    """Follow the cursor to the end, and return each page as a list of (topic, partition indexes)."""
    found, cursor = [], None
    for _ in range(100):
        response = node.ask(request(*names, limit=limit, cursor=cursor))
        found.append([(topic.name, [partition.partition_index for partition in topic.partitions]) for topic in response.topics])
        if response.next_cursor is None:
            return found
        cursor = (response.next_cursor.topic_name, response.next_cursor.partition_index)
    raise AssertionError("it never ends")


@pytest.fixture
def topics(node: Node) -> Node:
    for name, count in [("b", 3), ("a", 2), ("c", 1)]:
        node.topic(name, count)
    return node


def test_all_topics_are_listed_in_name_order(topics: Node) -> None:
    assert pages(topics, limit=2000) == [[("a", [0, 1]), ("b", [0, 1, 2]), ("c", [0])]]


@pytest.mark.parametrize(
    ("limit", "expected"),
    [
        (1, [[("a", [0])], [("a", [1])], [("b", [0])], [("b", [1])], [("b", [2])], [("c", [0])]]),
        (2, [[("a", [0, 1])], [("b", [0, 1])], [("b", [2]), ("c", [0])]]),
        (4, [[("a", [0, 1]), ("b", [0, 1])], [("b", [2]), ("c", [0])]]),
        (6, [[("a", [0, 1]), ("b", [0, 1, 2]), ("c", [0])]]),
    ],
)
def test_partition_limit_splits_the_response_into_pages(
    topics: Node, limit: int, expected: list[list[tuple[str, list[int]]]]
) -> None:
    assert pages(topics, limit=limit) == expected


def test_named_topics_are_sorted_and_get_individual_errors(topics: Node) -> None:
    response = topics.ask(request("c", "none", "a", "bad name", "c"))
    assert [topic.name for topic in response.topics] == ["a", "bad name", "c", "none"]
    assert codes(response.topics) == ["NONE", "INVALID_TOPIC_EXCEPTION", "NONE", "UNKNOWN_TOPIC_OR_PARTITION"]
    partition = response.topics[0].partitions[0]
    assert (partition.leader_id, partition.isr_nodes, partition.eligible_leader_replicas) == (1, [1], [])
    assert response.topics[0].topic_authorized_operations == SUPPORTED[ResourceType.TOPIC]
    assert response.topics[0].topic_id == topics.topic_id("a")


def test_invalid_cursor_is_rejected_but_a_deleted_topic_is_skipped(topics: Node) -> None:
    # A cursor on a topic that was not requested, and one with a negative partition.
    for cursor in [("b", 0), ("a", -1)]:
        response = topics.ask(request("a", "c", cursor=cursor))
        assert set(codes(response.topics)) == {ErrorCode.INVALID_REQUEST.name}
    # If the cursor's topic was deleted since the last page, the listing continues with the next topic.
    assert [topic.name for topic in topics.ask(request(cursor=("aa", 0))).topics] == ["b", "c"]


def test_broker_setting_limits_the_page_size() -> None:
    with running(max_request_partition_size_limit="2") as node:
        node.topic("t", 3)
        assert pages(node, limit=2000) == [[("t", [0, 1])], [("t", [2])]]


def test_unknown_topic_after_a_full_page_is_left_for_the_next_one(topics: Node) -> None:
    assert pages(topics, "c", "none", limit=1) == [[("c", [0])], [("none", [])]]
