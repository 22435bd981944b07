"""Unmodified kafka-python against our broker and against Apache Kafka."""

import time
import warnings
from collections.abc import Callable, Iterator

import pytest
from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import KafkaAdminClient, NewTopic
from kafka.errors import OffsetOutOfRangeError, TopicAlreadyExistsError
from prerequisites import needs_lz4
from waiting import wait_until

from .conftest import SESSION_TIMEOUT_MS, Target

TIMEOUT_SECONDS = 30
MakeTopic = Callable[..., str]


@pytest.fixture(autouse=True)
def _its_own_warnings() -> Iterator[None]:
    """Ignore warnings from kafka-python's own code."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        yield


@pytest.mark.parametrize("codec", [None, "gzip", "snappy", pytest.param("lz4", marks=needs_lz4), "zstd"])
def test_produced_records_are_consumed_in_order(target: Target, make_topic: MakeTopic, codec: str | None) -> None:
    topic = make_topic()
    producer = KafkaProducer(bootstrap_servers=target.bootstrap_servers, compression_type=codec, acks="all")
    values = [f"값 {number} ".encode() * 10 for number in range(200)]
    sent = [producer.send(topic, value, key=b"k", headers=[("h", b"1")]) for value in values]
    assert [future.get(TIMEOUT_SECONDS).offset for future in sent] == list(range(200))
    producer.close()
    consumer = KafkaConsumer(bootstrap_servers=target.bootstrap_servers, auto_offset_reset="earliest", enable_auto_commit=False)
    consumer.assign([TopicPartition(topic, 0)])
    got = read(consumer, 200)
    assert [record.value for record in got] == values
    assert list(got[0].headers) == [("h", b"1")]
    consumer.close()


def read(consumer: KafkaConsumer, count: int) -> list[object]:
    records: list[object] = []
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while len(records) < count and time.monotonic() < deadline:
        for batch in consumer.poll(timeout_ms=500).values():
            records += batch
    return records


def test_client_detects_the_broker_as_kafka_4_3(target: Target) -> None:
    """kafka-python infers the broker's release from the advertised API versions."""
    consumer = KafkaConsumer(bootstrap_servers=target.bootstrap_servers)
    assert consumer.config["api_version"] == (4, 3)
    consumer.close()


def test_group_resumes_from_its_committed_offset(target: Target, make_topic: MakeTopic) -> None:
    topic, group = make_topic(), target.fresh("group")
    producer = KafkaProducer(bootstrap_servers=target.bootstrap_servers)
    for number in range(10):
        producer.send(topic, b"%d" % number)
    producer.flush(TIMEOUT_SECONDS)
    producer.close()
    settings = {
        "bootstrap_servers": target.bootstrap_servers,
        "group_id": group,
        "auto_offset_reset": "earliest",
        "enable_auto_commit": False,
        "session_timeout_ms": SESSION_TIMEOUT_MS,
        "heartbeat_interval_ms": 500,
    }
    first = KafkaConsumer(topic, **settings)
    assert len(read(first, 10)) == 10
    first.commit()
    assert first.committed(TopicPartition(topic, 0)) == 10
    first.close()
    second = KafkaConsumer(topic, **settings)
    assert second.poll(timeout_ms=3000) == {}
    assert second.assignment() == {TopicPartition(topic, 0)}
    assert second.position(TopicPartition(topic, 0)) == 10
    second.close()


def test_records_are_deleted(target: Target, make_topic: MakeTopic) -> None:
    partition = TopicPartition(make_topic(), 0)
    producer = KafkaProducer(bootstrap_servers=target.bootstrap_servers, acks="all")
    for _ in range(5):
        producer.send(partition.topic, b"x").get(TIMEOUT_SECONDS)
    producer.close()
    admin = KafkaAdminClient(bootstrap_servers=target.bootstrap_servers)
    assert admin.delete_records({partition: 3})[partition]["low_watermark"] == 3
    with pytest.raises(OffsetOutOfRangeError):
        admin.delete_records({partition: 6})
    admin.close()
    consumer = KafkaConsumer(bootstrap_servers=target.bootstrap_servers)
    assert consumer.beginning_offsets([partition]) == {partition: 3}
    consumer.close()


def test_admin_client_creates_and_describes_a_topic(target: Target) -> None:
    name = target.fresh("python-admin")
    admin = KafkaAdminClient(bootstrap_servers=target.bootstrap_servers)
    admin.create_topics([NewTopic(name=name, num_partitions=2, replication_factor=1)])
    with pytest.raises(TopicAlreadyExistsError):
        admin.create_topics([NewTopic(name=name, num_partitions=2, replication_factor=1)])
    # Apache Kafka answers before its brokers know the topic.
    wait_until(lambda: name in admin.list_topics(), "the topic is listed")
    described = admin.describe_topics([name])
    assert len(described[0]["partitions"]) == 2
    admin.delete_topics([name])
    admin.close()
