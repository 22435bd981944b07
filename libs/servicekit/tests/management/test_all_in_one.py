"""Tests `manage.py all_in_one` of the sample service as a real process. Nothing listens at the addresses of Kafka and Valkey."""

import os
import socket
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import requests
from tinykraft.testing.ports import free_ports
from waiting import wait_until

pytestmark = [
    pytest.mark.full,
    pytest.mark.parametrize("database", ["sqlite"], indirect=True),
    pytest.mark.usefixtures("database"),
]
MANAGE = Path(__file__).parents[1] / "sample_service/manage.py"
# Runs manage.py with a method that raises as soon as the server's own thread has handled a request for /livez.
FAILING = """
import pkgutil, runpy, sys, threading
import django
from django.core.signals import request_finished
owner, method, *sys.argv = sys.argv[1:]
is_serving = threading.Event()
request_finished.connect(lambda **_: is_serving.set(), weak=False)
def fail(*_):
    is_serving.wait()
    raise RuntimeError("a defect")
django.setup()
setattr(pkgutil.resolve_name(owner), method, fail)
runpy.run_path(sys.argv[0], run_name="__main__")
"""


def get(port, path):
    with suppress(requests.ConnectionError):
        return requests.get(f"http://127.0.0.1:{port}{path}", timeout=30)
    return None


@contextmanager
def all_in_one(*options, before=()):
    command = [sys.executable, *before, str(MANAGE), "all_in_one", *map(str, options)]
    env = os.environ | {"DJANGO_SETTINGS_MODULE": "sample_service.settings", "PYTHONPATH": str(MANAGE.parents[1])}
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.full
def test_each_part_reports_its_own_health_and_sigterm_ends_all():
    server, worker, jobs, metrics = free_ports(4)
    with all_in_one(
        "--port", server, "--worker-port", worker, "--jobs-port", jobs, "--jobs-metrics", f"127.0.0.1:{metrics}"
    ) as process:
        wait_until(lambda: get(server, "/readyz"), "the server")
        assert get(worker, "/readyz").json()["problems"] == {}
        assert "celery" in get(jobs, "/readyz").json()["problems"]
        assert 'board_ready{process="jobs",service="sample-service"} 0' in get(metrics, "/metrics").text
        process.terminate()
        output, _ = process.communicate(timeout=60)
    assert process.returncode == 0, output
    assert "the process ends, because" not in output


@pytest.mark.parametrize(
    ("part", "owner", "method"),
    [("worker", "servicekit.outbox.sending.relay:Relay", "run"), ("jobs", "servicekit.tasks.jobs:JobWorker", "_connect")],
)
def test_failing_part_ends_the_process_with_status_1(part, owner, method):
    (server,) = free_ports(1)
    with all_in_one("--port", server, before=("-c", FAILING, owner, method)) as process:
        wait_until(lambda: process.poll() is not None or get(server, "/livez"), "the server")
        output, _ = process.communicate(timeout=60)
    assert process.returncode == 1, output
    assert "a defect" in output and f"its part '{part}' has ended" in output


@pytest.mark.parametrize("option", ["--port", "--worker-port", "--jobs-port"])
def test_taken_port_is_named(option):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        with all_in_one("--port", 0, option, port) as process:
            output, _ = process.communicate(timeout=60)
    assert process.returncode == 1
    assert f"cannot listen on 127.0.0.1:{port}" in output
