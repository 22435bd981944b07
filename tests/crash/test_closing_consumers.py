"""Consumers that close during rebalances never freeze their process, lose no record, and keep a static membership."""

import itertools
import subprocess
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import pytest
from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    DeserializingConsumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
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
RECEIVED = 5
FETCH_SECONDS = 0.4  # A callback that works this long gives the client time to fetch records.


@pytest.fixture(scope="module")
def broker():
    with BrokerProcess(QUICK_REBALANCES) as broker:
        yield broker


@pytest.fixture
def servers(broker):
    return broker.bootstrap_servers


@pytest.fixture
def faults(broker):
    with broker.faults() as faults:
        yield faults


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


def commits_of(admin, group):
    partitions = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(60).topic_partitions
    return [partition.offset for partition in partitions if partition.offset >= 0]


class Case(NamedTuple):
    protocol: str
    is_static: bool
    commits_automatically: bool
    raises: bool

    def settings(self, servers, group):
        membership = {"group.instance.id": "first"} if self.is_static else {}
        return settings_for(servers, group, self.protocol) | membership | {"enable.auto.commit": self.commits_automatically}

    def on_revoke(self, consumer, partitions):
        if not self.commits_automatically:
            try:
                consumer.commit(asynchronous=False)
            except KafkaException as error:
                if error.args[0].code() != KafkaError._NO_OFFSET:
                    raise
        if self.raises:
            too_much_metadata = "x" * 5000
            consumer.commit(offsets=[TopicPartition(partitions[0].topic, 0, 1, too_much_metadata)], asynchronous=False)

    @property
    def error(self):
        return KafkaError.OFFSET_METADATA_TOO_LARGE if self.raises else None


CASES = [Case(*values) for values in itertools.product(PROTOCOLS, (False, True), (False, True), (False, True))]


def in_all_cases(scenario, *arguments):
    """Return the scenario's result for each case. They run at once in groups of their own, because they mostly wait."""
    with ThreadPoolExecutor(len(CASES)) as pool:
        futures = {case: pool.submit(scenario, case, uuid.uuid4().hex, *arguments) for case in CASES}
    return {case: future.result() for case, future in futures.items()}


def error_of_closing(close, consumer):
    """Close the consumer twice, and return the code of the first call's error, or None."""
    code = None
    try:
        close(consumer)
    except KafkaException as error:
        code = error.args[0].code()
    except KafkaError as error:  # On Python 3.11, the library unwraps the exception of a callback.
        code = error.code()
    with pytest.raises(RuntimeError, match="closed"):
        consumer.poll(0)
    close(consumer)
    return code


def wait_for_queued_assignment(admin, group):
    wait_until(lambda: group in [listed.group_id for listed in admin.list_consumer_groups().result(60).valid], "the group")
    wait_until(lambda: any(member.assignment.topic_partitions for member in members_of(admin, group)), "the assignment")
    time.sleep(FETCH_SECONDS)  # Without a poll, nothing tells when the client has received it.


def test_result_equals_that_of_the_librarys_close(servers, admin, topic):
    def read_and_close(case, group, close):
        revoked = []

        def on_revoke(consumer, partitions):
            revoked.append(len(partitions))
            case.on_revoke(consumer, partitions)

        consumer = Consumer(case.settings(servers, group))
        consumer.subscribe([topic], on_revoke=on_revoke)
        assert all(consumer.poll(60).error() is None for _ in range(RECEIVED))
        error = error_of_closing(close, consumer)
        return error, revoked, sum(commits_of(admin, group)), len(members_of(admin, group))

    expected = {case: (case.error, [3], RECEIVED, int(case.is_static)) for case in CASES}
    assert in_all_cases(read_and_close, Consumer.close) == expected
    assert in_all_cases(read_and_close, close_consumer) == expected


@pytest.mark.parametrize("resumes", [False, True], ids=["assigns", "assigns and resumes"])
def test_queued_assignment_commits_no_record(servers, admin, topic, resumes, monkeypatch):
    """`Consumer.close` commits nothing either. It does not run beside it, because it can deadlock here."""
    monkeypatch.setattr("tinykraft_wire.client.unread_records.METADATA_TIMEOUT_SECONDS", 60)  # All cases share one broker.

    def close_before_polling(case, group):
        assigned = []

        def on_assign(consumer, partitions):
            assigned.extend(partitions)
            assign = consumer.assign if case.protocol == "eager" else consumer.incremental_assign
            assign(partitions)
            if resumes:
                consumer.resume(partitions)
            time.sleep(FETCH_SECONDS)
            if case.raises:
                raise KafkaException(KafkaError(case.error))

        consumer = Consumer(case.settings(servers, group))
        consumer.subscribe([topic], on_assign=on_assign, on_revoke=case._replace(raises=False).on_revoke)
        wait_for_queued_assignment(admin, group)
        error = error_of_closing(close_consumer, consumer)
        assert error == (case.error if assigned else None), case
        # A record that is put back can leave a commit of its own offset, which skips nothing.
        commits = [offset for offset in commits_of(admin, group) if offset > 0 or not resumes]
        return commits, len(members_of(admin, group))

    assert in_all_cases(close_before_polling) == {case: ([], int(case.is_static)) for case in CASES}


def test_unread_record_that_cannot_be_decoded_is_neither_raised_nor_committed(servers, admin, topic, faults):
    def on_assign(consumer, partitions):
        consumer.assign(partitions)
        consumer.resume(partitions)
        time.sleep(FETCH_SECONDS)

    def refuse(value, context):
        wait_until(lambda: commits_of(admin, topic), "the automatic commit")
        faults.fail("OffsetCommit", "REBALANCE_IN_PROGRESS", group=topic, times=4)
        raise ValueError(value)

    settings = {"group.instance.id": "first", "auto.commit.interval.ms": 10, "value.deserializer": refuse}
    with closing.closing_consumer(DeserializingConsumer(settings_for(servers, topic, "eager") | settings)) as consumer:
        consumer.subscribe([topic], on_assign=on_assign)
        wait_for_queued_assignment(admin, topic)
    assert sum(commits_of(admin, topic)) == 0
    assert len(members_of(admin, topic)) == 1


def test_consumer_may_be_closed_inside_the_block(servers):
    with closing.closing_consumer(Consumer(settings_for(servers, "unused", "eager")), is_static=True) as consumer:
        consumer.close()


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
