"""Checks that group members, generations and offsets survive a killed and restarted broker. Runs against tinykraft only."""

import time
from collections.abc import Callable, Iterator

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from tinykraft.testing import BrokerProcess

from .conftest import OVERRIDES, SESSION_TIMEOUT_MS

TIMEOUT_SECONDS = 60
LONG_SESSION_MS = 5 * SESSION_TIMEOUT_MS


@pytest.fixture
def broker() -> Iterator[BrokerProcess]:
    with BrokerProcess(overrides=OVERRIDES) as started:
        admin = AdminClient({"bootstrap.servers": started.bootstrap_servers})
        admin.create_topics([NewTopic("t", 2, 1)])["t"].result(TIMEOUT_SECONDS)
        # Committed offsets must exist, because librdkafka can deadlock if it gets OFFSET_OUT_OF_RANGE while it closes.
        with Producer({"bootstrap.servers": started.bootstrap_servers}) as producer:
            for partition in (0, 1) * 7:
                producer.produce("t", b"before", partition=partition)
            assert producer.flush(TIMEOUT_SECONDS) == 0
        yield started


def consumer(broker: BrokerProcess, given: list[set[int]], **config: object) -> Consumer:
    """Subscribe a member of the group "g" to the topic "t". Each assignment that it receives is appended to `given`."""
    settings: dict[str, object] = {
        "bootstrap.servers": broker.bootstrap_servers,
        "group.id": "g",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": LONG_SESSION_MS,
        "heartbeat.interval.ms": 200,
        "reconnect.backoff.max.ms": 200,
    }
    made = Consumer({**settings, **config})
    made.subscribe(["t"], on_assign=lambda _, partitions: given.append({partition.partition for partition in partitions}))
    return made


def poll_until(consumers: list[Consumer], done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not done():
        assert time.monotonic() < deadline
        for client in consumers:
            client.poll(0.05)


@pytest.mark.full
def test_stable_group_survives_a_broker_restart_without_a_rebalance(broker: BrokerProcess) -> None:
    given: tuple[list[set[int]], list[set[int]]] = ([], [])
    members = [consumer(broker, assignments) for assignments in given]
    poll_until(members, lambda: [len(member.assignment()) for member in members] == [1, 1])
    members[0].commit(offsets=[TopicPartition("t", 0, 7, "note")], asynchronous=False)
    before = [len(assignments) for assignments in given]
    broker.kill()
    broker.start()
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
    for partition in (0, 1):
        producer.produce("t", b"after", partition=partition)
    assert producer.flush(TIMEOUT_SECONDS) == 0
    values: list[bytes | None] = []

    def read() -> bool:
        for member in members:
            message = member.poll(0.05)
            if message is not None and message.error() is None:
                values.append(message.value())
        return values.count(b"after") == 2

    poll_until([], read)  # `read` polls the members itself.
    assert [len(assignments) for assignments in given] == before
    kept = members[0].committed([TopicPartition("t", 0)], timeout=TIMEOUT_SECONDS)[0]
    assert (kept.offset, kept.metadata) == (7, "note")
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
    described = admin.describe_consumer_groups(["g"])["g"].result(TIMEOUT_SECONDS)
    assert (described.state.name, len(described.members)) == ("STABLE", 2)
    for member in members:
        member.close()


@pytest.mark.full
@pytest.mark.parametrize("ending", ["kill", "stop"])
def test_offsets_and_static_members_survive_a_restart_of_broker_and_member(broker: BrokerProcess, ending: str) -> None:
    given: list[set[int]] = []
    member = consumer(broker, given, **{"group.instance.id": "one"})
    poll_until([member], lambda: len(member.assignment()) == 2)
    member.commit(offsets=[TopicPartition("t", 0, 3), TopicPartition("t", 1, 4)], asynchronous=False)
    member.close()
    getattr(broker, ending)()
    broker.start()
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
    described = admin.describe_consumer_groups(["g"])["g"].result(TIMEOUT_SECONDS)
    # A static member does not leave on close, and its session timeout restarted when the broker loaded the group.
    assert [group_member.group_instance_id for group_member in described.members] == ["one"]
    again = consumer(broker, given, **{"group.instance.id": "one"})
    poll_until([again], lambda: len(again.assignment()) == 2)
    committed = again.committed([TopicPartition("t", 0), TopicPartition("t", 1)], timeout=TIMEOUT_SECONDS)
    assert [partition.offset for partition in committed] == [3, 4]
    again.close()


@pytest.mark.full
def test_deleted_group_stays_deleted_after_a_restart(broker: BrokerProcess) -> None:
    settings = {"bootstrap.servers": broker.bootstrap_servers, "group.id": "simple", "enable.auto.commit": False}
    simple = Consumer(settings)
    simple.commit(offsets=[TopicPartition("t", 0, 5)], asynchronous=False)
    simple.close()
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
    admin.delete_consumer_groups(["simple"])["simple"].result(TIMEOUT_SECONDS)
    broker.kill()
    broker.start()
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
    assert admin.list_consumer_groups().result(TIMEOUT_SECONDS).valid == []
