"""Tests the health checks /livez and /readyz, both on a worker's own health server and through Django.

A worker is a service's background process, which has no Django server and so runs a `HealthServer`. `Problems` maps the name of
each failing part to a description. `database_at(url)` points Django's default database elsewhere, and `valkey` starts a real
server; without it, VALKEY_URL names an address at which nothing listens.
"""

import queue
import socket
import struct
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
from django.test import Client
from peers.valkey import valkey
from service_suite import database_at
from servicekit.runtime.health import HealthServer, Problems, check_database, check_valkey
from servicekit.telemetry.registry import MetricsServer, Registry


class Checks:
    """A fake readiness check, which returns `problems`, or raises if `defect` is set."""

    problems: Problems
    defect = False

    def __init__(self) -> None:
        self.problems = {}

    def __call__(self) -> Problems:
        if self.defect:
            raise ZeroDivisionError
        return self.problems


@pytest.fixture
def checks() -> Checks:
    return Checks()


@pytest.fixture
def url(checks: Checks) -> Iterator[str]:
    server = HealthServer("127.0.0.1", 0, checks)
    server.start()
    yield f"http://127.0.0.1:{server.port}"
    server.stop()


def test_livez_returns_200(url: str) -> None:
    answer = requests.get(f"{url}/livez", timeout=30)
    assert (answer.status_code, answer.json()) == (200, {"status": "ok"})
    assert answer.headers["Content-Type"] == "application/json"


def test_a_probe_that_gives_up_causes_no_traceback(capsys):
    handlers, probe_has_left = queue.Queue(), threading.Event()

    def slow_check():
        handlers.put(threading.current_thread())
        probe_has_left.wait(30)
        return {}

    server = HealthServer("127.0.0.1", 0, slow_check)
    server.start()
    with socket.create_connection(("127.0.0.1", server.port)) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # Closing resets the connection.
        probe.sendall(b"GET /readyz HTTP/1.0\r\n\r\n")
        handler = handlers.get(timeout=30)
    probe_has_left.set()
    handler.join(30)
    server.stop()
    assert "Traceback" not in capsys.readouterr().err


@pytest.mark.parametrize("sent", [b"", b"GET /readyz HTTP/1.1\r\n", b"nonsense\r\n\r\n"])
@pytest.mark.parametrize("kind", ["health", "metrics"])
def test_a_reset_before_the_request_is_read_causes_no_traceback(kind, sent, capsys):
    if kind == "health":
        server = HealthServer("127.0.0.1", 0, dict)
        server.start()
        server.stop()
        server = server._server
    else:
        server = MetricsServer("127.0.0.1", 0, Registry({}, {}))
        server.server_close()
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as probe:
        accepted, address = listener.accept()
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # Closing resets the connection.
        probe.sendall(sent)
    with accepted:
        server.finish_request(accepted, address)  # The server prints a traceback of whatever this raises.
    assert "Traceback" not in capsys.readouterr().err


def test_a_worker_is_ready_when_nothing_is_missing(url: str) -> None:
    answer = requests.get(f"{url}/readyz", timeout=30)
    assert (answer.status_code, answer.json()) == (200, {"status": "ok", "problems": {}})


def test_readyz_lists_problems_while_livez_stays_ok(url: str, checks: Checks) -> None:
    checks.problems = {"relay": "3 events wait"}
    answer = requests.get(f"{url}/readyz", timeout=30)
    assert (answer.status_code, answer.json()) == (503, {"status": "unavailable", "problems": {"relay": "3 events wait"}})
    assert requests.get(f"{url}/livez", timeout=30).status_code == 200


def test_exception_in_a_check_is_reported_as_a_problem(url: str, checks: Checks) -> None:
    checks.defect = True
    answer = requests.get(f"{url}/readyz", timeout=30)
    assert answer.status_code == 503
    assert "ZeroDivisionError" in answer.json()["problems"]["health"]


def test_other_paths_get_404(url: str) -> None:
    assert requests.get(f"{url}/metrics", timeout=30).status_code == 404


def test_concurrent_requests_are_all_answered(url: str) -> None:
    codes: list[int] = []
    threads = [
        threading.Thread(target=lambda: codes.append(requests.get(f"{url}/readyz", timeout=30).status_code)) for _ in range(20)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
    assert codes == [200] * 20


@pytest.mark.usefixtures("database")
def test_a_web_process_with_its_database_is_ready() -> None:
    answer = Client().get("/readyz")
    assert (answer.status_code, answer.json()) == (200, {"status": "ok", "problems": {}})


@pytest.mark.usefixtures("database")
def test_web_process_without_its_database_is_alive_but_not_ready() -> None:
    with database_at("postgresql://board@127.0.0.1:1/nothing"):
        answer = Client().get("/readyz")
        assert Client().get("/livez").json() == {"status": "ok"}
    assert answer.status_code == 503
    assert answer.json()["status"] == "unavailable"
    assert "Connection refused" in answer.json()["problems"]["database"]


def test_service_without_a_database_checks_valkey_instead(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("servicekit.runtime.health.has_database", lambda: False)
    assert check_database() == {}
    answer = Client().get("/readyz")
    assert answer.status_code == 503
    assert list(answer.json()["problems"]) == ["valkey"]


def test_valkey_check_reports_only_an_unreachable_server(tmp_path: Path, settings: Any) -> None:
    assert list(check_valkey()) == ["valkey"]
    with valkey(tmp_path) as server:
        settings.VALKEY_URL = server.url
        assert check_valkey() == {}
