"""Checks that real clients get an error, and that tinykraft logs the reason, when they use a feature that is switched off.

The broker of these tests allows only the classic group protocol, not that of KIP-848, and has no SASL. `main` is the `tinykraft`
command line.
"""

import asyncio
from collections.abc import Iterator

import pytest
from aiokafka import AIOKafkaProducer
from aiokafka.errors import KafkaConnectionError
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, ShareConsumer
from tinykraft.cli.main import main
from tinykraft.testing import BrokerProcess
from waiting import wait_until

WAIT_S = 60


@pytest.fixture(scope="module")
def broker() -> Iterator[BrokerProcess]:
    with BrokerProcess({"offsets.topic.num.partitions": "1", "group.coordinator.rebalance.protocols": "classic"}) as running:
        yield running


def logged(broker: BrokerProcess, words: str) -> int:
    """Return how often the text occurs in the broker's log."""
    return broker.log_path.read_text().count(words)


@pytest.mark.full
def test_consumer_protocol_fails_when_it_is_switched_off(broker: BrokerProcess) -> None:
    consumer = Consumer({"bootstrap.servers": broker.bootstrap_servers, "group.id": "g", "group.protocol": "consumer"})
    try:
        consumer.subscribe(["t"])
        message = consumer.poll(WAIT_S)
    finally:
        consumer.close()
    assert message is not None
    assert message.error().code() == KafkaError._FATAL
    assert logged(broker, "group.coordinator.rebalance.protocols does not name consumer") == 1


def test_share_consumer_fails_when_share_groups_are_switched_off(broker: BrokerProcess) -> None:
    assert main(["features", "--bootstrap-server", broker.bootstrap_servers, "disable", "--feature", "share.version"]) == 0
    consumer = ShareConsumer({"bootstrap.servers": broker.bootstrap_servers, "group.id": "s"})
    try:
        consumer.subscribe(["t"])
        with pytest.raises(KafkaException, match="ShareGroupHeartbeat"):
            wait_until(lambda: len(consumer.poll(0.1)) > 0, "the refusal")
    finally:
        consumer.close()
    assert logged(broker, "share groups") == 1


def test_librdkafka_login_fails_on_a_listener_without_sasl(broker: BrokerProcess) -> None:
    """librdkafka reports every failed login and retries, but the broker logs the reason only once."""
    errors: list[KafkaError] = []
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "u", "sasl.password": "p"}
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers, "client.id": "eager", "error_cb": errors.append, **login})

    def failed_twice() -> bool:
        producer.poll(0.05)
        return sum(error.code() == KafkaError._AUTHENTICATION for error in errors) >= 2

    wait_until(failed_twice, "two failed logins")
    assert logged(broker, "client 'eager' at 127.0.0.1: the client logs in, and this listener has no SASL") == 1


def test_aiokafka_login_fails_on_a_listener_without_sasl(broker: BrokerProcess) -> None:
    async def start() -> None:
        login = {"security_protocol": "SASL_PLAINTEXT", "sasl_plain_username": "u", "sasl_plain_password": "p"}
        producer = AIOKafkaProducer(bootstrap_servers=broker.bootstrap_servers, client_id="aio", **login)
        try:
            await producer.start()
        finally:
            await producer.stop()

    with pytest.raises(KafkaConnectionError):
        asyncio.run(start())
    assert logged(broker, "client 'aio' at 127.0.0.1: the client logs in, and this listener has no SASL") == 1
