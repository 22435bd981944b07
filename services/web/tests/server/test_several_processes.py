"""Tests of `manage.py web` with two processes. servicekit's tests cover the fork itself, and tests/crash a killed process."""

import re
import subprocess
import sys
from collections.abc import Iterator
from http.client import HTTPConnection
from pathlib import Path

import pytest
import requests
from board_services import BoardServices
from peers.valkey import valkey
from server_processes import connections_to_each_process
from service_suite import HOST, Database, ServiceProcess
from tinykraft.testing.ports import free_ports

pytestmark = [pytest.mark.ci, pytest.mark.skipif(sys.platform != "linux", reason="several processes need Linux")]
MANAGE = Path(__file__).resolve().parents[2] / "manage.py"
# Makes each process note when it closes the application, and whether the static files are still there afterwards.
NOTING_MANAGE = """
import os, django
from servicekit.runtime.command_line import main
os.environ["DJANGO_SETTINGS_MODULE"] = "board_web.settings"
django.setup()
from board_web.server.application import web
close = web.close

def close_and_note():
    close()
    os.write(1, f"{os.getpid()} has closed: {django.conf.settings.STATIC_ROOT.exists()}\\n".encode())

web.close = close_and_note
main("board_web.settings")
"""


@pytest.fixture
def metrics_address() -> str:
    return f"{HOST}:{free_ports(1)[0]}"


@pytest.fixture
def web(database: Database, services: BoardServices, tmp_path: Path, metrics_address: str) -> Iterator[ServiceProcess]:
    (manage := tmp_path / "manage.py").write_text(NOTING_MANAGE)
    variables = {"BOARD_SERVER_PROCESSES": "web=2", "BOARD_METRICS": metrics_address, "TMPDIR": str(tmp_path)}
    with valkey(tmp_path) as server, ServiceProcess(manage, "web", tmp_path / "log", VALKEY_URL=server.url, **variables) as web:
        yield web
    assert "Traceback" not in web.log_text()


def get(connection: HTTPConnection, path: str) -> str:
    connection.request("GET", path)
    response = connection.getresponse()
    assert response.status == 200
    return response.read().decode()


@pytest.mark.full
@pytest.mark.parametrize("database", ["sqlite", "postgresql"], indirect=True)
def test_both_processes_serve_the_same_static_files_and_are_counted(
    web: ServiceProcess, tmp_path: Path, metrics_address: str
) -> None:
    with connections_to_each_process(web.process.pid, web.port) as connections:
        for connection in connections:
            [stylesheet] = re.findall(r'href="(/static/[^"]+\.css)"', get(connection, "/login"))
            assert get(connection, stylesheet)
    assert len(list(tmp_path.glob("board-web-*"))) == 1
    metrics = requests.get(f"http://{metrics_address}/metrics", timeout=30).text
    assert re.findall(r'^board_http_requests_total{.*route="/?login".*} (.*)', metrics, re.MULTILINE) == ["2.0"]


@pytest.mark.full
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_sigterm_ends_the_streams_of_both_processes_and_each_closes_the_application(web: ServiceProcess) -> None:
    first_pid = web.process.pid
    with connections_to_each_process(first_pid, web.port) as connections:
        for connection in connections:
            connection.request("GET", "/live?age=0")
        streams = [connection.getresponse() for connection in connections]
        assert web.stop() == 0
        assert all(stream.read().startswith(b'data: {"brokers":') for stream in streams)
    [(child_pid, kept_by_child), *of_first] = re.findall(r"(\d+) has closed: (\w+)", web.log_text())
    assert (int(child_pid) != first_pid, kept_by_child) == (True, "True")
    assert set(of_first) == {(str(first_pid), "False")}
    assert "graceful shutdown exceeded" not in web.log_text()


@pytest.mark.full
def test_preloading_leaves_no_thread_and_no_connection() -> None:
    program = (
        "import psutil, threading; from board_web.server.application import web; from django.db import connection; "
        "web.preload(); print(threading.active_count(), psutil.Process().net_connections(), connection.connection); web.close()"
    )
    output = subprocess.check_output([sys.executable, MANAGE, "shell", "--no-imports", "--command", program], text=True)
    assert output == "1 [] None\n"
