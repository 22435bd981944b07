"""Tests `ProduceProxy` itself, with a producer that does not retry, so that the effect of each fault stays visible."""

import time
from collections.abc import Iterator
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from kafka import KafkaProducer
from kafka.errors import NotEnoughReplicasError
from produce_proxy import ProduceProxy
from tinykraft.testing import BrokerProcess

WAIT_SECONDS = 60


@pytest.fixture
def proxy(kafka_broker: BrokerProcess) -> Iterator[ProduceProxy]:
    with ProduceProxy(kafka_broker.bootstrap_servers) as proxy:
        yield proxy


@pytest.fixture
def topic(kafka_topic) -> str:
    return kafka_topic(partitions=2)


def send(proxy: ProduceProxy, topic: str, count: int = 1) -> list[int | None]:
    """Send records to partition 0, each in its own request, and return their offsets. A record that has failed has None."""
    producer = Producer({"bootstrap.servers": proxy.bootstrap_servers, "retries": 0, "batch.num.messages": 1, "log_level": 0})
    offsets = []
    for _ in range(count):
        producer.produce(topic, partition=0, on_delivery=lambda error, record: offsets.append(None if error else record.offset()))
    assert producer.flush(WAIT_SECONDS) == 0
    return offsets


def end_offsets(proxy: ProduceProxy, topic: str) -> list[int]:
    with closing(Consumer({"bootstrap.servers": proxy.bootstrap_servers, "group.id": "reader"})) as consumer:
        return [consumer.get_watermark_offsets(TopicPartition(topic, index), WAIT_SECONDS)[1] for index in range(2)]


def test_a_held_refusal_is_overtaken_by_the_next_batch(proxy: ProduceProxy, topic: str) -> None:
    elsewhere = proxy.refuse(topic, 1)
    refusal = proxy.refuse(topic, 0, "NOT_ENOUGH_REPLICAS", hold_seconds=WAIT_SECONDS)
    assert send(proxy, topic, 2) == [None, 0]
    assert (refusal.hits, refusal.overtaken, elsewhere.hits) == (1, 1, 0)


def test_a_refusal_spares_the_other_partitions_of_its_request(proxy: ProduceProxy, topic: str) -> None:
    proxy.refuse(topic, 0, "NOT_ENOUGH_REPLICAS")
    # kafka-python puts the batches of both partitions into one request.
    settings = {"retries": 0, "linger_ms": 10_000, "enable_idempotence": False}
    with closing(KafkaProducer(bootstrap_servers=proxy.bootstrap_servers, **settings)) as producer:
        refused, stored = (producer.send(topic, b"tea", partition=index) for index in range(2))
        producer.flush(WAIT_SECONDS)
    assert isinstance(refused.exception, NotEnoughReplicasError)
    assert stored.succeeded()
    assert end_offsets(proxy, topic) == [0, 1]


@pytest.mark.parametrize(("when", "stored"), [("before", 0), ("after", 1)])
def test_a_dropped_request_is_stored_only_if_it_was_forwarded(proxy: ProduceProxy, topic: str, when, stored: int) -> None:
    proxy.drop(topic, when=when)
    assert send(proxy, topic) == [None]
    assert end_offsets(proxy, topic) == [stored, 0]


def test_a_delayed_response_arrives_late(proxy: ProduceProxy, topic: str) -> None:
    delay, began = proxy.delay(topic, seconds=1), time.monotonic()
    assert send(proxy, topic) == [0]
    assert delay.hits == 1
    assert time.monotonic() - began >= 1


def test_a_cleared_fault_does_not_hit(proxy: ProduceProxy, topic: str) -> None:
    proxy.refuse(topic)
    proxy.clear()
    assert send(proxy, topic) == [0]
