"""Tests that unfinished tasks stay in Kafka for any length of time, and that workers delete only the finished ones."""

import time
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest
from confluent_kafka import Consumer, TopicPartition
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft.testing import BrokerProcess, Security
from tinykraft_celery.command import main
from tinykraft_celery.errors import Refused
from tinykraft_celery.kafka import configs
from tinykraft_celery.kafka.groups import progress_of
from tinykraft_celery.kafka.reader import EARLIEST, offset_of
from tinykraft_celery.tasks import janitor
from tinykraft_celery.topics import DAY_MS, QueueTopics, revocations_topic
from tinykraft_wire.protocol.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
    AlterShareGroupOffsetsResponse,
)
from waiting import wait_until

pytestmark = pytest.mark.full
FORTNIGHT, FOREVER = str(14 * DAY_MS), "-1"
FORMER = {"retention.ms": FORTNIGHT, "segment.ms": str(DAY_MS), "retention.bytes": "-1"}  # What 1.x gave its topics.


@pytest.fixture(autouse=True)
def rounds(monkeypatch):
    """Make the workers trim often, and return a function that waits until they have done so a few more times."""
    done, trim = [], janitor.Janitor._trim

    def counted(self, queue, topic):
        try:
            trim(self, queue, topic)
        except Refused:
            done.append(topic)
            raise
        if topic == queue.waiting[0]:  # A round that an outage has ended does not count.
            done.append(topic)

    def wait():
        wanted = len(done) + 4
        wait_until(lambda: len(done) >= wanted, "more rounds of trimming")

    monkeypatch.setattr(janitor, "TRIM_EVERY_S", 0.1)
    monkeypatch.setattr(janitor.Janitor, "_trim", counted)
    return wait


def create(project, topic, settings):
    project.cluster.persist(lambda: project.cluster.place(replace(topic, configs=tuple(settings.items()))))


def retention(project, topic):
    cluster = project.cluster
    found = cluster.persist(
        lambda: configs.describe(cluster, cluster.place(topic).leader(), "topic", topic.name, ["retention.ms"])
    )
    return found["retention.ms"]


def log_start(project):
    cluster = project.cluster
    return cluster.persist(lambda: offset_of(cluster, cluster.place(project.queue.topics.waiting[0]), EARLIEST))


def send(project, count):
    for number in range(count):
        project.send("work", number)


def send_long_ago(project, count, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("tinykraft_celery.kafka.producer.time", SimpleNamespace(time=lambda: time.time() - 20 * 86_400))
        send(project, count)


def finish(project, consumer, count):
    """Acknowledge tasks one by one. The start offset that Apache Kafka reports is then at most one task behind."""
    for _ in range(count):
        message = consumer.take()
        settle(project, message.ack)


def settle(project, action):
    def finished():
        (progress,) = cluster.persist(lambda: progress_of(cluster, cluster.place(project.queue.topics.waiting[0])))
        return progress.end - progress.unfinished

    cluster = project.cluster
    before = finished()
    action()
    wait_until(lambda: finished() > before, "the acknowledgement")


def test_old_task_waits_unless_a_retention_was_chosen(make_project, monkeypatch):
    with BrokerProcess({"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0"}) as broker:
        default, limited = make_project(broker.bootstrap_servers), make_project(broker.bootstrap_servers, retention_days=14)
        for project in (default, limited):
            send_long_ago(project, 1, monkeypatch)
        wait_until(lambda: log_start(limited) == 1, "the broker to delete old records")
        assert default.queue.counts().waiting == 1
        assert retention(default, default.queue.topics.dead) == FOREVER


def test_worker_lifts_the_default_retention_in_its_whole_namespace(project):
    own, idle = project.queue.topics, QueueTopics.of(project.cluster.options, "reports")
    former = [own.waiting[0], own.dead, idle.waiting[9], idle.dead, revocations_topic(project.cluster.options, "celery.pidbox")]
    for topic in former:
        create(project, topic, FORMER)
    create(project, idle.waiting[0], {})  # It was made by hand, and has the broker's seven days.
    project.consume()
    wait_until(lambda: {retention(project, topic) for topic in (*former, idle.waiting[0])} == {FOREVER}, "the new retention")


@pytest.mark.parametrize("lift", [lambda project: send(project, 1), lambda project: main([project.url, "create"])])
def test_sender_and_create_lift_the_default_retention_and_respect_a_chosen_one(project, lift):
    waiting, _, dead = project.queue.topics.always
    create(project, waiting, FORMER | {"retention.ms": str(3 * DAY_MS)})
    create(project, dead, FORMER | {"cleanup.policy": "compact,delete"})
    lift(project)
    wait_until(lambda: retention(project, dead) == FOREVER, "the new retention")
    assert retention(project, waiting) == str(3 * DAY_MS)


def test_14_days_stay_if_they_are_chosen_by_the_option_or_after_the_upgrade(project, make_project, bootstrap):
    waiting = project.queue.topics.waiting[0]
    create(project, waiting, FORMER)
    make_project(bootstrap, namespace=project.namespace, retention_days=14).queue.create()
    assert retention(project, waiting) == FORTNIGHT
    project.queue.create()
    wait_until(lambda: retention(project, waiting) == FOREVER, "the new retention")
    configs.alter(project.cluster, "topic", waiting.name, {"retention.ms": FORTNIGHT})
    wait_until(lambda: retention(project, waiting) == FORTNIGHT, "the chosen retention")
    project.queue.create()
    assert retention(project, waiting) == FORTNIGHT


def test_log_is_trimmed_up_to_the_oldest_unfinished_task(project, rounds):
    send(project, 6)
    consumer = project.consume(prefetch=6)
    finish(project, consumer, 2)
    running = consumer.take()
    finish(project, consumer, 3)
    rounds()
    assert log_start(project) == 2
    settle(project, running.ack)
    send(project, 1)
    assert consumer.finish(1) == [0]
    wait_until(lambda: log_start(project) >= 6, "the rest to be deleted")


@pytest.mark.parametrize("chosen", [str(90 * DAY_MS), FOREVER])
def test_topic_with_a_chosen_retention_keeps_its_finished_tasks(project, rounds, chosen):
    create(project, project.queue.topics.waiting[0], FORMER | {"retention.ms": chosen})
    send(project, 2)
    finish(project, project.consume(), 2)
    rounds()
    assert log_start(project) == 0


def test_trimming_waits_for_other_consumer_groups_and_share_groups(project, bootstrap, rounds):
    send(project, 6)
    cluster, topic, group = project.cluster, project.queue.topics.waiting[0].name, f"{project.namespace}-copy"
    offsets = AlterShareGroupOffsetsRequestTopic(
        topic_name=topic, partitions=[AlterShareGroupOffsetsRequestPartition(partition_index=0, start_offset=4)]
    )
    request = AlterShareGroupOffsetsRequest(group_id=group, topics=[offsets])

    def start_share_group():
        return not cluster.persist(
            lambda: cluster.ask(cluster.coordinator(group), request, AlterShareGroupOffsetsResponse)
        ).error_code

    wait_until(start_share_group, "the other share group")
    with closing(Consumer({"bootstrap.servers": bootstrap, "group.id": f"{project.namespace}-audit"})) as audit:
        audit.commit(offsets=[TopicPartition(topic, 0, 2)], asynchronous=False)
        finish(project, project.consume(), 6)
        rounds()
        assert log_start(project) == 2
        audit.commit(offsets=[TopicPartition(topic, 0, 6)], asynchronous=False)
    rounds()
    assert log_start(project) == 4


def test_trimming_spares_a_dead_task_that_is_stored_as_a_reference(project, make_project, bootstrap, rounds):
    create(project, project.queue.topics.dead, {"retention.ms": FOREVER, "max.message.bytes": "50000"})
    limited = make_project(bootstrap, namespace=project.namespace, create=False)
    for topic in project.queue.topics.always:
        project.cluster.persist(lambda topic=topic: project.cluster.place(topic))
    project.set_group(share_auto_offset_reset="earliest")
    for name in ("first", "x" * 100_000, "last"):
        limited.send("work", name)
    consumer = limited.consume()
    finish(project, consumer, 1)
    settle(project, consumer.take().reject)
    finish(project, consumer, 1)
    rounds()
    assert log_start(project) == 1
    assert limited.queue.requeue() == 1
    assert consumer.finish(1) == ["x" * 100_000]
    wait_until(lambda: log_start(project) >= 3, "the rest to be deleted")


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def secured(request, overrides):
    security = Security("SASL_PLAINTEXT", "PLAIN")
    if request.param == "apache_kafka":
        request.getfixturevalue("kafka_jars")
    with (BrokerProcess if request.param == "ours" else ApacheKafka)(overrides=overrides, security=security) as broker:
        yield broker


def test_worker_without_permissions_loses_nothing_and_names_what_it_lacks(secured, make_project, rounds, monkeypatch, caplog):
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
    admin = make_project(f"admin:admin-secret@{secured.bootstrap_servers}", **login)
    admin.queue.create()
    prefix = f"{admin.namespace}.*"
    secured.grant("alice", f"read topic {prefix}", f"write topic {prefix}", f"read group {prefix}")
    worker = make_project(f"alice:alice-secret@{secured.bootstrap_servers}", namespace=admin.namespace, create=False, **login)
    send_long_ago(worker, 2, monkeypatch)
    send(worker, 3)
    finish(admin, worker.consume(), 5)
    wait_until(lambda: "keeps its finished tasks" in caplog.text, "the warning")
    rounds()
    assert log_start(admin) == 0
    assert "may delete tasks that wait for days" in caplog.text
    assert caplog.text.count("keeps its finished tasks, and grows: Delete on topic") == 1

    # The worker cannot see every group, so it leaves the recent tasks for them.
    secured.grant("alice", f"delete topic {prefix}")
    wait_until(lambda: log_start(admin) == 2, "the old tasks to be deleted")
    with closing(Consumer({**secured.client().confluent_kafka, "group.id": "audit"})) as audit:
        audit.commit(offsets=[TopicPartition(admin.queue.topics.waiting[0].name, 0, 4)], asynchronous=False)
    secured.grant("alice", "describe cluster")
    rounds()
    assert log_start(admin) == 2
    secured.grant("alice", "describe group *")
    wait_until(lambda: log_start(admin) == 4, "the tasks that every group has read to be deleted")
