"""Tests of running a broker on real sockets and disks: `serve`, startup errors, uncaught exceptions and signals.

`serve(config, cluster_id, on_ready, stop)` runs a broker until the event `stop` is set, and raises `StartError` for a failed
start or a later fatal error. `runtime.run` adds the event loop and signal handling. `SHIPPED` holds the settings of Kafka's
default server.properties, and `.kafka_cleanshutdown` is the file that marks a clean stop.
"""

import asyncio
import contextlib
import errno
import resource
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import pytest
import uvloop
from confluent_kafka.admin import AdminClient
from tinykraft.client import ClientConnection
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.node import runtime
from tinykraft.node.broker import Broker
from tinykraft.node.runtime import StartError, serve
from tinykraft.storage.real import descriptor_limit
from tinykraft.testing import BrokerThread
from tinykraft_wire.protocol.messages.metadata import MetadataRequest

HOST = "127.0.0.1"
TIMEOUT_S = 60
# The usual limit of macOS.
FEW_FILES = 256


def config(directory: Path, port: int = 0) -> BrokerConfig:
    return BrokerConfig(SHIPPED | {"listeners": f"PLAINTEXT://{HOST}:{port},CONTROLLER://{HOST}:0", "log.dirs": str(directory)})


def run(work: Coroutine[Any, Any, None]) -> None:
    async def limited() -> None:
        await asyncio.wait_for(work, TIMEOUT_S)

    uvloop.run(limited())


def serve_until_ready(directory: Path, then: Callable[[Broker, asyncio.Event], None], *, cluster_id: str | None = None) -> None:
    """Run a broker until it stops, and call `then` with the broker and its stop event as soon as it is ready."""

    async def main() -> None:
        stop = asyncio.Event()
        await serve(config(directory), cluster_id, lambda broker: then(broker, stop), stop)

    run(main())


def test_broker_serves_until_the_stop_event_is_set(tmp_path: Path) -> None:
    responded: list[bool] = []

    def then(broker: Broker, stop: asyncio.Event) -> None:
        port = int(broker.bootstrap_servers.rpartition(":")[2])
        with socket.create_connection((HOST, port), TIMEOUT_S):
            responded.append(True)
        stop.set()

    serve_until_ready(tmp_path / "data", then)
    assert responded == [True]
    assert (tmp_path / "data/.kafka_cleanshutdown").exists()
    serve_until_ready(tmp_path / "data", lambda broker, stop: stop.set())


def test_broker_serves_without_uvloop(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runtime, "uvloop", None)
    with BrokerThread() as broker:
        assert AdminClient({"bootstrap.servers": broker.bootstrap_servers}).list_topics(timeout=TIMEOUT_S).topics == {}


def test_startup_problems_raise_start_error_with_the_cause(tmp_path: Path) -> None:
    (tmp_path / "notes.txt").write_text("mine")
    with pytest.raises(StartError, match=r"has no meta\.properties and is not empty \(it holds notes\.txt\)"):
        serve_until_ready(tmp_path, lambda broker, stop: pytest.fail("it started"))
    (tmp_path / "file").write_text("")
    with pytest.raises(StartError, match="file"):
        serve_until_ready(tmp_path / "file", lambda broker, stop: pytest.fail("it started"))
    with socket.create_server((HOST, 0)) as taken:

        async def main() -> None:
            stop = asyncio.Event()
            port = taken.getsockname()[1]
            await serve(config(tmp_path / "data", port), None, lambda broker: pytest.fail("it started"), stop)

        with pytest.raises(StartError, match=f"cannot listen on {HOST}:{taken.getsockname()[1]}: Address already in use"):
            run(main())


def test_failed_start_releases_the_directory_and_its_ports(tmp_path: Path) -> None:
    """The next start, even in the same process, can use both."""
    with socket.create_server((HOST, 0)) as taken:
        port = taken.getsockname()[1]
        listeners = {"listeners": f"PLAINTEXT://{HOST}:0,CONTROLLER://{HOST}:{port}", "log.dirs": str(tmp_path / "data")}

        async def main() -> None:
            await serve(BrokerConfig(SHIPPED | listeners), None, lambda broker: pytest.fail("it started"), asyncio.Event())

        with pytest.raises(StartError, match="Address already in use"):
            run(main())
    serve_until_ready(tmp_path / "data", lambda broker, stop: stop.set())


def test_fatal_error_ends_the_broker_without_a_clean_shutdown_marker(tmp_path: Path) -> None:
    def then(broker: Broker, stop: asyncio.Event) -> None:
        client = socket.create_connection((HOST, int(broker.bootstrap_servers.rpartition(":")[2])), TIMEOUT_S)
        clients.append(client)
        asyncio.get_running_loop().call_later(0.1, broker.on_fatal, "the disk is gone")

    clients: list[socket.socket] = []
    with pytest.raises(StartError, match="the disk is gone"):
        serve_until_ready(tmp_path / "data", then)
    with clients[0] as client, contextlib.suppress(ConnectionResetError):
        assert client.recv(1) == b"", "its clients are cut off"
    assert not (tmp_path / "data/.kafka_cleanshutdown").exists()


# Uncaught exceptions. The three functions after `fail` each make the broker raise one in a different place.


def fail(*arguments: object, **named: object) -> None:
    raise OSError(errno.EIO, "not foreseen")


def in_a_periodic_task(broker: Broker, stop: asyncio.Event) -> None:
    broker.logs.expire_producers = fail  # type: ignore[method-assign]
    asyncio.get_running_loop().call_soon(broker.upkeep._run, 3)  # Periodic task 3 expires producers.


def in_the_answer_of_another_broker(broker: Broker, stop: asyncio.Event) -> None:
    port = int(broker.bootstrap_servers.rpartition(":")[2])
    connection = ClientConnection(broker.world.network, broker.world.clock, HOST, port, "peer")
    connection.submit(MetadataRequest(), TIMEOUT_S * 1000, fail)


def while_it_stops(broker: Broker, stop: asyncio.Event) -> None:
    broker.logs.close = fail  # type: ignore[method-assign]
    stop.set()


@pytest.mark.parametrize(
    ("failing", "place"),
    [
        (in_a_periodic_task, r"OSError in node/upkeep\.py:\d+ \(<lambda>\)"),
        (in_the_answer_of_another_broker, r"RuntimeError in client\.py:\d+ \(buffer_updated\)"),
        (while_it_stops, r"OSError in node/broker_role\.py:\d+ \(close_logs\)"),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
@pytest.mark.ci
def test_unexpected_exception_ends_the_broker_and_names_its_location(
    tmp_path: Path, failing: Callable[[Broker, asyncio.Event], None], place: str, caplog: pytest.LogCaptureFixture
) -> None:
    with pytest.raises(StartError, match=rf"^unexpected {place}: .*not foreseen; .* start the broker again"):
        serve_until_ready(tmp_path / "data", failing)
    assert "Traceback" in caplog.text
    assert not (tmp_path / "data/.kafka_cleanshutdown").exists()
    serve_until_ready(tmp_path / "data", lambda broker, stop: stop.set())


# A broker process. Its arguments are the log directory and how to misbehave: "hang" never completes its stop, "thread" raises in
# a thread, and "thread that hangs" also blocks an executor thread.
SCRIPT = """
import asyncio
import sys
import threading
from pathlib import Path
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.node import runtime

def ready(broker):
    if sys.argv[2] == "hang":
        broker.stop = lambda on_stopped: print("hangs", flush=True)
    print("ready", flush=True)
    if sys.argv[2] == "thread that hangs":
        asyncio.get_running_loop().run_in_executor(None, threading.Event().wait)
    if sys.argv[2].startswith("thread"):
        threading.Thread(target=lambda: int("x")).start()

settings = {"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "log.dirs": sys.argv[1]}
runtime.END_TIMEOUT_S = 1 if sys.argv[2] == "thread that hangs" else 600
runtime.run(BrokerConfig(SHIPPED | settings), None, ready)
print("ended", flush=True)
"""


def process(directory: Path, how: str, stderr: int | None = None) -> "subprocess.Popen[str]":
    """Start `SCRIPT` in a subprocess, and wait until its broker is ready."""
    command = [sys.executable, "-c", SCRIPT, str(directory), how]
    started = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=stderr, text=True)
    assert started.stdout is not None
    assert started.stdout.readline() == "ready\n"
    return started


def test_limit_of_open_files_is_raised_before_the_loop_starts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Most shells start with a low limit, and the cache of open log files is sized from it once the loop runs."""
    limits: list[int] = []

    def run_loop(main: Coroutine[Any, Any, None]) -> None:
        main.close()
        limits.append(descriptor_limit())

    monkeypatch.setattr(runtime, "run_loop", run_loop)
    monkeypatch.setattr(sys, "setswitchinterval", lambda seconds: None)
    usual = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (FEW_FILES, usual[1]))
    try:
        runtime.run(config(tmp_path), None, lambda broker: None)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, usual)
    assert limits[0] > FEW_FILES


@pytest.mark.full
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_stops_the_broker_cleanly(tmp_path: Path, number: signal.Signals) -> None:
    with process(tmp_path / "data", "stop") as running:
        running.send_signal(number)
        output, _ = running.communicate(timeout=TIMEOUT_S)
    assert (running.returncode, output) == (0, "ended\n")
    assert (tmp_path / "data/.kafka_cleanshutdown").exists()


@pytest.mark.ci
def test_a_second_signal_ends_a_stop_that_hangs(tmp_path: Path) -> None:
    with process(tmp_path / "data", "hang") as running:
        assert running.stdout is not None
        running.send_signal(signal.SIGTERM)
        assert running.stdout.readline() == "hangs\n"
        running.send_signal(signal.SIGTERM)
        running.communicate(timeout=TIMEOUT_S)
    assert running.returncode == 1


@pytest.mark.full
@pytest.mark.parametrize("how", ["thread", "thread that hangs"])
def test_a_thread_that_fails_ends_the_process(tmp_path: Path, how: str) -> None:
    """Also when the loop waits for another thread, which does not end."""
    with process(tmp_path / "data", how, subprocess.PIPE) as running:
        output, errors = running.communicate(timeout=TIMEOUT_S)
    assert (running.returncode, output) == (1, "")
    assert "unexpected ValueError" in errors
