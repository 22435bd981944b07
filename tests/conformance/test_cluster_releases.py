"""Checks that `tinykraft_cluster` works with the oldest supported release of Apache Kafka, and with the last one of 3.x."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from peers.older_kafka import older_kafka
from tinykraft_cluster import records, settings
from tinykraft_cluster.command_options import checked_target
from tinykraft_cluster.conversation import ask_once
from tinykraft_cluster.snapshots import address_of, take_snapshot
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [pytest.mark.full, pytest.mark.usefixtures("kafka_jars"), pytest.mark.timeout(900)]
HOUR_MS = 3_600_000


@pytest.fixture(scope="module", params=["2.8.2", "3.9.1"])
def servers(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, kafka_jars: str) -> Iterator[str]:
    """A broker whose topic `orders` has a transaction of three records in partition 0. They are 3, 2 and 1 hours old."""
    with older_kafka(request.param, tmp_path_factory.mktemp("older-kafka")) as address:
        admin = AdminClient({"bootstrap.servers": address})
        admin.create_topics([NewTopic("orders", 2, 1)])["orders"].result(TIMEOUT_SECONDS)
        producer = Producer({"bootstrap.servers": address, "transactional.id": "writer"})
        producer.init_transactions(TIMEOUT_SECONDS)
        producer.begin_transaction()
        for hours in (3, 2, 1):
            producer.produce("orders", b"%d" % hours, partition=0, timestamp=int(time.time() * 1000) - hours * HOUR_MS)
        producer.commit_transaction(TIMEOUT_SECONDS)
        del producer, admin  # They would complain when the broker ends.
        yield address


def test_groups_have_their_members_offsets_and_lag_in_seconds(servers: str) -> None:
    options = {"bootstrap.servers": servers, "enable.auto.commit": False}
    with closing(Consumer(options | {"group.id": "live"})) as live, closing(Consumer(options | {"group.id": "done"})) as done:
        live.subscribe(["orders"])
        wait_until(lambda: live.poll(0.1) is None and live.assignment(), "an assignment")
        live.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
        done.commit(offsets=[TopicPartition("orders", 0, 3)], asynchronous=False)
        cluster = asyncio.run(take_snapshot(checked_target(servers, None).bootstrap_servers, TIMEOUT_SECONDS))
    assert (cluster.alive, cluster.groups_complete, cluster.failures, cluster.has_quorum) == ((1,), True, (), False)
    group = cluster.groups["live"]
    assert (group.state, len(group.members), group.subscribed_topics) == ("Stable", 1, ("orders",))
    assert [(position.committed, position.log_end) for position in group.positions] == [(1, 4), (None, 0)]
    assert group.positions[0].seconds_behind == pytest.approx(2 * 3600, abs=600)
    assert [(position.skipped, position.lag) for position in cluster.groups["done"].positions] == [(1, 0)]


def test_records_and_settings_are_read(servers: str) -> None:
    def ask(query):
        return asyncio.run(ask_once(address_of(servers), query, TIMEOUT_SECONDS))

    excerpt = ask(lambda connection: records.before(connection, ("orders", 0), None, 10))
    assert [record.value for record in excerpt.records] == [b"3", b"2", b"1"]
    assert "cleanup.policy" in [setting.name for setting in ask(lambda connection: settings.topic_settings(connection, "orders"))]
    assert ask(lambda connection: settings.partition_bytes(connection, "orders", [0]))[0] > 0
