"""Tests the ListOffsets handler: lookups by timestamp, and the special timestamps for the log's start, end and maximum."""

from dataclasses import replace

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic

from ..world import Node, codes

# Kafka's special timestamps. The last three are for tiered storage.
LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING = -1, -2, -3, -4, -5, -6


def request(*timestamps: int, topic: str = "t", epoch: int = -1, index: int = 0) -> ListOffsetsRequest:
    partitions = [
        ListOffsetsPartition(partition_index=index + number, timestamp=timestamp, current_leader_epoch=epoch)
        for number, timestamp in enumerate(timestamps)
    ]
    return ListOffsetsRequest(topics=[ListOffsetsTopic(name=topic, partitions=partitions)])


def found(node: Node, timestamp: int, version: int = 11) -> tuple[int, int, int]:
    """Look up a timestamp in partition 0 of t, and return (timestamp, offset, leader epoch), with -1 for none."""
    (response,) = node.ask(request(timestamp), version).topics[0].partitions
    assert response.error_code == ErrorCode.NONE
    return response.timestamp, response.offset, response.leader_epoch


@pytest.fixture
def filled(node: Node) -> Node:
    """The node with a topic t whose offsets 0 to 3 have the timestamps 1000, 1001, 5000 and 3000."""
    node.topic("t")
    node.produce("t", b"a", b"b", timestamp=1000)
    node.produce("t", b"c", timestamp=5000)
    node.produce("t", b"d", timestamp=3000)
    return node


@pytest.mark.parametrize(
    ("timestamp", "expected"),
    [
        (LATEST, (-1, 4, 0)),
        (EARLIEST, (-1, 0, 0)),
        (EARLIEST_LOCAL, (-1, 0, 0)),
        (MAX_TIMESTAMP, (5000, 2, 0)),
        (LATEST_TIERED, (-1, -1, -1)),
        (EARLIEST_PENDING, (-1, -1, -1)),
        (0, (1000, 0, 0)),
        (1001, (1001, 1, 0)),
        (1002, (5000, 2, 0)),
        (5000, (5000, 2, 0)),
        (5001, (-1, -1, -1)),
    ],
)
def test_timestamp_maps_to_the_expected_offset(filled: Node, timestamp: int, expected: tuple[int, int, int]) -> None:
    assert found(filled, timestamp) == expected


@pytest.mark.parametrize(
    ("timestamp", "expected"),
    [(LATEST, (-1, 0, 0)), (EARLIEST, (-1, 0, 0)), (MAX_TIMESTAMP, (-1, -1, -1)), (0, (-1, -1, -1))],
)
def test_empty_log_has_only_a_start_and_an_end(node: Node, timestamp: int, expected: tuple[int, int, int]) -> None:
    node.topic("t")
    assert found(node, timestamp) == expected


@pytest.mark.parametrize("version", range(1, 12))
def test_leader_epoch_is_returned_from_version_4(filled: Node, version: int) -> None:
    assert found(filled, LATEST, version) == (-1, 4, 0 if version >= 4 else -1)
    assert found(filled, 1001, version) == (1001, 1, 0 if version >= 4 else -1)


@pytest.mark.parametrize(
    ("timestamp", "since"), [(MAX_TIMESTAMP, 7), (EARLIEST_LOCAL, 8), (LATEST_TIERED, 9), (EARLIEST_PENDING, 11), (-7, 99)]
)
def test_special_timestamp_requires_its_minimum_version(filled: Node, timestamp: int, since: int) -> None:
    for version in range(1, 12):
        (response,) = filled.ask(request(timestamp), version).topics[0].partitions
        assert response.error_code == (ErrorCode.NONE if version >= since else ErrorCode.UNSUPPORTED_VERSION), version


def test_unknown_or_duplicate_partition_is_rejected(filled: Node) -> None:
    assert codes(filled.ask(request(LATEST, LATEST)).topics[0].partitions) == ["NONE", "UNKNOWN_TOPIC_OR_PARTITION"]
    assert codes(filled.ask(request(LATEST, topic="none")).topics[0].partitions) == ["UNKNOWN_TOPIC_OR_PARTITION"]
    twice = request(LATEST)
    twice.topics[0].partitions *= 2
    assert codes(filled.ask(twice).topics[0].partitions) == ["INVALID_REQUEST"]


def test_the_leader_epoch_is_checked(filled: Node) -> None:
    partition = filled.partition("t")
    assert partition.image is not None
    partition.image, partition.leader_epoch = replace(partition.image, leader_epoch=3), 3
    for epoch, code in [(2, "FENCED_LEADER_EPOCH"), (3, "NONE"), (4, "UNKNOWN_LEADER_EPOCH"), (-1, "NONE")]:
        assert codes(filled.ask(request(LATEST, epoch=epoch)).topics[0].partitions) == [code]


def test_lookups_begin_at_the_log_start_offset(filled: Node) -> None:
    filled.partition("t").log.log_start_offset = 2
    assert found(filled, EARLIEST) == (-1, 2, 0)
    assert found(filled, 0) == (5000, 2, 0)


@pytest.mark.parametrize(
    ("timestamp", "version", "expected"),
    [
        (LATEST, 11, ErrorCode.OFFSET_NOT_AVAILABLE),
        (LATEST, 5, ErrorCode.OFFSET_NOT_AVAILABLE),
        (LATEST, 4, ErrorCode.LEADER_NOT_AVAILABLE),
        (MAX_TIMESTAMP, 11, ErrorCode.OFFSET_NOT_AVAILABLE),
        (1002, 11, ErrorCode.OFFSET_NOT_AVAILABLE),
        (1000, 11, ErrorCode.NONE),
        (EARLIEST, 11, ErrorCode.NONE),
        (EARLIEST_LOCAL, 11, ErrorCode.NONE),
    ],
)
def test_new_leader_withholds_the_end_offset_until_it_has_caught_up(
    filled: Node, timestamp: int, version: int, expected: ErrorCode
) -> None:
    """Its high watermark may still be below that of the former leader, and offsets must not go backwards (KIP-207)."""
    partition = filled.partition("t")
    assert partition.leader is not None
    partition.leader.epoch_start_offset, partition.high_watermark = 4, 2
    (response,) = filled.ask(request(timestamp), version).topics[0].partitions
    assert response.error_code == expected
    partition.leader.epoch_start_offset = 2
    (response,) = filled.ask(request(timestamp), version).topics[0].partitions
    assert response.error_code == ErrorCode.NONE
    assert response.offset <= 2


def test_max_timestamp_ignores_uncommitted_records(filled: Node) -> None:
    filled.partition("t").high_watermark = 2
    assert found(filled, MAX_TIMESTAMP) == (-1, -1, -1)


def test_max_timestamp_may_be_that_of_a_deleted_record(filled: Node) -> None:
    filled.partition("t").log.advance_start(3)
    assert found(filled, MAX_TIMESTAMP) == (5000, 2, 0)


def test_an_unknown_isolation_level_is_refused(filled: Node) -> None:
    asked = request(LATEST)
    asked.isolation_level = 2
    assert filled.ask(asked).topics[0].partitions[0].error_code == ErrorCode.INVALID_REQUEST
