"""Tests of the parent process of a Compose container and its client. The child logs a line, and SIGTERM gives status 7."""

import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from board_cli.drills.processes import ContainerLog
from board_cli.errors import CliError
from board_cli.running.processes import container_parent, parent_client
from board_cli.running.processes.container_parent import HOLD, KILL, START, STATE, SUSPEND, TERMINATE, drills_are_on
from board_cli.running.processes.parent_client import Parents
from process_states import is_suspended
from waiting import TIMEOUT_SECONDS, wait_until

HOST = "127.0.0.1"
LOCAL = {"BOARD_COMPOSE_ADDRESS": HOST}
CHILD = ["sh", "-c", 'trap "exit 7" TERM; echo "started $$" >&2; while :; do sleep 0.02; done']
SERVE = """
import socket, sys
from pathlib import Path
from board_cli.running.processes import container_parent
descriptor, digest_file, lease_seconds, on_demand, *command = sys.argv[1:]
container_parent.LEASE_SECONDS = float(lease_seconds)
listener = socket.socket(fileno=int(descriptor))
sys.exit(container_parent.Parent(command, listener, Path(digest_file), on_demand=bool(on_demand)).run())
"""


@dataclass
class Container:
    process: subprocess.Popen
    parents: Parents
    port: int
    output: Path

    @property
    def pid(self):
        return self.parents.ask(HOST, STATE)[HOST]["pid"]

    def started_child(self, other_than=None):
        """Wait for a child that has installed its signal handler, and return its pid."""
        wait_until(lambda: (pid := self.pid) != other_than and f"started {pid}\n" in self.output.read_text(), "a child")
        return self.pid

    def send(self, data):
        with socket.create_connection((HOST, self.port), TIMEOUT_SECONDS) as connection, connection.makefile("rb") as lines:
            connection.sendall(data)
            return json.loads(lines.readline())


@contextmanager
def running(directory, *, on_demand=False, lease_seconds=60.0) -> Iterator[Container]:
    digest_file, output = directory / "sha256", directory / "output"
    with socket.create_server((HOST, 0)) as listener, output.open("wb") as log:
        options = [str(listener.fileno()), str(digest_file), str(lease_seconds), "yes" * on_demand]
        command = [sys.executable, "-c", SERVE, *options, *CHILD]
        port = listener.getsockname()[1]
        with subprocess.Popen(command, pass_fds=[listener.fileno()], stderr=log, start_new_session=True) as process:
            try:
                with Parents(digest_file, port) as parents:
                    yield Container(process, parents, port, output)
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)


@pytest.fixture
def container(tmp_path):
    with running(tmp_path) as container:
        container.started_child()
        yield container


@pytest.mark.parametrize("action", [KILL, TERMINATE])
def test_a_child_that_a_drill_ends_is_started_again_when_its_hold_ends(container, action):
    first, log = container.pid, ContainerLog(container.parents, HOST)
    with container.parents.lease(HOST, HOLD):
        container.parents.ask(HOST, action)
        wait_until(lambda: container.pid is None, "the end of the child")
        assert (container.pid, container.process.poll()) == (None, None)
    second = container.started_child(other_than=first)
    assert log.new_text() == f"started {second}\n"


def test_a_child_that_dies_by_itself_ends_the_container_so_that_the_restart_policy_applies(container):
    first = container.pid
    container.parents.ask(HOST, KILL)  # An earlier drill must not change this.
    os.kill(container.started_child(other_than=first), signal.SIGKILL)
    assert container.process.wait(TIMEOUT_SECONDS) == 137


def test_a_process_that_the_parent_has_inherited_does_not_stay_a_zombie(tmp_path, monkeypatch):
    # Like an orphan, this is a child process that the class Parent has not started.
    inherit = "import os, sys; print(os.posix_spawnp('sleep', ['sleep', '60'], os.environ), file=sys.stderr, flush=True)"
    monkeypatch.setitem(globals(), "SERVE", inherit + SERVE)
    with running(tmp_path) as container:
        child = container.started_child()
        orphan = int(container.output.read_text().split()[0])
        os.kill(orphan, signal.SIGKILL)

        def is_reaped():
            try:
                os.kill(orphan, 0)  # This succeeds for a zombie.
            except ProcessLookupError:
                return True
            return False

        wait_until(is_reaped, "the orphan's removal")
        assert container.pid == child


def test_stopping_the_container_stops_even_a_suspended_child_gracefully(container):
    pid = container.pid
    with container.parents.lease(HOST, SUSPEND):
        wait_until(lambda: is_suspended(pid), "the suspended child")
        container.process.terminate()
        assert container.process.wait(TIMEOUT_SECONDS) == 7


def test_stopping_the_container_during_a_hold_starts_no_child(container):
    with container.parents.lease(HOST, HOLD):
        container.parents.ask(HOST, KILL)
        wait_until(lambda: container.pid is None, "the end of the child")
        container.process.terminate()
        assert container.process.wait(TIMEOUT_SECONDS) == 0
    assert container.output.read_text().count("started") == 1


@pytest.mark.ci
def test_a_fault_ends_when_the_heartbeats_stop(tmp_path, monkeypatch):
    monkeypatch.setattr(parent_client, "HEARTBEAT_SECONDS", 3600)
    with running(tmp_path, lease_seconds=1.0) as container:
        first = container.started_child()
        with container.parents.lease(HOST, HOLD):
            container.parents.ask(HOST, KILL)
            container.started_child(other_than=first)


def test_a_suspended_child_continues_when_the_lease_ends(container):
    pid = container.pid
    with container.parents.lease(HOST, SUSPEND):
        wait_until(lambda: is_suspended(pid), "the suspended child")
    wait_until(lambda: not is_suspended(pid), "the running child")
    assert container.pid == pid


def test_a_child_on_demand_runs_only_during_its_lease(tmp_path):
    with running(tmp_path, on_demand=True) as container:
        assert container.pid is None
        with container.parents.lease(HOST, START):
            container.started_child()
        wait_until(lambda: container.pid is None, "the end of the child")
        assert container.process.poll() is None


def test_only_the_key_of_the_running_drill_is_accepted(container, tmp_path):
    pid, stored_digest = container.pid, (tmp_path / "sha256").read_text()
    for key in ("", "guess", stored_digest, "\ud800"):
        assert "not the key" in container.send(json.dumps({"key": key, "action": KILL}).encode() + b"\n")["error"]
    assert container.pid == pid
    container.parents.__exit__()
    with pytest.raises(CliError, match="has refused the drill: this is not the key"):
        container.parents.ask(HOST, KILL)


@pytest.mark.parametrize("data", [b"\n", b"[]\n", b"\xff\n", b'{"key": "", "action": "log", "since": 1e999}\n', b"[" * 1024])
def test_a_malformed_request_is_refused_and_harms_nothing(container, data):
    pid = container.pid
    assert "one line of JSON" in container.send(data)["error"]
    assert container.pid == pid


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        (LOCAL, True),
        ({"BOARD_COMPOSE_ADDRESS": "[::1]", "BOARD_MODE": "learner", "BOARD_PUBLIC_URL": ""}, True),
        ({}, False),
        ({"BOARD_COMPOSE_ADDRESS": "0.0.0.0"}, False),
        ({"BOARD_COMPOSE_ADDRESS": "192.0.2.7", "BOARD_MODE": "learner"}, False),
        (LOCAL | {"BOARD_MODE": "Club "}, False),
        (LOCAL | {"BOARD_PUBLIC_URL": "https://board.example.org", "BOARD_MODE": "learner"}, False),
        (LOCAL | {"BOARD_PROXY": "10.0.0.1"}, False),
    ],
)
def test_drills_are_on_only_for_a_learners_own_board(variables, expected):
    assert drills_are_on(variables) == expected


def test_where_drills_are_off_the_command_replaces_the_parent():
    command = [sys.executable, "-IS", container_parent.__file__, "sh", "-c", "echo $$"]
    with subprocess.Popen(command, env={"PATH": os.defpath, **LOCAL, "BOARD_MODE": "club"}, stdout=subprocess.PIPE) as process:
        assert int(process.communicate(timeout=TIMEOUT_SECONDS)[0]) == process.pid
