"""Tests the transport on a broker that is restored from an old copy, so that new records get offsets that were used before."""

import shutil
import signal
from contextlib import ExitStack
from pathlib import Path

import pytest
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from tinykraft_celery.kafka.locks import Position
from tinykraft_celery.kafka.producer import Outgoing, Producer
from tinykraft_celery.kafka.reader import Reader
from tinykraft_celery.tasks import records
from tinykraft_celery.tasks.references import as_reference, task_in
from tinykraft_celery.tasks.scheduler import Scheduler
from tinykraft_celery.topics import DUE, exchange_topic
from waiting import wait_until

pytestmark = pytest.mark.full
WAIT_SECONDS = 60


class Broker:
    """One broker whose directory can be saved and restored."""

    def __init__(self, process, copies):
        self._process, self._copies, self.servers = process, copies, process.bootstrap_servers
        self._is_ours = isinstance(process, BrokerProcess)
        self._data = process.data if self._is_ours else process.data_directory()

    def restart(self, *, save=None, restore=None):
        self._process.stop()
        if save:
            shutil.copytree(self._data, self._copies / save, copy_function=copy_sparsely)
        if restore:
            shutil.rmtree(self._data)
            shutil.copytree(self._copies / restore, self._data, copy_function=copy_sparsely)
        self._process.start()
        if not self._is_ours:
            self._process.wait_ready()


def copy_sparsely(source, target):
    """Apache Kafka's index files have 10 MB each, nearly all of them zeros."""
    content = Path(source).read_bytes()
    with open(target, "wb") as file:
        file.write(content.rstrip(b"\0"))
        file.truncate(len(content))


@pytest.fixture(params=soak_after(1, ["ours", "apache_kafka"]))
def broker(request, overrides, tmp_path):
    if request.param == "apache_kafka":
        request.getfixturevalue("kafka_jars")
    with (BrokerProcess if request.param == "ours" else ApacheKafka)(overrides=overrides) as process:
        yield Broker(process, tmp_path)


@pytest.fixture
def project(broker, make_project):
    return make_project(broker.servers)


@pytest.mark.parametrize("worker_is", ["stopped", "running", "suspended"])
@pytest.mark.parametrize("copy_has", ["queue", "nothing"])
def test_every_task_that_is_confirmed_afterwards_runs(broker, project, worker_is, copy_has):
    """A suspended worker continues only when the log has grown beyond what it had read."""

    def send(prefix, count):
        kinds = {"plain": {}, "delayed": {"countdown": 2}}
        tasks = {f"{prefix} {kind} {number}": options for kind, options in kinds.items() for number in range(count)}
        for name, options in tasks.items():
            project.send("work", name, **options)
        return set(tasks)

    def wait_for(names):
        wait_until(lambda: names <= set(project.names("ended")), "the tasks to run", WAIT_SECONDS)

    if copy_has == "nothing":
        broker.restart(save="old")
    (worker,) = project.workers(1, "--pool=solo")
    if copy_has == "queue":
        wait_for(send("first", 1))
        broker.restart(save="old")
    wait_for(send("lost", 5))
    if worker_is == "stopped":
        project.kill(worker)
    elif worker_is == "suspended":
        worker.send_signal(signal.SIGSTOP)
    broker.restart(restore="old")
    new = send("new", 30)
    if worker_is == "stopped":
        project.workers(1, "--pool=solo")
    worker.send_signal(signal.SIGCONT)
    wait_for(new)
    assert project.app.control.ping(limit=1, timeout=WAIT_SECONDS)


def test_sender_announces_a_priority_again_whose_topic_is_lost(broker, project):
    project.queue.create()
    broker.restart(save="old")
    project.send("work", "lost", priority=9)
    broker.restart(restore="old")
    consumer = project.consume()
    project.send("work", "urgent", priority=9)
    wait_until(consumer.drain, "the task", WAIT_SECONDS)
    assert consumer.finish(1) == ["urgent"]


def test_scheduler_announces_the_topic_of_due_tasks_again(broker, project):
    """Otherwise no worker that starts later would read what it sends there."""
    project.queue.create()
    broker.restart(save="old")
    topics = project.queue.topics
    scheduler = Scheduler(Producer(project.cluster), topics, lambda level: None, has_backlog=lambda: True)
    scheduler.loop.start()
    with ExitStack() as stack:
        stack.callback(scheduler.loop.join, WAIT_SECONDS)
        stack.callback(scheduler.stop)
        project.send("work", "lost", countdown=2)
        project.wait_for_counts(waiting=1)
        broker.restart(restore="old")
        project.send("work", "new", countdown=2)
        wait_until(lambda: read(project, topics.waiting[DUE]), "the due task", WAIT_SECONDS)
    assert records.level_key(DUE) in [record.key for record in read(project, topics.delayed)]


def read(project, topic):
    reader, found = Reader(project.cluster, topic), []
    while not reader.at_end:
        found += project.cluster.persist(reader.read)
    return found


def test_reference_does_not_resolve_to_another_task_at_its_offset(broker, project):
    """Each topic loses its own tail, so a reference can outlive its task."""
    producer, topics = Producer(project.cluster), project.queue.topics
    project.queue.create()
    broker.restart(save="old")
    producer.send(topics.waiting[0], [Outgoing(None, b"lost")])
    position = Position(project.cluster.place(topics.waiting[0]).id, 0, 0)
    producer.send(topics.dead, [as_reference(Outgoing(b"key", b"lost"), 0, position)])
    (reference,) = read(project, topics.dead)
    of_earlier_release = reference._replace(headers=[header for header in reference.headers if header[0] == "stored_at"])
    assert [task_in(record, project.cluster, topics) for record in (reference, of_earlier_release)] == [b"lost", b"lost"]
    broker.restart(restore="old")
    producer.send(topics.waiting[0], [Outgoing(None, b"new")])
    assert task_in(reference, project.cluster, topics) is None


@pytest.mark.parametrize("has_read", [False, True])
@pytest.mark.parametrize("count", [2, 5, 9])
def test_listener_gets_all_new_broadcasts_and_no_old_one(broker, project, count, has_read):
    """The log ends below, at or above the listener's position when it reads again."""
    producer, topic = Producer(project.cluster), exchange_topic(project.cluster.options, "news")
    listener = Reader(project.cluster, topic)

    def listen():
        found = project.cluster.persist(listener.read)
        while not listener.at_end:
            found += project.cluster.persist(listener.read)
        return [record.value for record in found]

    producer.send(topic, [Outgoing(None, b"old")])
    broker.restart(save="old")
    project.cluster.persist(listener.skip_to_end)
    producer.send(topic, [Outgoing(None, b"lost")] * 5)
    if has_read:
        assert listen() == [b"lost"] * 5
    else:
        listener.skip_to_end()
    broker.restart(restore="old")
    new = [b"new %d" % number for number in range(count)]
    producer.send(topic, [Outgoing(None, value) for value in new])
    assert listen() == new
    broker.restart()
    assert listen() == []
