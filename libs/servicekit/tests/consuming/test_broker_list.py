"""Tests that long-lived clients recover from a Metadata response without brokers, as Apache Kafka sends one while it shuts down.

`diary` is a projection (read model) that records the events that it gets, and `posts` makes sample events.
"""

from contextlib import closing, suppress

import pytest
from confluent_kafka import Consumer, KafkaException
from event_histories import posts
from produce_proxy import ProduceProxy
from servicekit.consuming import broker_list
from servicekit.consuming.committed_offsets import CommittedOffsets
from servicekit.consuming.runner import GroupConsumer
from waiting import wait_until

pytestmark = pytest.mark.full
# With this setting librdkafka is always left without brokers. Otherwise that depends on a race of its threads, about 1 in 50.
NO_REBOOTSTRAP = {"metadata.recovery.strategy": "none"}


# Under KIP-848 the new client waits 45 seconds for the session of the old one.
@pytest.mark.parametrize("protocol", ["classic", pytest.param("consumer", marks=pytest.mark.soak)])
def test_consumer_continues_after_it_got_no_brokers(kafka, topic, name, diary, running, monkeypatch, caplog, *, protocol):
    monkeypatch.setattr(broker_list, "STATISTICS_INTERVAL_MS", 100)
    statistics = []
    settings = {"group.protocol": protocol, "topic.metadata.refresh.interval.ms": 100, "stats_cb": statistics.append}
    settings |= NO_REBOOTSTRAP
    before, after = posts(1), posts(1)
    kafka.send(topic, *before)
    with (
        ProduceProxy(kafka.bootstrap_servers) as proxy,
        running(GroupConsumer(proxy.bootstrap_servers, name, [topic], diary, settings)),
    ):
        wait_until(lambda: diary.has_all(before), "the first events")
        proxy.hide_brokers_once()
        wait_until(lambda: not proxy.hides_brokers, "the response without brokers")
        wait_until(lambda: "forgotten all brokers" in caplog.text, "the new client")
        kafka.send(topic, *after)
        wait_until(lambda: diary.has_all(before + after), "the later events", 60)
    assert statistics, "the project's own callback is still called"


@pytest.mark.parametrize("client_id", ["DOMAIN\\worker", 'a"b', "가" * 33, "가" * 45, "a" * 300], ids=lambda text: str(len(text)))
def test_any_client_id_is_safe(kafka, client_id):
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "g", "client.id": client_id}
    brokers = broker_list.BrokerList(settings | {"statistics.interval.ms": 10})
    with closing(Consumer(settings | brokers.settings())) as consumer:
        assert consumer.consume(1, 0.3) == []
    assert not brokers.is_empty


@pytest.mark.usefixtures("prompt_commits")
def test_committed_offsets_are_read_again_after_a_response_without_brokers(kafka, topic, name, diary, running):
    def can_read():
        with suppress(KafkaException):
            return offsets.read([topic], 1.0) == expected

    kafka.send(topic, *posts(1))
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "the commit")
    with (
        ProduceProxy(kafka.bootstrap_servers) as proxy,
        closing(CommittedOffsets(name, {"bootstrap.servers": proxy.bootstrap_servers, **NO_REBOOTSTRAP})) as offsets,
    ):
        expected = offsets.read([topic], 10.0)
        assert expected
        proxy.hide_brokers_once()
        with pytest.raises(KafkaException):
            offsets.read([topic], 1.0)
        wait_until(can_read, "the offsets")
