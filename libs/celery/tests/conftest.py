"""Fixtures for the Celery transport's tests: brokers, and a `Project`, which sends, consumes and runs workers in its own
namespace.

Tests with `bootstrap` run against our broker, and in the soak tier against Apache Kafka.
"""

import json
import os
import secrets
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from celery import Celery
from kombu import Connection, Message
from kombu import Queue as KombuQueue
from peers.apache_kafka import ApacheKafka
from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from tinykraft_celery.admin import Queue
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.kafka import groups
from tinykraft_celery.options import Options
from waiting import wait_until

OVERRIDES = {
    "offsets.topic.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    "group.share.min.record.lock.duration.ms": "1000",
    "group.share.assignment.interval.ms": "0",
}


class JournalEntry(NamedTuple):
    """A line of the journal file, in which the tasks of sample_app.py record events such as "began" and "ended"."""

    what: str
    name: object
    worker: int
    deliveries: int
    at: float


class Consumer:
    """A kombu consumer in the test's own thread, which acknowledges nothing by itself."""

    def __init__(self, connection: Connection, queues: list[KombuQueue], prefetch: int) -> None:
        self.connection = connection
        self.messages: list[Message] = []
        self.kombu = connection.Consumer(queues, on_message=self.messages.append, prefetch_count=prefetch)
        self.kombu.consume()

    def drain(self, seconds: float = 0.05) -> list[Message]:
        """Receive until nothing arrives for `seconds`, and return the messages that `take` has not returned yet."""
        with suppress(TimeoutError):
            while True:
                self.connection.drain_events(timeout=seconds)
        return self.messages

    def take(self) -> Message:
        """Return the next message, unacknowledged."""
        if not self.messages:
            self.connection.drain_events(timeout=120)
        return self.messages.pop(0)

    def finish(self, count: int) -> list[object]:
        """Acknowledge `count` tasks, and return the first argument of each."""
        names = []
        for _ in range(count):
            message = self.take()
            names.append(message.decode()[0][0])
            message.ack()
        return names


class Project:
    """A Celery application with its own namespace on the test broker. `options` go into its broker URL."""

    def __init__(self, bootstrap: str, directory: Path, stack: ExitStack, namespace: str = "", **options: object) -> None:
        self.directory, self._stack = directory, stack
        self.namespace = namespace or f"test{secrets.token_hex(4)}"
        # A busy machine must not look like a dead cluster.
        query = "&".join(f"{name}={value}" for name, value in {"send_timeout": 120, **options}.items())
        self.url = f"tinykraft://{bootstrap}/{self.namespace}?{query}"
        self.cluster = stack.enter_context(closing(Cluster(Options.parse(self.url))))
        self.app = Celery(broker=self.url, backend="rpc://", fixups=[], set_as_current=False)
        self.app.conf.broker_connection_timeout = 120
        stack.callback(self._close_app)
        self.queue = Queue(self.cluster, "celery")
        (directory / "journal").touch()

    def _close_app(self) -> None:
        if self.app.backend.result_consumer._connection is not None:
            self.app.backend.result_consumer.stop()
        self.app.pool.force_close_all()

    def send(self, task: str, *args: object, **options: Any) -> Any:
        """Send a task, as in `send("work", name)`."""
        return self.app.send_task(task, args, **{"ignore_result": True, **options})

    def set_group(self, **settings: int) -> None:
        """Configure the share group of the default queue. Call this before its first consumer starts."""
        group = self.queue.topics.waiting[0].name
        self.cluster.persist(lambda: groups._set(self.cluster, group, {k.replace("_", "."): str(v) for k, v in settings.items()}))

    def connect(self) -> Connection:
        return self._stack.enter_context(Connection(self.url, connect_timeout=120))

    def consume(self, *queues: str | KombuQueue, prefetch: int = 1) -> Consumer:
        """Start a consumer in this process."""
        declared = [KombuQueue(queue) if isinstance(queue, str) else queue for queue in queues or ["celery"]]
        return Consumer(self.connect(), declared, prefetch)

    def start_worker(self, *arguments: str, **settings: object) -> subprocess.Popen[bytes]:
        environment = os.environ | {
            "PYTHONPATH": str(Path(__file__).parent),
            "SAMPLE_URL": self.url,
            "SAMPLE_SETTINGS": json.dumps({"worker_concurrency": 1, "worker_prefetch_multiplier": 1, **settings}),
            "SAMPLE_DIRECTORY": str(self.directory),
        }
        command = [sys.executable, "-m", "celery", "-A", "sample_app", "-q", "worker", "-n", secrets.token_hex(4), *arguments]
        worker = subprocess.Popen(command, env=environment, cwd=self.directory, start_new_session=True)
        self._stack.callback(self.kill, worker)
        return worker

    def workers(self, count: int, *arguments: str, **settings: object) -> list[subprocess.Popen[bytes]]:
        """Start workers and wait until they are ready."""
        started = [self.start_worker(*arguments, **settings) for _ in range(count)]
        wait_until(
            lambda: {worker.pid for worker in started} <= {entry.worker for entry in self.entries("ready")},
            "the workers to start",
        )
        return started

    def kill(self, *workers: subprocess.Popen[bytes]) -> None:
        """Kill workers and their children with SIGKILL."""
        for worker in workers:
            with suppress(ProcessLookupError, PermissionError):  # macOS answers EPERM for a group that has exited.
                os.killpg(worker.pid, signal.SIGKILL)
        for worker in workers:
            worker.wait()

    def entries(self, what: str) -> list[JournalEntry]:
        lines = (self.directory / "journal").read_text().split("\n")[:-1]
        return [JournalEntry(*json.loads(line)) for line in lines if line.startswith(f'["{what}"')]

    def names(self, what: str) -> list[object]:
        """Return the names that the workers' tasks have logged with an event, such as "began" or "ended"."""
        return [entry.name for entry in self.entries(what)]

    def wait_for(self, what: str, count: int) -> list[JournalEntry]:
        """Wait until the workers' tasks have logged an event, such as "began" or "ended"."""
        wait_until(lambda: len(self.entries(what)) >= count, f"{count} tasks to have {what}")
        return self.entries(what)

    def wait_for_counts(self, **counts: int) -> None:
        """Wait until the queue has these counts, and all its other counts are 0.

        The counts are those of waiting, held (by a consumer), delayed and dead tasks.
        """
        wait_until(lambda: {k: v for k, v in self.queue.counts()._asdict().items() if v} == counts, f"the queue to have {counts}")

    def open(self, gate: str) -> None:
        """Create the file that a `work` task with this `gate` waits for, so that the task ends."""
        (self.directory / gate).touch()


@pytest.fixture(scope="session")
def overrides() -> dict[str, str]:
    return OVERRIDES


@pytest.fixture(scope="session")
def ours() -> Iterator[BrokerProcess]:
    """A running tinykraft broker."""
    with BrokerProcess(overrides=OVERRIDES) as broker:
        yield broker


@pytest.fixture(scope="session")
def apache_kafka(kafka_jars: str) -> Iterator[ApacheKafka]:
    with ApacheKafka(overrides=OVERRIDES) as kafka:
        yield kafka


@pytest.fixture(params=soak_after(1, ["ours", "apache_kafka"]))
def bootstrap(request: pytest.FixtureRequest) -> str:
    return request.getfixturevalue(request.param).bootstrap_servers


@pytest.fixture
def make_project(tmp_path: Path) -> Iterator[Callable[..., Project]]:
    """A function that builds a `project` with options in its URL."""
    with ExitStack() as stack:
        yield lambda bootstrap, **options: Project(bootstrap, tmp_path, stack, **options)


@pytest.fixture
def project(bootstrap: str, make_project: Callable[..., Project]) -> Project:
    """A Celery application with its own namespace (topic prefix) on a real broker."""
    return make_project(bootstrap)
