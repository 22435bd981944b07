"""Tests the DeleteRecords handler, which advances the log start offset of partitions."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic

from ..world import Node


def request(offset: int, topic: str = "t", index: int = 0) -> DeleteRecordsRequest:
    partition = DeleteRecordsPartition(partition_index=index, offset=offset)
    return DeleteRecordsRequest(topics=[DeleteRecordsTopic(name=topic, partitions=[partition])], timeout_ms=1000)


def deleted(node: Node, offset: int, topic: str = "t", index: int = 0, version: int | None = None) -> tuple[str, int]:
    """The error and the low watermark."""
    (result,) = node.ask(request(offset, topic, index), version).topics[0].partitions
    return ErrorCode(result.error_code).name, result.low_watermark


@pytest.mark.parametrize("version", [0, 1, 2])
def test_every_version_advances_the_log_start_offset(node: Node, version: int) -> None:
    node.produce(node.topic("t"), b"a", b"b", b"c")
    assert deleted(node, 2, version=version) == ("NONE", 2)
    assert node.partition("t").log.log_start_offset == 2


def test_records_can_be_deleted_only_up_to_the_high_watermark(node: Node) -> None:
    node.produce(node.topic("t"), b"a", b"b", b"c")
    assert deleted(node, 4) == deleted(node, -2) == ("OFFSET_OUT_OF_RANGE", -1)
    assert deleted(node, 1) == ("NONE", 1)
    assert deleted(node, 0) == ("NONE", 1), "the log start offset must not move back"
    assert deleted(node, -1) == deleted(node, -1) == ("NONE", 3)  # -1 means the high watermark
    assert node.produce("t", b"d") == 3


def test_compacted_internal_and_unknown_topics_are_rejected(node: Node) -> None:
    node.topic("compacted", cleanup_policy="compact")
    node.topic("both", cleanup_policy="compact,delete")
    assert deleted(node, 0, "compacted") == ("POLICY_VIOLATION", -1)
    assert deleted(node, 0, "both") == ("NONE", 0)
    assert deleted(node, 0, "none") == ("UNKNOWN_TOPIC_OR_PARTITION", -1)
    assert deleted(node, 0, "both", 1) == ("UNKNOWN_TOPIC_OR_PARTITION", -1)
    assert deleted(node, 0, "__consumer_offsets") == ("INVALID_TOPIC_EXCEPTION", -1)


def test_each_partition_has_a_response_of_its_own(node: Node) -> None:
    for topic in ("t", "u"):
        node.produce(node.topic(topic), b"a", b"b")
    asked = request(1)
    asked.topics[0].partitions.append(DeleteRecordsPartition(partition_index=7, offset=0))
    asked.topics.append(DeleteRecordsTopic(name="u", partitions=[DeleteRecordsPartition(partition_index=0, offset=-1)]))
    results = {
        (topic.name, partition.partition_index): (partition.error_code, partition.low_watermark)
        for topic in node.ask(asked).topics
        for partition in topic.partitions
    }
    unknown = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert results == {("t", 0): (0, 1), ("t", 7): (unknown, -1), ("u", 0): (0, 2)}
    assert node.ask(DeleteRecordsRequest(topics=[], timeout_ms=1000)).topics == []
