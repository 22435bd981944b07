"""Conformance tests with the share consumers of librdkafka, Java and Kafka's console tool, and a broker failover test.

In a share group (KIP-932), consumers read the same partition and acknowledge each record: they accept it, release it for
redelivery, or reject it. `make_queue(**settings)` creates a share group with these `share.*` settings and a topic of one
partition. Its `produce(*sizes)` writes one batch of each size. The tests with `make_queue` run once against tinykraft and once
against Apache Kafka.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest
from confluent_kafka import AcknowledgeType, Message, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from peers.apache_kafka import tool
from peers.java import compiled, run_program
from tinykraft.testing import Cluster
from waiting import TIMEOUT_SECONDS, wait_until

from . import sharing
from .conftest import OVERRIDES
from .sharing import Queue, configure

make_queue = sharing.make_queue
pytestmark = pytest.mark.timeout(300)
MakeQueue = Callable[..., Queue]
SOURCE = Path(__file__).with_name("java") / "ShareConsumers.java"
COMMITTED = "committed [Optional.empty]"  # What the Java program prints for a commit without an error.


@contextmanager
def consumer(bootstrap_servers: str, group: str, topic: str, mode: str = "explicit") -> Iterator[ShareConsumer]:
    settings = {"bootstrap.servers": bootstrap_servers, "group.id": group, "share.acknowledgement.mode": mode}
    with closing(ShareConsumer(settings | {"fetch.wait.max.ms": 50, "max.poll.records": 5, "log_level": 0})) as made:
        made.subscribe([topic])
        yield made


def poll(member: ShareConsumer) -> list[Message]:
    messages: list[Message] = []
    wait_until(lambda: messages.extend(message for message in member.poll(0.1) if message.error() is None) or messages, "records")
    return messages


def deliveries(messages: list[Message]) -> list[tuple[int | None, int | None]]:
    """Return the offset and the delivery count of each record."""
    return [(message.offset(), message.delivery_count()) for message in messages]


def commit(member: ShareConsumer) -> None:
    assert set(member.commit_sync(TIMEOUT_SECONDS).values()) == {None}


def test_librdkafka_accepts_releases_and_rejects(make_queue: MakeQueue) -> None:
    queue = make_queue().produce(3)
    # Only the released record comes again, and once more after its consumer has closed without acknowledging it.
    with consumer(queue.target.bootstrap_servers, queue.group, queue.topic) as member:
        messages = poll(member)
        assert deliveries(messages) == [(0, 1), (1, 1), (2, 1)]
        for message, kind in zip(
            messages, (AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE, AcknowledgeType.REJECT), strict=True
        ):
            member.acknowledge(message, kind)
        commit(member)
        assert deliveries(poll(member)) == [(1, 2)]
    with consumer(queue.target.bootstrap_servers, queue.group, queue.topic) as member:
        assert deliveries(poll(member)) == [(1, 3)]


def test_several_librdkafka_consumers_share_one_partition(make_queue: MakeQueue) -> None:
    queue = make_queue().produce(*[5] * 4)
    with ExitStack() as stack:
        members = [
            stack.enter_context(consumer(queue.target.bootstrap_servers, queue.group, queue.topic, "implicit")) for _ in range(4)
        ]
        assert sorted(delivery for member in members for delivery in deliveries(poll(member))) == [
            (offset, 1) for offset in range(20)
        ]
        for member in members:
            commit(member)


def test_a_group_that_starts_at_the_end_reads_an_added_partition(make_queue: MakeQueue) -> None:
    queue = make_queue(auto_offset_reset="latest").produce(1)
    servers, read = {"bootstrap.servers": queue.target.bootstrap_servers}, set()
    admin = AdminClient(servers)

    def write(value: bytes, partition: int) -> None:
        producer = Producer(servers)  # A new producer knows the added partition at once.
        producer.produce(queue.topic, value, partition=partition)
        assert producer.flush(TIMEOUT_SECONDS) == 0

    def write_until_read(value: bytes, partition: int) -> None:
        def is_read() -> bool:
            write(value, partition)
            read.update(message.value() for message in member.poll(0.1))
            return value in read

        with consumer(queue.target.bootstrap_servers, queue.group, queue.topic, "implicit") as member:
            wait_until(is_read, f"{value!r} to be read")

    write_until_read(b"before", 0)
    admin.create_partitions([NewPartitions(queue.topic, 2)])[queue.topic].result(TIMEOUT_SECONDS)
    wait_until(lambda: 1 in admin.list_topics(queue.topic, TIMEOUT_SECONDS).topics[queue.topic].partitions, "the partition")
    write(b"first", 1)
    write_until_read(b"later", 1)
    first = {b"first"} if queue.target.name == "ours" else set()  # A known difference; see docs/broker.md.
    assert read == {b"before", b"later"} | first


@pytest.mark.usefixtures("kafka_jars")
@pytest.mark.parametrize(
    ("scenario", "expected"),
    [
        # The Java program prints each poll as [offset#delivery count, …].
        ("implicit", ["[0#1, 1#1, 2#1]", COMMITTED, "[3#1, 4#1, 5#1]", "[3#2, 4#2, 5#2]", COMMITTED]),
        ("explicit", ["[0#1, 1#1, 2#1, 3#1]", COMMITTED, "lock 30000", "[2#1]", COMMITTED, "[3#2, 4#1, 5#1]", COMMITTED]),
    ],
)
def test_java_share_consumer_scenario_prints_the_expected_results(
    make_queue: MakeQueue, scenario: str, expected: list[str]
) -> None:
    queue = make_queue().produce(3, 3)
    arguments = (scenario, queue.target.bootstrap_servers, queue.group, queue.topic)
    done = run_program("ShareConsumers", *arguments, classes=[compiled(SOURCE)], timeout_seconds=240)
    assert (done.returncode, done.stdout.splitlines()) == (0, expected), done.stderr


@pytest.mark.usefixtures("kafka_jars")
def test_console_share_consumer_prints_offsets_and_delivery_counts(make_queue: MakeQueue) -> None:
    queue = make_queue().produce(2)
    named = ("--bootstrap-server", queue.target.bootstrap_servers, "--group", queue.group, "--topic", queue.topic)
    shown = ("--formatter-property", "print.offset=true", "--formatter-property", "print.delivery=true")
    done = tool("console-share-consumer", *named, *shown, "--max-messages", "2")
    assert done.stdout.splitlines() == ["Offset:0\tDelivery:1\tv", "Offset:1\tDelivery:1\tv"], done.stderr


# This test runs against tinykraft only.


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster(3, OVERRIDES | {"auto.leader.rebalance.enable": "false"}) as started:
        configure(started.bootstrap_servers, "g", delivery_count_limit=10)
        admin = AdminClient({"bootstrap.servers": started.bootstrap_servers, "log_level": 0})
        admin.create_topics([NewTopic("t", 1, 3)])["t"].result(TIMEOUT_SECONDS)
        yield started


@pytest.mark.full
def test_state_survives_the_death_of_every_broker_in_turn(cluster: Cluster) -> None:
    """Every broker is killed once, so both the partition's leader and the share coordinator fail.

    Offset 0 is released in each round, so its delivery count must keep rising. Accepted records must not come again.
    """
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "enable.idempotence": True, "log_level": 0})
    producer.produce("t", b"released each time")
    for number, victim in enumerate([*cluster.ids, None], 1):
        producer.produce("t", b"accepted at once")
        assert producer.flush(TIMEOUT_SECONDS) == 0
        with consumer(cluster.bootstrap_servers, "g", "t") as member:
            messages = poll(member)
            assert deliveries(messages) == [(0, number), (number, 1)]
            member.acknowledge(messages[0], AcknowledgeType.RELEASE)
            member.acknowledge(messages[1], AcknowledgeType.ACCEPT)
            commit(member)
        if victim is not None:
            cluster.wait_until_in_sync()
            cluster.kill(victim)
            wait_until(lambda victim=victim: victim not in cluster.isr_of("t", 0), "the broker to be missed")
            cluster.start(victim)
            cluster.wait_until_in_sync()
