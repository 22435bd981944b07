"""Tests the OffsetForLeaderEpoch handler, which returns the offset at which a leader epoch ends."""

from dataclasses import replace

import pytest
from tinykraft_wire.protocol.messages.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)

from ..world import Node, codes


def request(epoch: int, *, current: int = -1, topic: str = "t") -> OffsetForLeaderEpochRequest:
    partition = OffsetForLeaderPartition(partition=0, leader_epoch=epoch, current_leader_epoch=current)
    return OffsetForLeaderEpochRequest(topics=[OffsetForLeaderTopic(topic=topic, partitions=[partition])])


@pytest.fixture
def filled(node: Node) -> Node:
    """The node with a topic t in which leader epoch 0 has the offsets 0-1, and epoch 3 has 2-4."""
    node.topic("t")
    node.produce("t", b"a", b"b")
    partition = node.partition("t")
    assert partition.image is not None
    partition.lead(replace(partition.image, leader_epoch=3), 0)
    node.produce("t", b"c", b"d", b"e")
    return node


@pytest.mark.ci
@pytest.mark.parametrize("version", [2, 3, 4])
@pytest.mark.parametrize(
    ("epoch", "expected"), [(0, (0, 2)), (1, (0, 2)), (2, (0, 2)), (3, (3, 5)), (4, (-1, -1)), (-1, (-1, -1))]
)
def test_end_offset_of_the_epoch_is_returned(filled: Node, version: int, epoch: int, expected: tuple[int, int]) -> None:
    """`expected` is the newest epoch up to the requested one and its end offset, or (-1, -1) if the epoch is unknown."""
    (response,) = filled.ask(request(epoch), version).topics[0].partitions
    assert (response.leader_epoch, response.end_offset) == expected


@pytest.mark.parametrize(
    ("current", "code"), [(-1, "NONE"), (3, "NONE"), (2, "FENCED_LEADER_EPOCH"), (4, "UNKNOWN_LEADER_EPOCH")]
)
def test_wrong_current_leader_epoch_is_rejected(filled: Node, current: int, code: str) -> None:
    responses = filled.ask(request(3, current=current)).topics[0].partitions
    assert codes(responses) == [code]
    assert (responses[0].end_offset == -1) == (code != "NONE")


def test_unknown_topic_is_rejected(node: Node) -> None:
    assert codes(node.ask(request(0, topic="none")).topics[0].partitions) == ["UNKNOWN_TOPIC_OR_PARTITION"]
