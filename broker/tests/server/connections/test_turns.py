"""Tests that large requests, and many small ones, are spread over several event loop turns so that they block nobody.

A turn is one iteration of the event loop. The imported `*_PER_TURN` and `*_PER_STEP_*` constants limit the work in one.
"""

import pytest
from tinykraft.log.decoding import DECOMPRESSED_PER_STEP_BYTES
from tinykraft.server.handlers.fetch import FILLED_PER_TURN
from tinykraft.server.quotas.pace import LARGE_READ_BYTES, REQUESTS_PER_TURN
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.compression import GZIP, LZ4, SNAPPY, ZSTD

from ..wire import Client, frame
from ..world import Node, batch, codes, produce_request

MANY = FILLED_PER_TURN + 50  # more partitions than a Fetch reads in one turn


def test_many_requests_in_one_read_yield_to_the_event_loop(node: Node) -> None:
    node.topic("t")
    client = Client(node)
    client.feed(frame(produce_request("t", batch()), 9) * 2 * REQUESTS_PER_TURN)
    assert node.partition("t").log.log_end_offset <= REQUESTS_PER_TURN
    node.until(lambda: node.partition("t").log.log_end_offset == 2 * REQUESTS_PER_TURN)


def test_a_large_read_is_the_connections_last_in_that_turn(node: Node) -> None:
    node.topic("t")
    client, request = Client(node), frame(produce_request("t", batch(bytes(LARGE_READ_BYTES // 2))), 9)
    client.feed(request)
    assert client.transport.reading
    # The complete requests of the large read are answered before the pause, and the third has arrived in part.
    client.feed(request * 2 + request[:100])
    assert (len(client.correlation_ids), client.transport.reading) == (3, False)
    paused_ms = node.clock.now_ms
    node.until(lambda: client.transport.reading)
    assert node.clock.now_ms == paused_ms
    client.feed(request[100:])
    assert (len(client.correlation_ids), client.transport.reading) == (4, True)


@pytest.mark.ci
def test_many_partitions_are_written_and_read_in_turns(node: Node) -> None:
    node.topic("t", MANY)
    node.pass_time(10)
    client = Client(node)
    data = [PartitionProduceData(index=index, records=batch()) for index in range(MANY)]
    client.send(ProduceRequest(acks=-1, timeout_ms=1000, topic_data=[TopicProduceData(name="t", partition_data=data)]), 9)
    assert node.partition("t", MANY - 1).log.log_end_offset == 0
    node.until(lambda: bool(client.correlation_ids))
    assert codes(client.answers((ProduceResponse, 9))[0].responses[0].partition_responses) == ["NONE"] * MANY
    wanted = [FetchPartition(partition=index, partition_max_bytes=1000) for index in range(MANY)]
    asked = node.send(FetchRequest(max_bytes=1 << 20, topics=[FetchTopic(topic="t", partitions=wanted)]), 12)
    assert asked.answers == []
    node.until(lambda: bool(asked.answers))
    assert sum(1 for partition in asked.answers[0].responses[0].partitions if partition.records) == MANY


@pytest.mark.ci
def test_many_topics_are_created_in_parts_and_answered_together(node: Node) -> None:
    names = [f"t{number}" for number in range(MANY)]
    client = Client(node)
    # "t0" is named twice, first and last, and the duplicate must be detected across the parts.
    topics = [CreatableTopic(name=name, num_partitions=1, replication_factor=1) for name in [*names, "t0"]]
    client.send(CreateTopicsRequest(topics=topics, timeout_ms=1000), 7)
    node.until(lambda: bool(node.services.metadata.image.topics))
    assert len(node.services.metadata.image.topics) < MANY // 2
    node.until(lambda: bool(client.correlation_ids))
    results = client.answers((CreateTopicsResponse, 7))[0].topics
    assert sorted(topic.name for topic in results) == sorted(names)
    assert [topic.name for topic in results if topic.error_code] == ["t0"]


@pytest.mark.parametrize("codec", [GZIP, SNAPPY, LZ4, ZSTD])
def test_a_large_batch_is_not_decompressed_in_one_turn(node: Node, codec: int) -> None:
    node.topic("t", cleanup_policy="compact")  # the broker decompresses to check that every record has a key
    client = Client(node)
    client.send(produce_request("t", batch(bytes(2 * DECOMPRESSED_PER_STEP_BYTES), codec=codec)), 9)
    assert client.correlation_ids == []
    node.until(lambda: bool(client.correlation_ids))
    assert node.partition("t").log.log_end_offset == 1
