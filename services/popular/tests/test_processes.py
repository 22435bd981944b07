"""Tests of the web and worker processes as real subprocesses, started by manage.py.

`store` is the service's data in Valkey: `ranked` returns the ids in a day's ranking, and `taken` the number of records consumed.
"""

import subprocess
import sys
from pathlib import Path

import pytest
import requests
from confluent_kafka import ConsumerGroupTopicPartitions
from confluent_kafka.admin import AdminClient
from event_histories import History
from reading_suite import ranked, taken
from service_suite import ServiceProcess
from servicekit.projections.projecting import configured_projection
from waiting import wait_until

pytestmark = pytest.mark.ci
MANAGE = Path(__file__).resolve().parents[1] / "manage.py"


@pytest.mark.full
def test_worker_applies_events_and_shuts_down_cleanly(
    client, store, bootstrap_servers: str, publish, valkey_server, tmp_path, settings
) -> None:
    history = History("200")
    environment = {"KAFKA_BOOTSTRAP_SERVERS": bootstrap_servers, "VALKEY_URL": valkey_server.url}
    with (
        ServiceProcess(MANAGE, "worker", tmp_path / "worker", **environment) as worker,
        ServiceProcess(MANAGE, "web", tmp_path / "web", **environment) as web,
    ):
        wait_until(lambda: worker.ready().ok, "the worker ready")
        assert web.ready().ok
        publish(history.create(), history.like())
        wait_until(lambda: "200" in ranked(store, "current:2026-03-01"), "the place in the list")
        assert requests.get(f"{web.url}/v1/popular", timeout=30).status_code == 200
    assert worker.process is None


@pytest.mark.full
def test_worker_commits_its_offsets_and_leaves_the_group_on_sigterm(
    client, store, bootstrap_servers: str, publish, valkey_server, tmp_path
) -> None:
    """After SIGTERM the exit status is 0, the group is empty at once, and the committed offsets equal the stored ones."""
    histories = [History(str(300 + number)) for number in range(40)]
    publish(*(history.create() for history in histories))
    publish(*(history.comment() for _ in range(20) for history in histories))
    environment = {"KAFKA_BOOTSTRAP_SERVERS": bootstrap_servers, "VALKEY_URL": valkey_server.url}
    with ServiceProcess(MANAGE, "worker", tmp_path / "worker", **environment) as worker:
        wait_until(lambda: taken(store) > 50, "the worker to apply some events")
        assert worker.stop() == 0
    admin = AdminClient({"bootstrap.servers": bootstrap_servers})
    assert admin.describe_consumer_groups(["popular"])["popular"].result(30).members == []
    response = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions("popular")])["popular"].result(30)
    committed = {(p.topic, p.partition): p.offset for p in response.topic_partitions or []}
    assert committed == store.positions(configured_projection().partitions)


@pytest.mark.full
def test_both_processes_report_not_ready_without_valkey(tmp_path) -> None:
    environment = {"VALKEY_URL": "redis://127.0.0.1:1/0"}
    with (
        ServiceProcess(MANAGE, "worker", tmp_path / "worker", **environment) as worker,
        ServiceProcess(MANAGE, "web", tmp_path / "web", **environment) as web,
    ):
        for process in (worker, web):
            wait_until(lambda process=process: "valkey" in process.ready().text, f"the {process.kind} names Valkey")
            assert process.ready().status_code == 503
            assert requests.get(f"{process.url}/livez", timeout=30).ok


def test_unknown_time_zone_exits_with_a_message_that_names_the_variable(monkeypatch) -> None:
    monkeypatch.setenv("BOARD_ZONE", "Mars/Olympus")
    done = subprocess.run(
        [sys.executable, str(MANAGE), "web", "--port", "1"], capture_output=True, text=True, timeout=60, check=False
    )
    assert done.returncode == 2
    assert "BOARD_ZONE='Mars/Olympus' is not allowed" in done.stderr
