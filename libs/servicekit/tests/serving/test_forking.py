"""Tests that a server's processes share its port and its metrics, and live and die together."""

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from multiprocessing.connection import wait
from pathlib import Path
from typing import Any

import pytest
import requests
from django.core.management import call_command
from draining import assert_drains
from server_processes import client_ports, connections_to_each_process
from service_suite import HOST, ServiceProcess
from servicekit.service.management.commands import web as web_command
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
    with connections_to_each_process(web.process.pid, web.port) as connections:
        for connection in connections:
            connection.request("GET", "/v1/nothing")
            assert connection.getresponse().status == 404

    def values(name: str) -> list[str]:
        lines = requests.get(f"http://{metrics_address}/metrics", timeout=30).text.splitlines()
        return [line.split()[-1] for line in lines if line.startswith(name)]

    wait_until(lambda: values("board_http_requests_total") == ["2.0"], "the sum of both processes")
    assert values("board_http_request_duration_seconds_count") == ["2.0"]
    assert "2.0" not in values("board_source_up")
    assert_drains(web)


@pytest.mark.full
def test_no_process_takes_a_whole_burst_of_connections(web: ServiceProcess) -> None:
    """The child is paused, as if it were busy or had no core. It must get its share all the same."""
    pause(child_of(web))
    with ExitStack() as stack:
        clients = [stack.enter_context(socket.create_connection((HOST, web.port), timeout=30)) for _ in range(64)]
        for client in clients:
            client.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert wait(clients, timeout=30), "the parent does not answer"
        os.kill(child_of(web), signal.SIGCONT)
        assert all(client.recv(12) == b"HTTP/1.1 200" for client in clients)
        ports = {client.getsockname()[1] for client in clients}
        # A fair coin falls outside of this range less than once in a billion runs.
        assert 8 <= len(ports & client_ports(child_of(web))) <= 56


@pytest.mark.full
def test_a_second_server_cannot_share_the_port(web: ServiceProcess) -> None:
    command = [sys.executable, MANAGE, "web", "--port", str(web.port)]
    environment = os.environ | {process_count.VARIABLE: "sample-service=2"}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert f"cannot listen on {HOST}:{web.port}" in done.stderr


@pytest.mark.full
def test_even_a_paused_child_dies_with_its_parent(web: ServiceProcess) -> None:
    def refuses_connections() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((HOST, web.port)) != 0

    pause(child_of(web))
    web.process.kill()
    wait_until(refuses_connections, "the port to be free")


@pytest.mark.full
def test_the_server_fails_when_a_child_dies(web: ServiceProcess) -> None:
    os.kill(child_of(web), signal.SIGKILL)
    assert web.process.wait(30) == 1
    assert "has ended with the status -9" in web.log_text()


@pytest.fixture
def quota_file(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """Make this process look like `manage.py web` without a CPU quota, and return the file that would give it one."""
    monkeypatch.delenv(process_count.VARIABLE, raising=False)
    monkeypatch.setattr(process_count, "CPU_QUOTA_FILE", tmp_path / "cpu.max")
    return tmp_path / "cpu.max"


@pytest.mark.parametrize(("quota", "count"), [("max 100000", 4), ("50000 100000", 1), ("150000 100000", 2), ("900000 100000", 4)])
def test_a_cpu_quota_counts_as_cores(
    settings: Any, monkeypatch: pytest.MonkeyPatch, quota_file: Path, quota: str, count: int
) -> None:
    settings.SERVER_PROCESSES = 8
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(4))
    quota_file.write_text(f"{quota}\n")
    assert process_count.read() == count


def test_only_the_command_line_forks(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    settings.SERVICE, counts = "board_web", []
    monkeypatch.setenv(process_count.VARIABLE, "web=3")
    monkeypatch.setattr(web_command, "use_pools", lambda: None)
    monkeypatch.setattr(web_command.Command, "serve", lambda self, host, port: counts.append(1))
    monkeypatch.setattr(web_command.Command, "serve_in_processes", lambda self, host, port, count: counts.append(count))
    web_command.Command().run_from_argv(["manage.py", "web", "--port", "0"])
    call_command(web_command.Command(), port=0)  # As `all_in_one` does.
    assert counts == [3, 1]


@pytest.mark.usefixtures("quota_file")
@pytest.mark.parametrize(
    ("value", "cores", "is_debug", "count"),
    [("", 1, False, 1), ("web=4", 8, False, 2), ("article=4, sample-service=3", 1, False, 3), ("", 8, True, 1)],
)
def test_process_count(
    settings: Any, monkeypatch: pytest.MonkeyPatch, value: str, cores: int, is_debug: bool, count: int
) -> None:
    settings.SERVER_PROCESSES, settings.DEBUG = 2, is_debug
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(cores), raising=False)
    monkeypatch.setenv(process_count.VARIABLE, value)
    assert process_count.read() == count


@pytest.mark.usefixtures("quota_file")
@pytest.mark.parametrize("value", ["2", "article=0", "article=33", "artikel=2", "board-web=2"])
def test_a_wrong_count_is_refused(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], value: str) -> None:
    monkeypatch.setenv(process_count.VARIABLE, value)
    with pytest.raises(SystemExit):
        process_count.read()
    assert f"BOARD_SERVER_PROCESSES='{value}' is not allowed" in capsys.readouterr().err
