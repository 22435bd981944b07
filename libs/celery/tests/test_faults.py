"""Tests the Celery transport against real brokers that drop connections, are killed, lack features, or enforce TLS and ACLs.

`ours` is a shared tinykraft broker, whose `faults().disconnect(api, when)` drops connections before or after it handles a
request. `main` is the command `tinykraft-celery`.
"""

import random
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest
from kombu import Connection
from kombu.exceptions import OperationalError
from peers.apache_kafka import ApacheKafka
from produce_proxy import ProduceProxy
from repeats import soak_after
from tinykraft.cli.main import main as tinykraft
from tinykraft.testing import BrokerProcess, Cluster, Security
from tinykraft_celery.command import main
from tinykraft_celery.errors import NoShareGroups, NotAllowed, Refused
from tinykraft_celery.kafka import groups
from tinykraft_celery.kafka.member import LEAVE
from tinykraft_celery.kafka.producer import BATCH_BYTES, Outgoing, Producer
from tinykraft_celery.kafka.reader import Reader
from tinykraft_celery.topics import DUE
from tinykraft_wire.protocol.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
)
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from waiting import wait_until

pytestmark = pytest.mark.full


@pytest.fixture(params=soak_after(1, ["ours", "apache_kafka"]))
def start_brokers(request, overrides):
    """Return a function that starts a cluster of tinykraft or Apache Kafka brokers for this test."""
    kind = Cluster
    if request.param == "apache_kafka":
        kind = ApacheKafka
        request.getfixturevalue("kafka_jars")
    with ExitStack() as stack:
        yield lambda count, **more: stack.enter_context(kind(count, overrides=overrides, **more))


def test_send_with_a_lost_response_is_retried_and_stored_once(ours, make_project):
    project = make_project(ours.bootstrap_servers)
    project.send("work", 0)
    with ours.faults() as faults:
        lost = faults.disconnect("Produce", "after", times=3)
        project.send("work", 1)
        assert lost.hits == 3
    assert project.queue.counts().waiting == 2


def test_a_refused_first_batch_is_not_overtaken(ours, make_project):
    """The broker does not see the proxy's refusal, so it would store a later batch of the new producer, as Kafka does."""
    records = [Outgoing(None, b"%d" % number + bytes(BATCH_BYTES)) for number in range(3)]  # Each is a batch of its own.
    with ProduceProxy(ours.bootstrap_servers) as proxy:
        project = make_project(proxy.bootstrap_servers)
        topic = project.queue.topics.waiting[0]
        refusal = proxy.refuse(topic.name, hold_seconds=0.5)
        Producer(project.cluster).send(topic, records)
        with closing(Reader(project.cluster, topic)) as reader:
            stored = []
            while not reader.at_end:
                stored += reader.read()
    assert (refusal.hits, refusal.overtaken) == (1, 0)
    assert [record.value for record in stored] == [record.value for record in records]


def test_unconfirmed_send_raises_and_is_not_duplicated_by_kombu(ours, make_project):
    healthy = make_project(ours.bootstrap_servers)
    healthy.send("work", 0)
    project = make_project(ours.bootstrap_servers, namespace=healthy.namespace, send_timeout=1)
    with ours.faults() as faults:
        faults.disconnect("Produce", "after", times=None)
        with pytest.raises(OperationalError, match="did not confirm"):
            project.send("work", 1)
    assert healthy.queue.counts().waiting <= 2
    healthy.send("work", 2)
    assert healthy.consume().finish(2) in ([0, 1], [0, 2])


def test_a_task_that_has_run_does_not_run_again_when_its_acknowledgement_is_lost(ours, make_project):
    project = make_project(ours.bootstrap_servers)
    project.send("work", "once")
    consumer = project.consume()
    held = consumer.take()
    with ours.faults() as faults:
        lost = faults.disconnect("ShareFetch", "before")
        held.ack()
        lost.wait(120)
    project.wait_for_counts()
    assert consumer.drain() == []


def test_task_rejected_during_an_outage_is_redelivered(ours, make_project):
    """Celery rejects a task whose retry could not be sent."""
    project = make_project(ours.bootstrap_servers)
    project.send("work", "retrying")
    consumer = project.consume()
    held = consumer.take()
    cluster = consumer.connection.transport.shared.cluster
    with ours.faults() as faults:
        faults.disconnect("Fetch", "before", times=None)
        project.send("work", "wakes the reader of the delayed topic", countdown=1000)
        wait_until(lambda: cluster.outage_at, "the worker to notice")
        held.reject()
    assert consumer.finish(1) == ["retrying"]
    project.wait_for_counts(delayed=1)


@pytest.mark.soak  # it waits for a heartbeat
def test_member_unknown_to_the_coordinator_configures_its_group_again(ours, make_project):
    project = make_project(ours.bootstrap_servers)
    consumer = project.consume()
    (subscription,) = consumer.kombu.channel._intake._subscriptions.values()
    project.set_group(share_auto_offset_reset="latest")
    # Leave the share group behind the member's back, so that the coordinator no longer knows it.
    subscription.member._heartbeat(LEAVE)
    group, broker = subscription.member.topic.name, project.cluster.options.servers[0]
    wait_until(lambda: groups._settings(project.cluster, broker, group)[groups.RESET] == "earliest", "the setting")


def test_acls_for_only_the_required_topics_are_enough(start_brokers, make_project, caplog):
    """The users have no rights for optional features: the topics of bindings and of due tasks, and changes of size limits."""
    exchanges = [f"exchange.{name}" for name in ("celery.pidbox", "reply.celery.pidbox", "celeryev", "amq.default")]
    topics = ",".join(f"shop.{name}" for name in ("queue.celery", "delayed.celery", "dead.celery", *exchanges))
    levels = ",".join(f"shop.queue{level}.celery" for level in (3, 6, 9))
    users = {
        "creator": f"create, describe topic {topics},shop.due.celery; describe-configs, alter-configs group shop.queue.celery",
        "worker": f"read, write topic {topics},{levels}; read group shop.queue.celery",
    }
    brokers = start_brokers(1, security=Security("SASL_PLAINTEXT", "PLAIN", users=users))

    def project_of(user, **options):
        return make_project("", namespace="shop", client_file=brokers.client(user).properties_file, **options)

    creator, project = project_of("creator", max_task_bytes=5_000_000), project_of("worker", create=False)
    assert main([creator.url, "create"]) == 0
    assert "Bindings will not be shared" in caplog.text and "size limit" not in caplog.text
    assert creator.cluster.find(creator.queue.topics.waiting[DUE]) is None
    assert main([creator.url, "create"]) == 0
    assert "The size limit of topic shop.queue.celery stays as it is" in caplog.text

    project.send("work", "later", countdown=1.2)
    project.send("work", "now")
    project.app.control.revoke("unknown")
    project.start_worker("--pool=solo")
    assert {entry.name for entry in project.wait_for("ended", 2)} == {"now", "later"}
    project.wait_for_counts()


@pytest.mark.soak
def test_worker_warns_when_its_share_group_gets_no_partition(make_project, overrides, caplog, monkeypatch):
    """One broker cannot create the share groups' state topic with three replicas."""
    monkeypatch.setattr("tinykraft_celery.kafka.member.QUICK_FOR_S", 0)
    monkeypatch.setattr("tinykraft_celery.loop.QUIET_S", 0)
    with BrokerProcess(overrides={**overrides, "share.coordinator.state.topic.replication.factor": "3"}) as broker:
        consumer = make_project(broker.bootstrap_servers).consume()
        wait_until(lambda: "share.coordinator.state.topic.replication.factor" in caplog.text, "the warning")
        consumer.connection.close()


def test_errors_name_disabled_share_groups_and_unreachable_brokers(make_project, overrides):
    with BrokerProcess(overrides=overrides) as broker:
        tinykraft(["features", "--bootstrap-server", broker.bootstrap_servers, "disable", "--feature", "share.version"])
        project = make_project(broker.bootstrap_servers)
        with pytest.raises(NoShareGroups, match=r"upgrade --feature share\.version=1"):
            project.consume()
    with pytest.raises(OperationalError, match=broker.bootstrap_servers), Connection(project.url, connect_timeout=0.1) as gone:
        gone.Producer().publish("nothing", routing_key="celery")


def test_busy_consumer_does_not_block_tasks_in_any_partition(project):
    topic = CreatableTopic(name=project.queue.topics.waiting[0].name, num_partitions=4, replication_factor=1)
    project.cluster.ask_any(CreateTopicsRequest(topics=[topic]), CreateTopicsResponse)
    project.send("work", "long")
    project.consume().take()
    for number in range(20):
        project.send("work", number)
    assert sorted(project.consume().finish(20)) == list(range(20))


def test_tasks_in_an_added_partition_are_not_skipped(ours, make_project):
    """This holds even if an administrator has undone the transport's `earliest` while the worker runs."""
    project = make_project(ours.bootstrap_servers)
    consumer = project.consume()
    project.send("work", "before")
    assert consumer.finish(1) == ["before"]
    project.set_group(share_auto_offset_reset="latest")
    grown = CreatePartitionsTopic(name=project.queue.topics.waiting[0].name, count=2, assignments=None)
    project.cluster.ask_any(CreatePartitionsRequest(topics=[grown], timeout_ms=30_000), CreatePartitionsResponse)
    # A sender with another URL does not share the cached metadata, so it knows the partition at once.
    sender = make_project(ours.bootstrap_servers, namespace=project.namespace, send_timeout=100)
    wait_until(lambda: len(sender.cluster.metadata(grown.name).topics[0].partitions) == 2, "the partition")
    for number in range(20):
        sender.send("work", number)
    placement = sender.cluster.place(sender.queue.topics.waiting[0])
    assert groups.progress_of(sender.cluster, placement)[1].end > 0
    assert sorted(consumer.finish(20)) == list(range(20))


def test_acls_from_the_manual_suffice_over_tls_with_scram(start_brokers, make_project, capsys):
    users = {
        "owner": "read, write, create, delete topic own.*; read, describe-configs, alter-configs group own.*",
        "worker": "read, write topic shop.*; read group shop.*",
        "sender": "write topic shop.*",
    }
    brokers = start_brokers(1, security=Security("SASL_SSL", "SCRAM-SHA-512", users=users))

    def project_of(user, namespace, **options):
        return make_project("", namespace=namespace, client_file=brokers.client(user).properties_file, **options)

    owner = project_of("owner", "own")
    owner.send("work", "mine", priority=9)
    assert owner.consume().finish(1) == ["mine"]
    owner.wait_for_counts()
    assert owner.queue.purge() == 0

    with pytest.raises(NotAllowed, match=r"Create on topic shop\.queue\.celery.*tinykraft-celery URL create"):
        project_of("sender", "shop").send("work", "too early")
    assert main([project_of("admin", "shop").url, "create"]) == 0
    project_of("sender", "shop").send("work", "later", countdown=1.2)
    with pytest.raises(NotAllowed, match=r"group shop\.queue\.celery"):
        project_of("sender", "shop", create=False).consume()
    assert project_of("worker", "shop", create=False).consume().finish(1) == ["later"]

    authority = brokers.client().authority_path
    query = f"security.protocol=SASL_SSL&sasl.mechanism=SCRAM-SHA-512&ssl.ca.location={authority}"
    project_of("admin", "shop").wait_for_counts()
    assert main([f"tinykraft://worker:worker-secret@{brokers.bootstrap_servers}/shop?{query}", "status"]) == 0
    assert "celery: 0 waiting" in capsys.readouterr().out
    with pytest.raises(Refused, match="SCRAM-SHA-512"):
        Connection(f"tinykraft://worker:wrong@{brokers.bootstrap_servers}/shop?{query}", connect_timeout=120).connect()


@pytest.mark.soak
def test_workers_survive_a_restart_of_the_only_broker(start_brokers, make_project):
    brokers = start_brokers(1)
    project = make_project(brokers.bootstrap_servers)
    workers = project.workers(2, "--task-events", worker_concurrency=2, worker_prefetch_multiplier=4)
    for number in range(400):
        project.send("work", number, 0.05)
    project.wait_for("ended", 100)
    brokers.kill(1)
    time.sleep(8)  # longer than the workers try to send an event
    brokers.start(1)
    wait_until(lambda: len(set(project.names("ended"))) == 400, "every task to have run", 250)
    project.wait_for_counts()
    assert [worker.poll() for worker in workers] == [None, None]
    assert len(project.app.control.ping(limit=2, timeout=120)) == 2


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("tasks", "rounds", "worker_count"), soak_after(1, [(400, 1, 2), (10_000, 8, 4)]))
def test_no_task_is_lost_while_workers_and_brokers_are_killed(start_brokers, make_project, tasks, rounds, worker_count):
    brokers = start_brokers(3)
    project = make_project(brokers.bootstrap_servers, replication_factor=3)
    settings = {"worker_concurrency": 2, "worker_prefetch_multiplier": 4}
    workers = project.workers(worker_count, **settings)
    per_round = tasks // rounds

    def send(numbers):
        for number in numbers:
            project.send("work", number, 0.005, countdown=2 if number % 20 == 0 else None)

    for first in range(0, tasks, per_round):
        with ThreadPoolExecutor(1) as pool:
            sending = pool.submit(send, range(first, first + per_round))
            project.wait_for("ended", first + per_round // 10)
            project.kill(workers.pop(0))
            workers.append(project.start_worker(**settings))
            topic = project.queue.topics.waiting[0] if first == 0 else random.choice(project.queue.topics.always)
            (leader,) = (partition.leader_id for partition in project.cluster.metadata(topic.name).topics[0].partitions)
            brokers.kill(leader)
            sending.result()
        brokers.start(leader)
        wait_until(lambda: is_in_sync(project), "the broker to catch up", 300)
    wait_until(lambda: len(set(project.names("ended"))) == tasks, "every task to have run", 600)
    project.wait_for_counts()
    print(f"{sum(count > 1 for count in Counter(project.names('began')).values())} of {tasks} tasks began more than once")


def is_in_sync(project):
    names = ["__consumer_offsets", "__share_group_state", *(topic.name for topic in project.queue.topics.always)]
    topics = project.cluster.persist(lambda: project.cluster.metadata(*names)).topics
    return all(len(partition.isr_nodes) == 3 for topic in topics for partition in topic.partitions)
