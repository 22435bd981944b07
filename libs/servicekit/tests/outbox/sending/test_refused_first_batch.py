"""A real producer's first batch is refused and its second is stored, so librdkafka reports the first as delivered (ADR 0197).

A proxy refuses the batch, because our broker protects a producer from its own refusals, and Apache Kafka does not.
Each row's value is its number.
"""

from collections.abc import Iterator
from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition
from produce_proxy import ProduceProxy
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending.relay import Relay
from tinykraft.testing import BrokerProcess

pytestmark = [
    pytest.mark.ci,
    pytest.mark.usefixtures("database"),
    pytest.mark.parametrize("database", ["sqlite"], indirect=True),
]
TOPIC = "orders"
WAIT_SECONDS = 60


@pytest.fixture
def proxy(settings) -> Iterator[ProduceProxy]:
    with BrokerProcess() as broker, ProduceProxy(broker.bootstrap_servers) as proxy:
        settings.KAFKA_BOOTSTRAP_SERVERS = proxy.bootstrap_servers
        settings.KAFKA_OPTIONS = {"batch.num.messages": 1, "socket.timeout.ms": WAIT_SECONDS * 1000}
        yield proxy


@pytest.fixture
def relay(proxy) -> Iterator[Relay]:
    relay = Relay()
    yield relay
    relay._drop_producer()
    relay._pipelining._drop_producer()


def publish(keys: list[str]) -> None:
    OutboxEvent.objects.bulk_create(OutboxEvent(topic=TOPIC, key=key, value=b"%d" % number) for number, key in enumerate(keys))


def stored(proxy: ProduceProxy) -> list[int]:
    with closing(Consumer({"bootstrap.servers": proxy.bootstrap_servers, "group.id": "reader"})) as consumer:
        _, end = consumer.get_watermark_offsets(TopicPartition(TOPIC, 0), WAIT_SECONDS)
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        return [int(message.value()) for message in consumer.consume(end, WAIT_SECONDS)]


def test_the_event_is_sent_again_before_the_next_one_of_its_key(proxy, relay, caplog) -> None:
    publish(["first", "second", "first"])
    refusal = proxy.refuse(TOPIC, hold_seconds=WAIT_SECONDS)
    assert relay.drain_once() == 3
    assert refusal.overtaken == 1
    assert stored(proxy) == [1, 0, 2]
    assert not OutboxEvent.objects.filter(sent_at=None).exists()
    assert "events for orders are sent again: the record was reported as delivered without an offset" in caplog.text


@pytest.mark.full
def test_the_later_events_of_a_hot_key_do_not_overtake_its_lost_first_one(proxy, relay) -> None:
    publish(["hot", "quiet", *["hot"] * 8])
    refusal = proxy.refuse(TOPIC, hold_seconds=WAIT_SECONDS)
    relay.drain_once()
    assert (refusal.overtaken, stored(proxy)) == (1, [1])
    assert [int(row.value) for row in OutboxEvent.objects.exclude(sent_at=None)] == [1]
    relay.drain_once()
    assert stored(proxy) == [1, 0, *range(2, 10)]
