"""Tests `manage.py jobs`, which runs Celery's worker and beat in one process, on a cluster of real brokers that get killed.

Celery's queue is a Kafka topic. It is read through a share group (KIP-932), or through a consumer group if the cluster has no
share groups. NOBODY is an address at which nothing listens.
"""

import json
import signal
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from peers.valkey import ValkeyServer, valkey
from service_suite import NOBODY, ServiceProcess
from servicekit.tasks import jobs as servicekit_jobs
from tinykraft.cli.main import main
from tinykraft.testing import Cluster
from tinykraft_wire.client.offers import offers_share_groups
from tinykraft_wire.client.security import PLAINTEXT
from waiting import wait_until

pytestmark = pytest.mark.ci
MANAGE = Path(__file__).parents[1] / "sample_service/manage.py"
QUEUE = "sample-service-jobs"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(3, {"share.coordinator.state.topic.num.partitions": "3", "auto.create.topics.enable": "false"}) as cluster:
        yield cluster


@pytest.fixture
def without_share_groups() -> Iterator[Cluster]:
    with Cluster(1, {"group.initial.rebalance.delay.ms": "0", "auto.create.topics.enable": "false"}) as cluster:
        assert main(["features", "--bootstrap-server", cluster.bootstrap_servers, "disable", "--feature", "share.version"]) == 0
        wait_until(lambda: offers_share_groups(cluster.bootstrap_servers, PLAINTEXT, 30) is False, "the level on the broker")
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
        admin.create_topics([NewTopic(QUEUE, num_partitions=1)])[QUEUE].result(30)
        yield cluster


@pytest.fixture(scope="module")
def valkey_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ValkeyServer]:
    with valkey(tmp_path_factory.mktemp("valkey")) as server:
        yield server


class Jobs(ServiceProcess):
    """The `jobs` process of the sample service, whose only job appends a line to a file every second."""

    def __init__(self, cluster: Cluster, valkey_server: ValkeyServer, directory: Path, **environment: str) -> None:
        self._notes = directory / "notes"
        environment |= {"KAFKA_BOOTSTRAP_SERVERS": cluster.bootstrap_servers, "VALKEY_URL": valkey_server.url}
        super().__init__(MANAGE, "jobs", directory / "log", SAMPLE_NOTES=str(self._notes), **environment)

    def _count(self) -> int:
        return len(self._notes.read_text(encoding="utf-8").splitlines()) if self._notes.exists() else 0

    def wait_for_another(self) -> None:
        before = self._count()
        wait_until(lambda: self._count() > before, "another run of the job")


@pytest.fixture
def jobs(cluster: Cluster, valkey_server: ValkeyServer, tmp_path: Path) -> Jobs:
    return Jobs(cluster, valkey_server, tmp_path)


@pytest.mark.full
def test_jobs_keep_running_while_each_broker_is_killed_in_turn(cluster: Cluster, valkey_server: ValkeyServer, jobs: Jobs) -> None:
    """Killing each broker covers the worker's first bootstrap address, the queue's leader and the group's coordinator."""
    with jobs:
        wait_until(lambda: jobs.ready().ok, "the worker ready")
        jobs.wait_for_another()
        for broker_id in cluster.ids:
            cluster.kill(broker_id)
            # The first run may have been sent before the broker died. The second run was certainly sent afterwards.
            jobs.wait_for_another()
            jobs.wait_for_another()
            cluster.start(broker_id)
            cluster.wait_until_in_sync()
    # Celery has nothing in Valkey but the scheduler's lease, and no file.
    with valkey_server.client() as client:
        assert set(client.keys("*")) <= {"sample_service:scheduler:sample_service.tasks.note"}
    assert list(Path.cwd().glob("celerybeat*")) == []


@pytest.mark.full
def test_without_share_groups_jobs_run_and_malformed_records_are_skipped(
    without_share_groups: Cluster, valkey_server: ValkeyServer, tmp_path: Path
) -> None:
    """Malformed records arrive before the worker starts and while it runs. Some fail in kombu, and others only in Celery."""
    cluster, jobs = without_share_groups, Jobs(without_share_groups, valkey_server, tmp_path)
    # A kombu message with the body `[]`.
    job = {"body": "W10=", "content-type": "application/json", "properties": {"delivery_tag": "1", "body_encoding": "base64"}}
    task = {"task": "sample_service.tasks.note", "id": "1"}
    shapes = [
        *(None, 7, "text", [], {}, {"properties": 5}, {"__type__": "x", "__value__": 1}),
        *(job, job | {"body": "!"}, job | {"properties": {"delivery_tag": []}}, job | {"headers": 5}),
        *(job | {"headers": headers} for headers in ({"task": []}, {"task": "none"}, task, task | {"eta": "soon"})),
    ]
    strays = [b"hello", b"", None, b"\xff\x00\x80", b"[" * 100_000, *(json.dumps(shape).encode() for shape in shapes)]
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})

    def stray() -> None:
        for value in strays:
            producer.produce(QUEUE, value)
        assert producer.flush(30) == 0

    stray()
    with jobs:
        jobs.wait_for_another()
        stray()
        # The deeply nested record causes one RecursionError in each round, so two show that the second round is being read.
        wait_until(lambda: jobs.log_text().count("not a job and is skipped: RecursionError") == 2, "the second ones to be read")
        jobs.wait_for_another()
        assert jobs.ready().ok and "tasks run without share groups" in jobs.log_text()


@pytest.mark.full
def test_worker_starts_while_the_first_bootstrap_broker_is_down(cluster: Cluster, jobs: Jobs) -> None:
    cluster.kill(cluster.ids[0])
    try:
        with jobs:
            jobs.wait_for_another()
    finally:
        cluster.start(cluster.ids[0])
        cluster.wait_until_in_sync()


@pytest.mark.full
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_ends_the_worker_in_the_middle_of_a_long_job(
    cluster: Cluster, valkey_server: ValkeyServer, tmp_path: Path, number: signal.Signals
) -> None:
    """SAMPLE_SLOW makes the job take ten minutes.

    The worker must end within five seconds; the test allows ten on a busy machine.
    """
    assert servicekit_jobs.STOP_TIMEOUT_SECONDS < 5
    jobs = Jobs(cluster, valkey_server, tmp_path, SAMPLE_SLOW="1").start()
    assert jobs.process is not None
    jobs.wait_for_another()
    jobs.process.send_signal(number)
    assert jobs.process.wait(10) == 0


@pytest.mark.full
def test_worker_stops_promptly_while_all_brokers_are_down(cluster: Cluster, jobs: Jobs) -> None:
    jobs.start()
    jobs.wait_for_another()
    cluster.kill(*cluster.ids)
    try:
        wait_until(lambda: "Connection refused" in jobs.log_text(), "the worker to miss its brokers")
        began = time.monotonic()
        assert jobs.stop() == 0
        assert time.monotonic() - began < 10
    finally:
        cluster.start(*cluster.ids)
        cluster.wait_until_in_sync()


@pytest.mark.full
def test_worker_is_not_ready_until_it_has_reached_a_broker(valkey_server: ValkeyServer, tmp_path: Path) -> None:
    environment = {"KAFKA_BOOTSTRAP_SERVERS": NOBODY, "VALKEY_URL": valkey_server.url}
    with ServiceProcess(MANAGE, "jobs", tmp_path / "log", **environment) as process:
        assert process.ready().json()["problems"] == {"celery": "it has not reached a broker yet"}


def test_dead_beat_thread_is_reported_as_a_problem(monkeypatch: pytest.MonkeyPatch) -> None:
    ends = threading.Event()
    beat = threading.Thread(target=ends.wait, daemon=True)
    monkeypatch.setattr(servicekit_jobs, "make_app", lambda: None)
    monkeypatch.setattr(servicekit_jobs, "check_valkey", dict)
    monkeypatch.setattr(servicekit_jobs, "EmbeddedService", lambda *_, **__: beat)
    worker = servicekit_jobs.JobWorker()
    worker.start_beat()
    assert "beat" not in worker.problems()
    ends.set()
    beat.join()
    assert "it has stopped" in worker.problems()["beat"]
