"""Tests whether a consumer chooses the classic group protocol or that of KIP-848, depending on its settings and the cluster.

`diary` is a projection (read model) whose `taken` counts the consumed records, and `consumer` feeds it from `topic`. `posts`
makes sample events. The services' settings have KAFKA_PREFERS_CONSUMER_PROTOCOL, so the default here is KIP-848, which Kafka
calls "consumer".
"""

import threading
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import ConsumerGroupType, KafkaError, KafkaException
from event_histories import posts
from servicekit.consuming import group_protocol
from servicekit.consuming.runner import GroupConsumer
from tinykraft.testing import BrokerThread
from waiting import wait_until

pytestmark = pytest.mark.ci
CLASSIC, CONSUMER = ConsumerGroupType.CLASSIC, ConsumerGroupType.CONSUMER


def assert_consumes_with(kafka: Any, name: str, diary: Any, expected: ConsumerGroupType) -> None:
    """Assert that the running consumer has joined with this protocol, and that it consumes and commits."""

    def has_joined() -> bool:
        listed = kafka.admin.list_consumer_groups().result(30).valid
        return any((group.group_id, group.type) == (name, expected) for group in listed) and any(kafka.members(name).values())

    wait_until(has_joined, f"a member of a {expected.name} group")
    kafka.send(name, *posts(2))
    ends = kafka.ends(name)
    wait_until(lambda: diary.taken(name) == sum(ends.values()) and kafka.committed(name) == ends, "effects and offsets")


@pytest.mark.usefixtures("prompt_commits")
def test_group_keeps_its_offsets_when_it_switches_from_the_classic_protocol(
    kafka, topic, name, diary, running, settings: Any, tmp_path: Path
) -> None:
    """At first the client properties file selects the classic protocol."""
    (tmp_path / "client.properties").write_text("group.protocol=CLASSIC\n")
    settings.BOARD_KAFKA_CONFIG = tmp_path / "client.properties"
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        assert_consumes_with(kafka, name, diary, CLASSIC)
    committed, settings.BOARD_KAFKA_CONFIG = kafka.committed(name), ""
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        assert kafka.committed(name) == committed
        assert_consumes_with(kafka, name, diary, CONSUMER)


@pytest.mark.usefixtures("prompt_commits")
def test_project_without_the_setting_uses_the_classic_protocol(kafka, topic, name, diary, running, settings: Any) -> None:
    del settings.KAFKA_PREFERS_CONSUMER_PROTOCOL
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        assert_consumes_with(kafka, name, diary, CLASSIC)


@pytest.mark.usefixtures("prompt_commits")
def test_classic_only_setting_selects_the_classic_protocol(kafka, topic, name, diary, running) -> None:
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary, {"session.timeout.ms": 45_000})):
        assert_consumes_with(kafka, name, diary, CLASSIC)


@pytest.mark.full
@pytest.mark.parametrize(("first", "expected"), [(False, CLASSIC), (None, CONSUMER)], ids=["not offered", "no answer"])
@pytest.mark.usefixtures("prompt_commits")
def test_only_a_cluster_that_did_not_respond_is_asked_again_about_kip848(
    kafka, topic, name, diary, consumer, running, monkeypatch: pytest.MonkeyPatch, first: bool | None, expected: ConsumerGroupType
) -> None:
    """`first` is the cluster's first answer to whether it offers KIP-848, or None for no response. Later answers are True."""
    answers = iter([first])
    monkeypatch.setattr(group_protocol, "offers_consumer_groups", lambda *arguments: next(answers, True))
    with running(consumer):
        assert_consumes_with(kafka, name, diary, expected)


@pytest.mark.full
@pytest.mark.usefixtures("prompt_commits")
def test_consumer_falls_back_to_classic_after_two_rejections_by_the_brokers(
    kafka_at, name, diary, running, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """These brokers advertise KIP-848, but have it turned off."""
    monkeypatch.setattr(group_protocol, "ASK_AGAIN_SECONDS", 0.0)

    def choices() -> list[str]:
        """Return the protocol of each attempt to join, from the log."""
        return [line.rpartition("=")[2] for line in caplog.messages if line.startswith(f"joining {name} ")]

    with BrokerThread({"group.coordinator.rebalance.protocols": "classic"}) as broker:
        kafka = kafka_at(broker.bootstrap_servers)
        kafka.create(name)
        with running(GroupConsumer(kafka.bootstrap_servers, name, [name], diary)):
            wait_until(lambda: len(choices()) >= 4, "the second refusal")
            assert_consumes_with(kafka, name, diary, CLASSIC)
    assert choices() == ["consumer", "classic"] * 2
    assert "Traceback" not in caplog.text


@pytest.mark.usefixtures("prompt_commits")
def test_missing_topic_is_logged_and_consumed_once_it_exists(
    kafka, name, diary, running, caplog: pytest.LogCaptureFixture
) -> None:
    with running(GroupConsumer(kafka.bootstrap_servers, name, [name], diary, {"group.protocol": "consumer"})):
        wait_until(lambda: f"Subscribed topic not available: {name}" in caplog.text, "the missing topic to be logged")
        kafka.create(name)
        assert_consumes_with(kafka, name, diary, CONSUMER)


@pytest.mark.quick
def test_login_that_only_librdkafka_supports_selects_the_classic_protocol(monkeypatch) -> None:
    monkeypatch.setattr(group_protocol, "offers_consumer_groups", lambda *_: True)
    plain = {"bootstrap.servers": ""}
    kerberos = plain | {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "GSSAPI"}
    protocol = group_protocol.GroupProtocol("group")
    assert [protocol.choose(given)["group.protocol"] for given in (plain, kerberos)] == ["consumer", "classic"]


@pytest.mark.quick
def test_topic_is_not_reported_missing_while_no_broker_responds() -> None:
    protocol = group_protocol.GroupProtocol("group")
    protocol.choose({"group.protocol": "consumer"})
    list_topics = Mock(side_effect=KafkaException(KafkaError(KafkaError._TRANSPORT)))
    protocol.check_topics(Mock(list_topics=list_topics), ["orders"], threading.Event())
    list_topics.assert_called_once()
