"""The supervisor restarts a real worker that is frozen, and leaves one alone that stands at a breakpoint or has slept.

In fake_board.py, the liveness probe gives up after two seconds. test_supervisor.py describes `Supervised`.
"""

import os
import signal
import socket
import time
from pathlib import Path

import pytest
from board_cli.deployment.layout import Layout
from board_cli.deployment.ports import HOST
from board_cli.running.processes import liveness
from waiting import wait_until

from .supervised import supervised_on

LONGER_THAN_THE_PROBE_WAITS = 3.0


@pytest.fixture
def supervised(tmp_path: Path):
    with supervised_on(tmp_path / "data") as supervisor:
        supervisor.start("store=good", "reader=worker")
        supervisor.until("ready")
        yield supervisor


@pytest.mark.full
def test_frozen_worker_is_restarted_and_its_stacks_are_logged(supervised):
    log = supervised.layout.paths.log_file("reader")
    (supervised.layout.data / "deadlock").touch()
    supervised.until(f"reader is frozen; killing it; the stacks of its threads are in {log}")
    supervised.until("reader is ready again")
    assert "in deadlock_with_the_gil" in log.read_text()

    os.kill(supervised.pids("reader")[1], signal.SIGSTOP)
    wait_until(lambda: len(supervised.pids("reader")) == 3, "the stopped worker's successor")
    assert len(supervised.pids("store")) == 1


@pytest.mark.full
def test_breakpoint_and_sleeping_machine_are_no_freezes(supervised):
    (supervised.layout.data / "breakpoint").touch()
    wait_until(lambda: "(Pdb)" in supervised.layout.paths.log_file("reader").read_text(), "the debugger's prompt")
    time.sleep(LONGER_THAN_THE_PROBE_WAITS)

    (worker,) = supervised.pids("reader")
    supervised.send(signal.SIGSTOP)
    os.kill(worker, signal.SIGSTOP)
    time.sleep(LONGER_THAN_THE_PROBE_WAITS)
    supervised.send(signal.SIGCONT)  # The supervisor wakes first, and finds a worker that does not respond yet.
    time.sleep(0.3)
    os.kill(worker, signal.SIGCONT)
    time.sleep(1)
    assert supervised.pids("reader") == [worker]
    assert supervised.state().processes[1].restarts == 0


def test_closed_port_is_no_freeze_but_a_full_backlog_is(monkeypatch):
    monkeypatch.setattr(liveness, "PERIOD_SECONDS", 0)
    monkeypatch.setattr(liveness, "CONNECT_TIMEOUT_SECONDS", 0.01)
    with socket.socket() as listener, socket.socket() as other_client:
        listener.bind((HOST, 0))
        probe = liveness.LivenessProbe(listener.getsockname()[1])
        assert not any(probe.is_frozen() for _ in range(2 * liveness.FAILURE_THRESHOLD))
        listener.listen(0)
        other_client.connect(listener.getsockname())
        assert any(probe.is_frozen() for _ in range(liveness.FAILURE_THRESHOLD + 1))
        probe.close()


@pytest.mark.parametrize("low_memory", [False, True])
def test_every_worker_of_a_board_is_probed(tmp_path, low_memory):
    processes = Layout(tmp_path, low_memory=low_memory).processes()
    with_a_worker = [spec for spec in processes if {"worker", "jobs", "all_in_one"} & set(spec.command)]
    assert len(with_a_worker) >= 7
    assert [spec for spec in processes if spec.liveness_port] == with_a_worker
    for spec in with_a_worker:
        assert spec.liveness_port == (spec.parts[0] if low_memory else spec).port
