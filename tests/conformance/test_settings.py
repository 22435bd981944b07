"""Conformance tests of `compression.type`, of internal topics' settings and of ListConfigResources, against both brokers."""

from collections.abc import Callable

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.list_config_resources import ListConfigResourcesRequest
from tinykraft_wire.record.batch import iter_batches
from waiting import wait_until

from .conftest import Target
from .raw import Raw

TYPES = ("uncompressed", "gzip", "snappy", "lz4", "zstd")  # In the order of their codec ids.
TOPIC, BROKER = 2, 4  # Kafka's resource types.
TOPIC_CONFIG = 1  # The source of a setting that a topic has of its own.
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


@pytest.mark.parametrize(
    ("key_type", "topic", "expected"),
    [
        (0, "__consumer_offsets", {"cleanup.policy": "compact", "compression.type": "producer"}),
        (
            1,
            "__transaction_state",
            {"cleanup.policy": "compact", "compression.type": "uncompressed", "min.insync.replicas": "1"}
            | {"unclean.leader.election.enable": "false"},
        ),
        (
            2,
            "__share_group_state",
            {"cleanup.policy": "delete", "compression.type": "producer", "min.insync.replicas": "1", "retention.ms": "-1"},
        ),
    ],
)
def test_an_internal_topic_has_its_own_settings(target: Target, key_type: int, topic: str, expected: dict[str, str]) -> None:
    # A share coordinator's key names a group, a topic id and a partition. The other coordinators take any key.
    find = FindCoordinatorRequest(key_type=key_type, coordinator_keys=["group:AAAAAAAAAAAAAAAAAAAAAg:0"])
    describe = DescribeConfigsRequest(
        resources=[DescribeConfigsResource(resource_type=TOPIC, resource_name=topic, configuration_keys=None)]
    )
    with Raw(target) as raw:
        wait_until(lambda: not raw.ask(find).coordinators[0].error_code, f"{topic} to be created")
        (result,) = raw.ask(describe).results
    own = {config.name: config.value for config in result.configs if config.config_source == TOPIC_CONFIG}
    assert int(own.pop("segment.bytes")) > 0
    if (target.name, topic) == ("ours", "__share_group_state"):  # A known difference; see docs/testing.md.
        assert own.pop("retention.bytes") == "-1"
    assert own == expected


def test_resources_are_listed(target: Target, make_topic: Callable[..., str]) -> None:
    topic = make_topic()
    with Raw(target) as raw:
        listed = raw.ask(ListConfigResourcesRequest(resource_types=[TOPIC, BROKER])).config_resources
    assert {(TOPIC, topic), (BROKER, "1")} <= {(resource.resource_type, resource.resource_name) for resource in listed}
