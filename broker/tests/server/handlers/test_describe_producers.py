"""Tests the DescribeProducers handler, which lists the idempotent producers of each partition."""

from tinykraft.server.handlers.describe_producers import REPEATED_PRODUCERS_MAX
from tinykraft_wire.protocol.messages.describe_producers import ActiveProducer, DescribeProducersRequest, TopicRequest

from ..world import Node, batch, codes


def test_each_partition_is_described_as_often_as_it_is_named(node: Node) -> None:
    node.topic("t", 2)
    node.produce_batch("t", batch(b"a", b"b", producer_id=7, producer_epoch=3, base_sequence=0))
    node.produce("t", b"without a producer id", index=1)
    topic, again = node.ask(DescribeProducersRequest(topics=[TopicRequest(name="t", partition_indexes=[0, 1, 2, 0])] * 2)).topics
    assert codes(topic.partitions) == codes(again.partitions) == ["NONE", "NONE", "UNKNOWN_TOPIC_OR_PARTITION", "NONE"]
    producer = ActiveProducer(producer_id=7, producer_epoch=3, last_sequence=1, last_timestamp=1001, coordinator_epoch=-1)
    assert [partition.active_producers for partition in topic.partitions] == [[producer], [], [], [producer]]


def test_repetitions_are_bounded(node: Node) -> None:
    node.topic("t")
    node.produce_batch("t", batch(b"a", producer_id=7, producer_epoch=3, base_sequence=0))
    asked = TopicRequest(name="t", partition_indexes=[0] * (REPEATED_PRODUCERS_MAX + 2))
    (topic,) = node.ask(DescribeProducersRequest(topics=[asked])).topics
    assert codes(topic.partitions[-2:]) == ["NONE", "INVALID_REQUEST"]
