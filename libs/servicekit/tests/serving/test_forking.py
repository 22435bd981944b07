"""Tests that a server's processes share its port and its metrics, and live and die together."""

import os
import signal
import socket
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
from draining import assert_drains
from service_suite import HOST, ServiceProcess
from servicekit.serving import process_count
from tinykraft.testing.ports import free_ports
from waiting import wait_until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="several processes need Linux")
MANAGE = Path(__file__).parents[1] / "sample_service/manage.py"


@pytest.fixture
def metrics_address() -> str:
    return f"{HOST}:{free_ports(1)[0]}"


@pytest.fixture
def web(tmp_path: Path, metrics_address: str) -> Iterator[ServiceProcess]:
    variables = {"BOARD_SERVER_PROCESSES": "sample-service=2", "BOARD_DRAIN_SECONDS": "300", "BOARD_METRICS": metrics_address}
    server = ServiceProcess(MANAGE, "web", tmp_path / "log", **variables).start()
    yield server
    server.kill()


def child_of(web: ServiceProcess) -> int:
    return int(Path(f"/proc/{web.process.pid}/task/{web.process.pid}/children").read_text())


def pause(pid: int) -> None:
    os.kill(pid, signal.SIGSTOP)
    wait_until(lambda: "T (stopped)" in Path(f"/proc/{pid}/status").read_text(), "the process to pause")


@pytest.mark.ci
def test_each_process_serves_and_is_counted_and_all_drain(web: ServiceProcess, metrics_address: str) -> None:
    for pid in (web.process.pid, child_of(web)):
        pause(pid)
        assert requests.get(f"{web.url}/v1/nothing", timeout=30).status_code == 404
        os.kill(pid, signal.SIGCONT)

    def values(name: str) -> list[str]:
        lines = requests.get(f"http://{metrics_address}/metrics", timeout=30).text.splitlines()
        return [line.split()[-1] for line in lines if line.startswith(name)]

    wait_until(lambda: values("board_http_requests_total") == ["2.0"], "the sum of both processes")
    assert values("board_http_request_duration_seconds_count") == ["2.0"]
    assert "2.0" not in values("board_source_up")
    assert_drains(web)


@pytest.mark.ci
def test_even_a_paused_child_dies_with_its_parent(web: ServiceProcess) -> None:
    def refuses_connections() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((HOST, web.port)) != 0

    pause(child_of(web))
    web.process.kill()
    wait_until(refuses_connections, "the port to be free")


@pytest.mark.ci
def test_the_server_fails_when_a_child_dies(web: ServiceProcess) -> None:
    os.kill(child_of(web), signal.SIGKILL)
    assert web.process.wait(30) == 1
    assert "has ended with the status -9" in web.log_text()


@pytest.mark.parametrize(
    ("value", "cores", "is_debug", "count"),
    [("", 1, False, 1), ("article=4", 8, False, 2), ("article=4, sample-service=3", 1, False, 3), ("", 8, True, 1)],
)
def test_process_count(
    settings: Any, monkeypatch: pytest.MonkeyPatch, value: str, cores: int, is_debug: bool, count: int
) -> None:
    settings.SERVER_PROCESSES, settings.DEBUG = 2, is_debug
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(cores), raising=False)
    monkeypatch.setenv(process_count.VARIABLE, value)
    assert process_count.read() == count


@pytest.mark.parametrize("value", ["2", "article=0", "article=33", "artikel=2", "web=2"])
def test_a_wrong_count_is_refused(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], value: str) -> None:
    monkeypatch.setenv(process_count.VARIABLE, value)
    with pytest.raises(SystemExit):
        process_count.read()
    assert f"BOARD_SERVER_PROCESSES='{value}' is not allowed" in capsys.readouterr().err
