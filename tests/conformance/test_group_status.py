"""Confirms the status of groups with real clients at their default settings, against both brokers."""

import asyncio
import subprocess
import sys
import time
from collections import Counter, deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from threading import Event

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions
from kafka import KafkaConsumer
from peers.java import PROGRAM_FLAGS, compiled, java, streams_jars
from repeats import soak_after
from tinykraft_cluster.progress import Cause, Status, assess
from tinykraft_cluster.samples import sample_of, with_evidence
from tinykraft_cluster.snapshots import Watch, take_snapshot
from tinykraft_cluster.values import Denial
from tinykraft_wire.client.security import ClientSecurity
from waiting import TIMEOUT_SECONDS, wait_until

from .guarded import allow, guarded
from .test_groups_raw import commit_offsets

SOURCE = Path(__file__).with_name("java") / "DefaultReaders.java"
COMMIT_SECONDS = {"librdkafka": 5, "kafka-python": 5, "java": 5, "streams": 30}


def read_with_librdkafka(servers, topic, stop):
    with closing(Consumer({"bootstrap.servers": servers, "group.id": f"{topic}-librdkafka"})) as consumer:
        consumer.subscribe([topic])
        while not stop.is_set():
            message = consumer.poll(1)
            if message is not None and message.value() == b"block":
                stop.wait()


def read_with_kafka_python(servers, topic, stop):
    with closing(KafkaConsumer(topic, bootstrap_servers=servers, group_id=f"{topic}-kafka-python")) as consumer:
        while not stop.is_set():
            if any(record.value == b"block" for records in consumer.poll(1000).values() for record in records):
                stop.wait()


async def statuses_under_traffic(watch, producer, topic):
    """Write to both partitions once a second, and yield the status of each client's group."""
    samples = deque(maxlen=12)
    while True:
        for number in range(10):
            producer.produce(topic, b"x", partition=number % 2)
        producer.poll(0)
        await asyncio.sleep(1)
        cluster = await watch.snapshot()
        sample = sample_of(cluster, int(time.monotonic() * 1000), cluster.groups.values())
        samples.append(with_evidence(sample, samples[-1] if samples else None))
        groups = {client: cluster.groups.get(f"{topic}-{client}") for client in COMMIT_SECONDS}
        yield {client: assess(group, samples).status for client, group in groups.items() if group is not None}


async def watch_and_block(servers, topic):
    producer = Producer({"bootstrap.servers": servers})
    async with Watch(servers, TIMEOUT_SECONDS) as watch:
        polls = statuses_under_traffic(watch, producer, topic)
        caught_up = Counter()
        while min(caught_up[client] for client in COMMIT_SECONDS) < 50:
            statuses = await anext(polls)
            assert not {Status.STUCK, Status.FALLING_BEHIND} & {*statuses.values()}, statuses
            caught_up.update(client for client, status in statuses.items() if status == Status.CAUGHT_UP)
        producer.produce(topic, b"block", partition=0)
        stuck_after, poll_count = {}, 0
        while len(stuck_after) < len(COMMIT_SECONDS):
            poll_count += 1
            for client, status in (await anext(polls)).items():
                if status == Status.STUCK:
                    stuck_after.setdefault(client, poll_count)
                else:
                    assert client not in stuck_after, f"{client} flickers"
                    assert poll_count < 3 * COMMIT_SECONDS[client] + 15, f"{client} is still {status}"
        print("caught up in", dict(caught_up), "polls, and stuck after", stuck_after)


@pytest.mark.soak
@pytest.mark.timeout(600)
@pytest.mark.usefixtures("kafka_jars")
def test_default_clients_are_healthy_until_they_block(target, make_topic, tmp_path):
    servers, topic, stop = target.bootstrap_servers, make_topic(2), Event()
    classpath = [compiled(SOURCE, streams_jars()), *streams_jars()]
    command = java([*PROGRAM_FLAGS, "DefaultReaders", servers, topic, str(tmp_path)], classpath=classpath)
    with ThreadPoolExecutor() as pool, subprocess.Popen(command) as process, ExitStack() as cleanup:
        cleanup.callback(stop.set)
        cleanup.callback(process.kill)
        readers = [pool.submit(read, servers, topic, stop) for read in (read_with_librdkafka, read_with_kafka_python)]
        asyncio.run(watch_and_block(servers, topic))
    for reader in readers:
        reader.result()


def read_until_poison(settings, topic, stop, on_poison):
    """Read a topic with one consumer after another. `on_poison` returns whether the present one crashes."""
    settings = settings | {"group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    while not stop.is_set():
        with closing(Consumer(settings)) as consumer:
            consumer.subscribe([topic])
            while not stop.is_set():
                message = consumer.poll(0.5)
                if message is None or message.error():
                    continue
                if message.value() != b"poison":
                    consumer.commit(message)
                elif on_poison(consumer, message):
                    break
        stop.wait(5)


async def watch_incidents(servers, topics, expected, begin):
    """Write to each topic once a second. Begin the incidents once all groups are caught up, and wait for their causes."""
    producer, samples = Producer({"bootstrap.servers": servers}), deque(maxlen=12)
    has_begun, polls_in_a_row = False, 0
    async with Watch(servers, TIMEOUT_SECONDS) as watch:
        while polls_in_a_row < 15:
            for topic in topics.values():
                write(producer, topic, 2)
            await asyncio.sleep(1)
            cluster = await watch.snapshot()
            sample = sample_of(cluster, int(time.monotonic() * 1000), cluster.groups.values())
            samples.append(with_evidence(sample, samples[-1] if samples else None))
            progress = {name: assess(cluster.groups[topic], samples) for name, topic in topics.items() if topic in cluster.groups}
            found = {name: (each.status, each.cause) for name, each in progress.items()}
            print(found)
            if has_begun:
                assert found == expected or not polls_in_a_row, "a cause flickers"
                polls_in_a_row += found == expected
            elif [each.status for each in progress.values() if each.commit_seconds is not None] == [Status.CAUGHT_UP] * len(
                topics
            ):
                has_begun = True
                begin()


@pytest.mark.soak
@pytest.mark.timeout(400)
def test_incidents_with_a_history_keep_their_causes(target, make_topic):
    address, stop = {"bootstrap.servers": target.bootstrap_servers}, Event()

    def crash(consumer, message):
        return True

    def rewind(consumer, message):
        start = TopicPartition(message.topic(), 0, 0)
        stop.wait(3)  # A poll has to see both offsets.
        consumer.commit(offsets=[start], asynchronous=False)
        stop.wait(3)
        consumer.seek(start)

    def block(consumer, message):
        stop.wait()

    reactions = {Cause.CRASH_LOOP: crash, Cause.REPLAY: rewind, Cause.REBALANCE_STALLED: block, Cause.UNASSIGNED: block}
    topics = {cause: make_topic() for cause in reactions}
    with ThreadPoolExecutor(len(topics) + 1) as pool, ExitStack() as cleanup:
        cleanup.callback(stop.set)
        readers = [pool.submit(read_until_poison, address, topics[cause], stop, reactions[cause]) for cause in topics]

        def begin():
            admin, producer, grown = AdminClient(address), Producer(address), topics[Cause.UNASSIGNED]
            admin.create_partitions([NewPartitions(grown, 2)])[grown].result(TIMEOUT_SECONDS)
            wait_until(lambda: 1 in producer.list_topics(grown, TIMEOUT_SECONDS).topics[grown].partitions, "the new partition")
            for topic in topics.values():
                producer.produce(topic, b"poison", partition=1 if topic == grown else 0)
            assert producer.flush(TIMEOUT_SECONDS) == 0
            stop.wait(3)
            readers.append(pool.submit(read_until_poison, address, topics[Cause.REBALANCE_STALLED], stop, block))

        expected = {cause: (Status.STUCK, cause) for cause in topics}
        asyncio.run(watch_incidents(target.bootstrap_servers, topics, expected, begin))
    for reader in readers:
        reader.result()


def progress_of(target, group_id):
    cluster = asyncio.run(take_snapshot(target.bootstrap_servers, TIMEOUT_SECONDS))
    group = {**cluster.groups, **cluster.share_groups}.get(group_id)
    return group and assess(group, [])


def write(producer, topic, count):
    for _ in range(count):
        producer.produce(topic, b"x", b"key")
    assert producer.flush(TIMEOUT_SECONDS) == 0


def test_causes_come_from_what_the_cluster_says(target, make_topic):
    address = {"bootstrap.servers": target.bootstrap_servers}
    topic, group, admin = make_topic(cleanup_policy="compact,delete"), target.fresh("causes"), AdminClient(address)
    write(Producer(address), topic, 100)
    commit_offsets(target, group, topic, [1000])
    assert progress_of(target, group).cause == Cause.OFFSET_PAST_END
    commit_offsets(target, group, topic, [10])
    assert progress_of(target, group).cause == Cause.COMPACTED
    for deleted in admin.delete_records([TopicPartition(topic, 0, 100)]).values():
        deleted.result(TIMEOUT_SECONDS)
    progress = progress_of(target, group)
    assert (progress.cause, progress.lag, progress.deleted_unread) == (Cause.RECORDS_DELETED, 90, 90)
    with closing(Consumer(address | {"group.id": group})) as consumer:
        consumer.subscribe([topic])
        wait_until(lambda: consumer.poll(0.1) is None and consumer.assignment(), "an assignment")
        admin.delete_topics([topic])[topic].result(TIMEOUT_SECONDS)
        wait_until(lambda: progress_of(target, group).cause == Cause.TOPIC_MISSING, "the missing topic")


@pytest.mark.soak
def test_stopped_share_group_has_its_lag(target, make_topic):
    topic, group, producer = make_topic(), target.fresh("shared"), Producer({"bootstrap.servers": target.bootstrap_servers})
    tool = [Path(sys.executable).with_name("tinykraft"), "console-share-consumer", "--max-messages", "1"]
    options = ["--bootstrap-server", target.bootstrap_servers, "--topic", topic, "--group", group]
    with subprocess.Popen([*tool, *options]) as process, ExitStack() as cleanup:
        cleanup.callback(process.kill)
        wait_until(lambda: write(producer, topic, 1) or process.poll() == 0, "a record to be read")
    lag_before = progress_of(target, group).lag
    write(producer, topic, 40)
    progress = progress_of(target, group)
    assert (progress.status, progress.lag) == (Status.NO_MEMBERS, lag_before + 40)


def has_coordinator(consumer):
    """A new Apache Kafka can name a coordinator that does not know of its role yet."""
    try:
        consumer.committed([TopicPartition("orders", 0)], TIMEOUT_SECONDS)
    except KafkaException as error:
        if error.args[0].code() != KafkaError.NOT_COORDINATOR:
            raise
        return False
    return True


@pytest.mark.full
@pytest.mark.parametrize("name", soak_after(1, ["ours", "apache_kafka"]))
def test_user_with_few_rights_gets_a_snapshot_that_names_what_was_denied(name, tmp_path):
    with guarded(name) as broker:
        broker.create("orders")
        broker.create("hidden")
        producer = Producer(broker.settings("admin") | {"transactional.id": "writer"})
        write(Producer(broker.settings("admin")), "orders", 20)
        for group in ("billing", "secret"):
            with closing(Consumer(broker.settings("admin") | {"group.id": group})) as consumer:
                wait_until(partial(has_coordinator, consumer), "the group's coordinator")
                consumer.commit(offsets=[TopicPartition("orders", 0, 1), TopicPartition("hidden", 0, 0)], asynchronous=False)
        producer.init_transactions(TIMEOUT_SECONDS)
        producer.begin_transaction()
        write(producer, "orders", 1)
        (tmp_path / "viewer").write_text(broker.properties("viewer"))
        security = ClientSecurity.from_file(tmp_path / "viewer")

        broker.grant(allow("viewer", "DESCRIBE", "TOPIC", "orders"), allow("viewer", "DESCRIBE", "GROUP", "billing"))
        cluster = asyncio.run(take_snapshot(broker.broker, TIMEOUT_SECONDS, security=security))
        [position] = cluster.groups["billing"].positions
        assert (position.lag, position.last_stable, cluster.groups_complete) == (20, 20, True)
        no_settings = Denial("DescribeConfigs", "topic", "orders")
        assert cluster.denied == (Denial("Describe", "cluster"), no_settings, Denial("Read", "topic", "orders"))

        broker.grant(allow("viewer", "READ", "TOPIC", "orders"), allow("viewer", "DESCRIBE", "CLUSTER"))
        cluster = asyncio.run(take_snapshot(broker.broker, TIMEOUT_SECONDS, security=security))
        assert (list(cluster.groups), cluster.denied) == (["billing"], (Denial("Describe", "group", "secret"), no_settings))
