"""Tests secured test brokers with every client library for which `ClientSettings` has settings.

`Security` chooses a test broker's protocol, login mechanism and users with their rights (a shorthand for ACLs).
`broker.client(user)` returns that user's `ClientSettings`, by default the administrator's. Each `with_*` function produces one
record through one library.
"""

import asyncio
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import aiokafka
import confluent_kafka
import kafka
import pytest
from kafka.net.sasl.oauth import AbstractTokenProvider
from tinykraft.cli.commands.topics import topics as topics_command
from tinykraft.testing import BrokerProcess, BrokerThread, ClientSettings, Cluster, Security
from tinykraft.testing.topics import create_topic

WAIT_S = 60
USERS = {"shop": "write topic orders-*", "guest": ""}
PASSWORD = {"shop": 'a "b", c=\\d; 비밀 ${e}'}  # It has characters that need escaping, and non-ASCII ones.
CHOICES = {
    "scram": Security(users=USERS, passwords=PASSWORD),
    "plain": Security("sasl_ssl", "plain", users=USERS, passwords=PASSWORD),
    "certificates": Security("SSL", users=USERS),
    "without tls": Security("SASL_PLAINTEXT", "SCRAM-SHA-256", users=USERS),
}


@pytest.fixture(scope="module", params=CHOICES)
def broker(request: pytest.FixtureRequest) -> Iterator[BrokerThread]:
    with BrokerThread(security=CHOICES[request.param]) as running:
        yield running


def new_topic(broker: BrokerThread | BrokerProcess) -> str:
    return create_topic(broker.bootstrap_servers, "orders", 1, {}, broker.client().for_tinykraft)


def with_confluent_kafka(settings: ClientSettings, topic: str) -> None:
    producer, errors = confluent_kafka.Producer(settings.confluent_kafka), []
    producer.produce(topic, b"x", on_delivery=lambda error, _: errors.append(error))
    producer.flush(WAIT_S)
    if errors[0] is not None:
        raise confluent_kafka.KafkaException(*errors)


def with_kafka_python(settings: ClientSettings, topic: str) -> None:
    with closing(kafka.KafkaProducer(**settings.kafka_python, enable_idempotence=False)) as producer:
        producer.send(topic, b"x").get(WAIT_S)


def with_aiokafka(settings: ClientSettings, topic: str) -> None:
    async def send() -> None:
        async with aiokafka.AIOKafkaProducer(**settings.aiokafka) as producer:
            await producer.send_and_wait(topic, b"x")

    asyncio.run(send())


@pytest.mark.full
@pytest.mark.parametrize("send", [with_confluent_kafka, with_kafka_python, with_aiokafka])
def test_only_a_user_with_the_right_writes(broker: BrokerThread, send: Any) -> None:
    topic = new_topic(broker)
    with broker.faults() as faults:
        send(broker.client("shop"), topic)
        assert [request.principal for request in faults.requests("Produce")] == ["User:shop"]
    with pytest.raises(Exception, match=r"TOPIC_AUTHORIZATION_FAILED|TopicAuthorizationFailed"):
        send(broker.client("guest"), topic)


@pytest.mark.ci
def test_properties_file_works_as_command_config(broker: BrokerThread, capsys: pytest.CaptureFixture[str]) -> None:
    topic = new_topic(broker)
    for user, is_seen in (("shop", True), ("guest", False)):
        options = ["--bootstrap-server", broker.bootstrap_servers, "--command-config", str(broker.client(user).properties_file)]
        assert topics_command.main([*options, "--list"]) == 0
        assert (topic in capsys.readouterr().out) == is_seen


@pytest.mark.full
def test_changed_rights_survive_a_restart(tmp_path: Path) -> None:
    security = Security(users=USERS, passwords=PASSWORD)
    with BrokerProcess({"super.users": "User:other"}, tmp_path, security=security) as broker:
        if sys.platform == "linux":
            assert b"secret" not in Path(f"/proc/{broker.pid}/cmdline").read_bytes()  # The default passwords have this word.
        topic = new_topic(broker)
        broker.grant("guest", f"write topic {topic}")
        with pytest.raises(LookupError, match="in the words that granted it"):
            broker.revoke("shop", f"write topic {topic}")
        broker.revoke("shop")  # Revokes all of the user's rights.
        broker.kill()
        broker.mend()  # Starts the broker again.
        with_confluent_kafka(broker.client("guest"), topic)
        with pytest.raises(confluent_kafka.KafkaException, match="TOPIC_AUTHORIZATION_FAILED"):
            with_confluent_kafka(broker.client("shop"), topic)
        with pytest.raises(ValueError, match="no user 'carol', only admin, shop, guest"):
            broker.client("carol")
    with BrokerThread(directory=tmp_path, security=security) as again:
        with_confluent_kafka(again.client("shop"), topic)


@pytest.mark.full
def test_brokers_and_clients_log_in_with_unsigned_tokens() -> None:
    # A broker that does not know the new topic yet would otherwise refuse the producer for lacking the right to create it.
    settings = {"auto.create.topics.enable": "false"}
    with Cluster(2, settings, security=Security("SASL_PLAINTEXT", "OAUTHBEARER", users=USERS)) as cluster:
        admin = ["--bootstrap-server", cluster.bootstrap_servers, "--command-config", str(cluster.client().properties_file)]
        replicated = ["--replication-factor", "2", "--config", "min.insync.replicas=2"]
        assert topics_command.main([*admin, "--create", "--topic", "orders-1", *replicated]) == 0
        shop = cluster.client("shop")
        with_confluent_kafka(shop, "orders-1")
        with pytest.raises(confluent_kafka.KafkaException, match="TOPIC_AUTHORIZATION_FAILED"):
            with_confluent_kafka(cluster.client("guest"), "orders-1")

        class Provider(AbstractTokenProvider):
            token = shop.token

        with closing(kafka.KafkaProducer(**shop.kafka_python, sasl_oauth_token_provider=Provider())) as producer:
            producer.send("orders-1", b"x").get(WAIT_S)


@pytest.mark.ci
def test_a_plain_broker_has_settings_but_no_users() -> None:
    with BrokerThread() as broker:
        for send in (with_confluent_kafka, with_kafka_python, with_aiokafka):
            send(broker.client(), new_topic(broker))
        with pytest.raises(ValueError, match="have no users"):
            broker.client("alice")


@pytest.mark.ci
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"protocol": "TLS"}, "one of SASL_SSL, SSL, SASL_PLAINTEXT"),
        ({"mechanism": "GSSAPI"}, "one of SCRAM-SHA-512"),
        ({"protocol": "SSL", "mechanism": "PLAIN"}, "by their certificates"),
        ({"mechanism": "OAUTHBEARER", "passwords": {"alice": "x"}}, "by their tokens"),
        ({"users": ["alice"]}, "names with their rights"),
        ({"users": {"admin": "read topic orders"}}, "super user"),
        ({"users": {"User:alice": ""}}, "the name of a user"),
        ({"passwords": {"carol": "x"}}, "no user 'carol'"),
        ({"passwords": {"alice": ""}}, "not empty"),
        ({"passwords": {"alice": " x"}}, "librdkafka drops"),
    ],
)
def test_invalid_security_arguments_are_rejected_before_startup(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises((TypeError, ValueError), match=message):
        Security(**arguments)
