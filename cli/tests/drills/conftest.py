"""Small children that stand for the processes of a board."""

import os
import subprocess
import sys
from collections.abc import Iterator

import pytest
from board_cli.deployment.state import ProcessState, State
from board_cli.drills import drill

from .fakes import ALL

Children = dict[str, "subprocess.Popen[bytes]"]


def became(child: "subprocess.Popen[bytes]", what: int) -> bool:
    """WSTOPPED or WCONTINUED; waits for it."""
    return os.waitid(os.P_PID, child.pid, what | os.WNOWAIT) is not None


@pytest.fixture
def children(monkeypatch: pytest.MonkeyPatch) -> Iterator[Children]:
    """Name -> process, for three brokers and a worker; the supervisor's state has what runs."""
    command = [sys.executable, "-c", "import time; time.sleep(1000)"]
    started = {name: subprocess.Popen(command) for name in (*(f"broker-{one}" for one in ALL), "popular worker")}

    def state(layout: object) -> State:
        running = {name: child for name, child in started.items() if child.poll() is None}
        processes = [ProcessState(name, "ready", running[name].pid if name in running else None) for name in started]
        return State(1, 8000, processes=processes)

    monkeypatch.setattr(drill, "running_state", state)
    yield started
    for child in started.values():
        child.kill()
        child.wait()
