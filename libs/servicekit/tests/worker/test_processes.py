"""Tests a service's `web`, `worker` and `jobs` commands as real processes: startup, startup errors and shutdown.

`web` serves HTTP, `jobs` runs Celery tasks, and `worker` runs background components in threads, such as the relay, which sends
the events of the outbox table to Kafka. `sample_service` is the minimal Django project on which servicekit is tested. Nothing
listens at the default addresses of Kafka and Valkey.
"""

import json
import logging
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import requests
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from service_suite import Database, ServiceProcess
from servicekit.worker import processes
from servicekit.worker.processes import Worker, make_worker
from waiting import wait_until

pytestmark = pytest.mark.ci
MANAGE = Path(__file__).parents[1] / "sample_service/manage.py"
# Each command's options for its port and its host.
OPTIONS = {"web": ("--port", "--host"), "worker": ("--health-port", "--health-host"), "jobs": ("--health-port", "--health-host")}
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
both_kinds = pytest.mark.parametrize("kind", ["web", "worker"])
every_kind = pytest.mark.parametrize("kind", OPTIONS)


def command(*arguments: str, **environment: str) -> "subprocess.CompletedProcess[str]":
    """Run a management command that is expected to exit by itself."""
    return subprocess.run(
        [sys.executable, str(MANAGE), *arguments],
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        timeout=100,
        check=False,
    )


@pytest.mark.full
@both_kinds
def test_process_starts_becomes_ready_and_stops(kind: str, database: Database, tmp_path: Path) -> None:
    with ServiceProcess(MANAGE, kind, tmp_path / "log") as process:
        answer = process.ready()
        assert (answer.status_code, answer.json()) == (200, {"status": "ok", "problems": {}})
    lines = [json.loads(line) for line in process.log_text().splitlines()]
    assert any("sample_service" in line["message"] for line in lines)
    assert not [line for line in lines if line["level"] in ("ERROR", "CRITICAL")]


@pytest.mark.full
@both_kinds
def test_neither_log_nor_health_shows_a_password(kind: str, tmp_path: Path) -> None:
    """The passwords are those of a database and a Valkey that do not answer."""
    secret = "s3%2F%3A%40%23%3Fcret"
    addresses = {
        "DATABASE_URL": f"postgresql://board:{secret}@127.0.0.1:1/board",
        "VALKEY_URL": f"redis://:{secret}@127.0.0.1:1/0",
    }
    with ServiceProcess(MANAGE, kind, tmp_path / "log", LOG_LEVEL="DEBUG", **addresses) as process:
        answer = process.ready()
        assert answer.status_code == 503
        wait_until(lambda: kind == "web" or "127.0.0.1" in process.log_text(), "the relay to say what it lacks")
    assert "cret" not in answer.text + process.log_text()


@pytest.mark.full
@both_kinds
@on_sqlite
def test_process_exits_cleanly_on_sigint(kind: str, database: Database, tmp_path: Path) -> None:
    process = ServiceProcess(MANAGE, kind, tmp_path / "log").start()
    assert process.process is not None
    process.process.send_signal(signal.SIGINT)
    assert process.process.wait(60) == 0


@pytest.mark.full
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lets `kill` choose the thread")
@every_kind
@on_sqlite
def test_process_exits_when_another_thread_receives_the_signal(kind: str, database: Database, tmp_path: Path) -> None:
    """The kernel may hand a process's signal to any of its threads, such as one that has just started."""
    with ServiceProcess(MANAGE, kind, tmp_path / "log") as service:
        process = service.process
        assert process is not None
        service.ready()
        os.kill(oldest_other_thread(process.pid), signal.SIGTERM)
        assert process.wait(30) == 0


def oldest_other_thread(pid: int) -> int:
    """Return the id of the first thread after the main one that does not block signals, as librdkafka's threads do."""
    _main, *others = Path(f"/proc/{pid}/task").iterdir()
    return next(int(thread.name) for thread in others if f"SigBlk:\t{0:016}" in (thread / "status").read_text())


@pytest.mark.full
@on_sqlite
def test_a_request_that_has_begun_is_finished(database: Database, tmp_path: Path) -> None:
    mark = tmp_path / "mark"
    process = ServiceProcess(MANAGE, "web", tmp_path / "log").start()
    with ThreadPoolExecutor() as pool:
        # This view creates the file `mark`, and responds once the file is deleted.
        answer = pool.submit(requests.get, f"{process.url}/v1/slow", params={"mark": str(mark)}, timeout=60)
        wait_until(mark.exists, "the request to begin")
        assert process.process is not None
        process.process.send_signal(signal.SIGTERM)
        wait_until(lambda: not accepts(process.port), "the process to take no more requests")
        mark.unlink()
        assert answer.result(60).json() == {"done": True}
    assert process.process.wait(60) == 0


def accepts(port: int) -> bool:
    """Return whether the server still answers a new request."""
    try:
        return requests.get(f"http://127.0.0.1:{port}/livez", timeout=0.3).ok
    except (requests.ConnectionError, requests.Timeout):
        return False


@pytest.mark.full
@every_kind
def test_port_in_use_gives_a_short_error(kind: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        done = command(kind, OPTIONS[kind][0], str(port))
    assert done.returncode == 1
    assert done.stderr.splitlines()[-1].startswith(f"CommandError: cannot listen on 127.0.0.1:{port}: ")
    assert "Address already in use" in done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.full
@every_kind
@pytest.mark.parametrize("host", ["192.0.2.7", "no.such.host.invalid"])
def test_non_local_host_gives_a_short_error(kind: str, host: str) -> None:
    port_option, host_option = OPTIONS[kind]
    done = command(kind, port_option, "0", host_option, host)
    assert done.returncode == 1
    assert done.stderr.splitlines()[-1].startswith(f"CommandError: cannot listen on {host}:0: ")
    assert "Traceback" not in done.stderr


@pytest.mark.full
@pytest.mark.parametrize(
    ("kind", "port"), [("web", "99999"), ("worker", "-1"), ("jobs", "http"), ("web", ""), ("worker", "9" * 5000)]
)
def test_invalid_port_number_gives_a_usage_error(kind: str, port: str) -> None:
    done = command(kind, f"{OPTIONS[kind][0]}={port}")
    assert done.returncode == 2
    assert "a port from 0 to 65535 is needed" in done.stderr.splitlines()[-1]
    assert "Traceback" not in done.stderr


@pytest.mark.full
@pytest.mark.parametrize(
    ("kind", "name", "value"),
    [
        ("web", "DATABASE_URL", "mysql://x/y"),
        ("worker", "KAFKA_BOOTSTRAP_SERVERS", "broker"),
        ("web", "LOG_LEVEL", "loud"),
        ("jobs", "VALKEY_URL", "http://x"),
    ],
)
def test_invalid_variable_ends_the_process_with_one_line(kind: str, name: str, value: str) -> None:
    done = command(kind, OPTIONS[kind][0], "0", **{name: value})
    assert done.returncode == 2
    assert done.stderr.startswith(f"{name}={value!r} is not allowed: ")
    assert done.stderr.count("\n") == 1


@pytest.mark.full
def test_the_web_process_ends_without_the_key_that_verifies_tokens() -> None:
    done = command("web", "--port", "0", TOKEN_PUBLIC_KEY_FILE="/nonexistent/key.pem")
    assert done.returncode == 2
    assert done.stderr.startswith("TOKEN_PUBLIC_KEY_FILE='/nonexistent/key.pem' is not allowed: ")
    assert done.stderr.count("\n") == 1


@pytest.mark.full
@on_sqlite
def test_a_worker_ends_while_the_broker_is_away(database: Database, tmp_path: Path) -> None:
    from servicekit.outbox.models import OutboxEvent

    OutboxEvent.objects.create(topic="article-topic", key="7", value=b"v")
    process = ServiceProcess(MANAGE, "worker", tmp_path / "log").start()
    wait_until(lambda: "Connection refused" in process.log_text(), "the worker to look for its broker")
    started = time.monotonic()
    assert process.stop() == 0
    assert time.monotonic() - started < 10


@pytest.mark.full
@on_sqlite
def test_too_large_a_body_is_refused_before_it_is_read(database: Database, tmp_path: Path) -> None:
    with ServiceProcess(MANAGE, "web", tmp_path / "log") as process:
        with socket.create_connection(("127.0.0.1", process.port), 60) as connection:
            connection.sendall(b"POST /v1/things HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 100000000\r\n\r\n")
            assert connection.recv(100).startswith(b"HTTP/1.1 413")
        assert requests.get(f"{process.url}/livez", timeout=30).ok


# Tests of `Worker` in this process, with fake components. `run(host, health_port)` returns the exit status.


class FakeComponent:
    """A worker component whose options make it fail, ignore the stop event, or send SIGTERM to its process."""

    def __init__(
        self, name: str, *, fails: bool = False, stops: bool = True, asks_to_end: bool = False, problem: str | None = None
    ) -> None:
        self.name = name
        self.saw_stop = False
        self.release = threading.Event()
        self._fails, self._stops, self._asks_to_end, self._problem = fails, stops, asks_to_end, problem

    def run(self, stop: threading.Event) -> None:
        if self._fails:
            raise ZeroDivisionError(f"{self.name} has a defect")
        if self._asks_to_end:
            os.kill(os.getpid(), signal.SIGTERM)
        stop.wait(60)
        self.saw_stop = stop.is_set()
        if not self._stops:
            self.release.wait(60)

    def problem(self) -> str | None:
        return self._problem


@pytest.fixture(autouse=True)
def signals() -> Iterator[None]:
    """Restore the signal handlers after each test, because a worker that runs in this process replaces them."""
    before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


def test_failing_component_ends_the_worker(caplog: pytest.LogCaptureFixture) -> None:
    healthy = FakeComponent("healthy")
    assert Worker([FakeComponent("broken", fails=True), healthy]).run("127.0.0.1", 0) == 1
    assert healthy.saw_stop
    assert "broken failed; the worker ends" in caplog.text
    assert "broken has a defect" in caplog.text


def test_system_exit_in_a_component_counts_as_a_failure(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(FakeComponent, "run", lambda self, stop: sys.exit(0))
    assert Worker([FakeComponent("leaving")]).run("127.0.0.1", None) == 1
    assert "leaving failed; the worker ends" in caplog.text


HANGS_IN_A_COROUTINE = """
import asyncio, os, signal
from django.core.management import call_command
from servicekit.worker import processes
from servicekit.inbox.calling import call

async def handler(event):
    os.kill(os.getpid(), signal.SIGTERM)
    await asyncio.sleep(3600)

class Consumer:
    name = "consumer"

    def run(self, stop):
        call(handler, None)

processes.STOP_TIMEOUT_SECONDS = 0.1
processes.make_worker = lambda groups: processes.Worker([Consumer()])
call_command("worker")
"""


def test_an_async_handler_that_hangs_does_not_keep_the_process_alive() -> None:
    command = [sys.executable, str(MANAGE), "shell", "-c", f"exec({HANGS_IN_A_COROUTINE!r}, {{}})"]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert (ended.returncode, "was abandoned" in ended.stderr) == (0, True), ended.stderr


def test_component_that_does_not_stop_is_abandoned(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(processes, "STOP_TIMEOUT_SECONDS", 0.1)
    stubborn = FakeComponent("stubborn", stops=False, asks_to_end=True)
    with caplog.at_level(logging.WARNING):
        assert Worker([stubborn]).run("127.0.0.1", 0) == 0
    stubborn.release.set()
    assert "stubborn did not stop" in caplog.text


@pytest.mark.usefixtures("database")
def test_worker_reports_the_problems_of_its_components() -> None:
    worker = Worker([FakeComponent("relay", problem="3 events wait"), FakeComponent("consumer")])
    assert worker.problems() == {"relay": "3 events wait"}


def test_worker_components_come_from_the_installed_apps() -> None:
    assert [component.name for component in make_worker()._components] == ["relay"]


def test_a_worker_component_may_be_an_imported_factory(monkeypatch: pytest.MonkeyPatch) -> None:
    factories = (lambda: FakeComponent("consumer"), lambda: None)
    monkeypatch.setattr(apps.get_app_config("servicekit"), "worker_components", factories, raising=False)
    assert {component.name for component in make_worker()._components} == {"consumer", "relay"}


@pytest.mark.full
def test_worker_without_components_names_the_missing_app(settings: Any) -> None:
    settings.INSTALLED_APPS = ["servicekit"]
    with pytest.raises(ImproperlyConfigured, match=r"add servicekit\.outbox to INSTALLED_APPS"):
        make_worker()


@pytest.mark.full
def test_a_worker_needs_no_port() -> None:
    part = FakeComponent("relay", asks_to_end=True)
    assert Worker([part]).run("127.0.0.1", None) == 0
    assert part.saw_stop
