"""Fixtures for the drills' tests: sleeping child processes that stand in for the processes of a board."""

import os
import subprocess
import sys
from collections.abc import Iterator

import pytest
from board_cli.deployment.state import ProcessState, State
from board_cli.drills import processes

from .fakes import ALL

Children = dict[str, "subprocess.Popen[bytes]"]


def became(child: "subprocess.Popen[bytes]", what: int) -> bool:
    """Wait until the child is stopped (WSTOPPED) or continued (WCONTINUED)."""
    return waitid(child, what | os.WNOWAIT) is not None


def waitid(child: "subprocess.Popen[bytes]", options: int) -> object:
    if not hasattr(os, "waitid"):
        pytest.skip("on macOS, os.waitid needs Python 3.13")
    return os.waitid(os.P_PID, child.pid, options)


@pytest.fixture
def children(monkeypatch: pytest.MonkeyPatch) -> Iterator[Children]:
    """Three brokers and a worker by name. The supervisor's state is patched to list those that are running."""
    command = [sys.executable, "-c", "import time; time.sleep(1000)"]
    started = {name: subprocess.Popen(command) for name in (*(f"broker-{node}" for node in ALL), "popular worker")}

    def state(layout: object) -> State:
        running = {name: child for name, child in started.items() if child.poll() is None}
        processes = [ProcessState(name, "ready", running[name].pid if name in running else None) for name in started]
        return State(1, 8000, processes=processes)

    monkeypatch.setattr(processes, "running_state", state)
    yield started
    for child in started.values():
        child.kill()
        child.wait()
