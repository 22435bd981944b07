"""Consumers that close during rebalances never freeze their process, lose no record, and keep a static membership."""

import subprocess
import sys
import threading
import uuid
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from tinykraft_wire.client import closing
from tinykraft_wire.client.closing import close_consumer
from waiting import wait_until

QUICK_REBALANCES = {
    "group.initial.rebalance.delay.ms": "0",
    "group.consumer.heartbeat.interval.ms": "500",
    "group.consumer.min.heartbeat.interval.ms": "500",
    "group.consumer.assignment.interval.ms": "0",
}
PROTOCOLS = {
    "eager": {"heartbeat.interval.ms": 200},
    "cooperative": {"heartbeat.interval.ms": 200, "partition.assignment.strategy": "cooperative-sticky"},
    "kip-848": {"group.protocol": "consumer"},
}
RECORDS = 600


@pytest.fixture(scope="module")
def servers():
    with BrokerProcess(QUICK_REBALANCES) as broker:
        yield broker.bootstrap_servers


@pytest.fixture
def admin(servers):
    return AdminClient({"bootstrap.servers": servers})


@pytest.fixture
def topic(servers, admin):
    name = f"closing-{uuid.uuid4().hex[:8]}"
    admin.create_topics([NewTopic(name, 3)])[name].result(60)
    producer = Producer({"bootstrap.servers": servers})
    for number in range(RECORDS):
        producer.produce(name, str(number), partition=number % 3)
    assert producer.flush(60) == 0
    return name


def settings_for(servers, group, protocol):
    return {"bootstrap.servers": servers, "group.id": group, "auto.offset.reset": "earliest", **PROTOCOLS[protocol]}


def members_of(admin, group):
    return admin.describe_consumer_groups([group])[group].result(60).members


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("closes", soak_after(1, [100, 2000]))
def test_members_that_join_and_leave_never_freeze_their_process(servers, closes):
    """With `Consumer.close` alone, the program freezes or aborts within some dozens of closes."""
    command = [sys.executable, Path(__file__).with_name("churning_members.py"), servers]
    with (
        subprocess.Popen([*command, "classic", str(closes)], stdout=subprocess.PIPE, text=True) as classic,
        subprocess.Popen([*command, "consumer", str(closes)], stdout=subprocess.PIPE, text=True) as kip_848,
    ):
        outputs = [program.communicate()[0] for program in (classic, kip_848)]
    assert (classic.returncode, kip_848.returncode) == (0, 0)
    assert all(int(output) >= closes for output in outputs)


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_automatic_commits_cover_only_the_records_that_the_caller_has_received(servers, admin, topic, protocol):
    received = set()

    def read_a_few_and_close():
        consumer = Consumer(settings_for(servers, topic, protocol))
        consumer.subscribe([topic])
        for _ in range(5):
            record = consumer.poll(30)
            received.add((record.partition(), record.offset()))
        close_consumer(consumer)

    # Each one closes with records in its queue, while the others join.
    threads = [threading.Thread(target=read_a_few_and_close) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    with closing.closing_consumer(Consumer(settings_for(servers, topic, protocol))) as reader:
        commits = reader.committed([TopicPartition(topic, number) for number in range(3)], 30)
    committed = {(commit.partition, offset) for commit in commits for offset in range(commit.offset)}
    assert committed and committed <= received
    wait_until(lambda: not members_of(admin, topic), "all members to have left")


def test_static_member_keeps_its_place_in_the_group(servers, admin, topic):
    consumer = Consumer(settings_for(servers, topic, "cooperative") | {"group.instance.id": "first"})
    consumer.subscribe([topic])
    assert consumer.poll(30).error() is None
    close_consumer(consumer, is_static=True)
    assert [member.group_instance_id for member in members_of(admin, topic)] == ["first"]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_consumer_without_a_group_does_not_wait_to_leave_one(servers, topic, protocol, monkeypatch):
    consumer = Consumer(settings_for(servers, topic, protocol))
    consumer.assign([TopicPartition(topic, 0, 0)])
    assert consumer.poll(30).value() == b"0"
    monkeypatch.setattr(closing, "POLL_SECONDS", None)  # Sleeping would raise.
    close_consumer(consumer)
    with pytest.raises(RuntimeError, match="closed"):
        consumer.poll(0)


def test_consumer_is_closed_after_a_fatal_error(servers, topic):
    settings = settings_for(servers, topic, "cooperative") | {"group.instance.id": "twin"}
    fenced, successor = Consumer(settings), Consumer(settings)
    fenced.subscribe([topic])
    assert fenced.poll(30).error() is None
    successor.subscribe([topic])
    assert successor.poll(30).error() is None
    wait_until(
        lambda: any(message.error() and message.error().code() == KafkaError._FATAL for message in fenced.consume(500, 0)),
        "an error",
    )
    for consumer in (fenced, successor):
        close_consumer(consumer)
        with pytest.raises(RuntimeError, match="closed"):
            consumer.poll(0)
