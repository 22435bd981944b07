"""Conformance tests of a topic's `compression.type` and of ListConfigResources, against tinykraft and Apache Kafka."""

from collections.abc import Callable

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.list_config_resources import ListConfigResourcesRequest
from tinykraft_wire.record.batch import iter_batches

from .conftest import Target
from .raw import Raw

TYPES = ("uncompressed", "gzip", "snappy", "lz4", "zstd")  # In the order of their codec ids.
TOPIC, BROKER = 2, 4  # Kafka's resource types.
VALUES = [b"%d" % number * 2000 for number in range(50)]


@pytest.mark.parametrize("name", TYPES)
def test_batches_get_the_codec_of_their_topic(target: Target, make_topic: Callable[..., str], name: str) -> None:
    topic = make_topic(compression_type=name)
    address = {"bootstrap.servers": target.bootstrap_servers}
    # The producer uses another codec than the topic, so the broker has to recompress.
    producer = Producer(address | {"compression.type": "lz4" if name == "gzip" else "gzip", "linger.ms": 100})
    for number, value in enumerate(VALUES, 1):
        producer.produce(topic, value, timestamp=number)
    assert producer.flush(30) == 0
    consumer = Consumer(address | {"group.id": target.fresh("group"), "enable.auto.commit": False, "fetch.wait.max.ms": 20})
    consumer.assign([TopicPartition(topic, 0, 0)])
    read = [(message.timestamp()[1], message.value()) for message in consumer.consume(len(VALUES), 30)]
    consumer.close()
    assert read == list(enumerate(VALUES, 1))
    wanted = FetchTopic(topic=topic, partitions=[FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=2**20)])
    with Raw(target) as raw:
        records = raw.ask(FetchRequest(topics=[wanted]), 12).responses[0].partitions[0].records
    assert {header.codec for header, _ in iter_batches(records)} == {TYPES.index(name)}


def test_resources_are_listed(target: Target, make_topic: Callable[..., str]) -> None:
    topic = make_topic()
    with Raw(target) as raw:
        listed = raw.ask(ListConfigResourcesRequest(resource_types=[TOPIC, BROKER])).config_resources
    assert {(TOPIC, topic), (BROKER, "1")} <= {(resource.resource_type, resource.resource_name) for resource in listed}
