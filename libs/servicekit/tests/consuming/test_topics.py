"""Tests that long-lived admin clients report offsets and consumer lag correctly after brokers were killed and restarted.

`Topics.offsets` returns a partition's offsets as a range. Calling a `ConsumerLag`, which is given (group, topics) pairs, yields
one metric sample for each partition, as for a Prometheus scrape. `Cluster(n, settings)` runs n real brokers.
"""

from contextlib import suppress

import pytest
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from servicekit.consuming.metrics import ConsumerLag
from servicekit.consuming.topics import Topics
from servicekit.runtime.outages import is_permanent
from tinykraft.testing import Cluster
from waiting import wait_until


@pytest.mark.full
def test_offsets_are_unknown_while_their_leader_is_down_and_known_again_after_an_election(settings) -> None:
    with Cluster(3, {"offsets.topic.num.partitions": "1"}) as cluster:
        servers = settings.KAFKA_BOOTSTRAP_SERVERS = cluster.bootstrap_servers
        # It will hold the only replica of the partition.
        victim = next(node for node in cluster.broker_ids if node != cluster.controller_id())
        options = {"bootstrap.servers": servers, "log_level": 0}
        admin, producer = AdminClient(options), Producer(options | {"enable.idempotence": True})
        admin.create_topics([NewTopic("orders", 1, replica_assignment=[[victim]])])["orders"].result()
        producer.produce("orders", b"first")
        assert producer.flush(60) == 0
        committed = ConsumerGroupTopicPartitions("billing", [TopicPartition("orders", 0, 0)])
        admin.alter_consumer_group_offsets([committed])["billing"].result()
        topics, lag = Topics(servers, "a test"), ConsumerLag([("billing", ["orders"])])

        def are_known() -> bool:
            with suppress(KafkaException, TimeoutError):
                return topics.offsets("orders", 0) == range(1) and [sample.value for sample in lag()] == [1]
            return False

        wait_until(are_known, "the offsets")
        cluster.kill(victim)
        with pytest.raises(KafkaException):
            topics.offsets("orders", 0)
        wait_until(lambda: cluster.metadata("orders").topics[0].partitions[0].leader_id < 0, "a partition without a leader")
        with pytest.raises(KafkaException) as leaderless:
            Topics(servers, "a test").offsets("orders", 0)
        assert not is_permanent(leaderless.value)
        cluster.start(victim)
        wait_until(are_known, "the offsets in the leader's new epoch")


@pytest.mark.full
@pytest.mark.parametrize("subscription", [["orders", "absent"], ["^ord.*"]], ids=["names", "pattern"])
def test_the_first_scrape_after_a_restart_of_all_brokers_has_the_lag(settings, monkeypatch, subscription: list[str]) -> None:
    with Cluster(1, {"offsets.topic.num.partitions": "1"}) as cluster:
        settings.KAFKA_BOOTSTRAP_SERVERS = cluster.bootstrap_servers
        options = {"bootstrap.servers": cluster.bootstrap_servers, "log_level": 0}
        producer, consumer = Producer(options), Consumer(options | {"group.id": "billing"})
        for value in (b"first", b"second", b"third"):
            producer.produce("orders", value, partition=0)
        assert producer.flush(60) == 0
        consumer.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
        consumer.close()
        monkeypatch.setattr("servicekit.consuming.metrics.TIMEOUT_SECONDS", 30)
        # `scraped` connects before the restart. `control` is first used after it, and shows when the broker is ready again.
        scraped, control = ConsumerLag([("billing", subscription)]), ConsumerLag([("billing", subscription)])

        def is_known(lag: ConsumerLag) -> bool:
            with suppress(KafkaException, TimeoutError):
                return [(sample.labels["topic"], sample.value) for sample in lag()] == [("orders", 2)]
            return False

        wait_until(lambda: is_known(scraped), "the lag")
        cluster.kill(1)
        cluster.start(1)
        wait_until(lambda: is_known(control), "the lag as new clients read it")
        assert is_known(scraped)
        # Reading the lag has not auto-created the missing topic.
        assert "absent" not in {topic.name for topic in cluster.metadata().topics}


@pytest.mark.ci
def test_group_has_a_lag_only_once_it_has_committed(kafka, topic, name, settings, monkeypatch) -> None:
    monkeypatch.setattr("servicekit.consuming.metrics.TIMEOUT_SECONDS", 60)
    settings.KAFKA_BOOTSTRAP_SERVERS = kafka.bootstrap_servers
    kafka.send_raw(topic, b"unread", partition=0)
    lag = ConsumerLag([(name, [topic])])
    assert list(lag()) == []
    kafka.commit(name, {(topic, 0): 0})
    assert [sample.value for sample in lag()] == [1]
