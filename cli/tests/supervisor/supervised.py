"""Runs fake_board.py, a real supervisor over small children, and gives tests its output, its state and its leftover processes."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from board_cli.deployment.layout import Layout
from board_cli.deployment.ports import CONTROL_PORT_OFFSET
from board_cli.deployment.state import State, running_state
from process_states import is_alive
from tinykraft.testing.ports import free_ports
from waiting import wait_until

PROGRAM = Path(__file__).with_name("fake_board.py")


class Supervised:
    """A supervisor process. `output` has the lines that were read from it so far."""

    def __init__(self, data: Path) -> None:
        self.layout = Layout(data, free_ports(1)[0] - CONTROL_PORT_OFFSET)
        self.output: list[str] = []
        self.process: subprocess.Popen[str] | None = None

    def start(self, *children: str) -> None:
        command = [sys.executable, str(PROGRAM), str(self.layout.data), str(self.layout.port_base), *children]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)

    def until(self, text: str) -> None:
        """Read its output up to the next line that contains `text`."""
        assert self.process is not None and self.process.stdout is not None
        for line in self.process.stdout:
            self.output.append(line.rstrip())
            if text in line:
                return
        raise AssertionError(f"never said {text!r}: {self.output}")

    def send(self, number: int) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def end(self) -> int:
        """Read the remaining output, and return the exit status."""
        assert self.process is not None
        out, _ = self.process.communicate()
        self.output += out.splitlines()
        return self.process.returncode

    def pids(self, name: str) -> list[int]:
        """Return the process ids of all starts of this child so far."""
        path = self.layout.data / f"{name}.pids"
        return [int(line) for line in path.read_text().splitlines()] if path.exists() else []

    def state(self) -> State:
        state = running_state(self.layout)
        assert state is not None
        return state

    def left_behind(self) -> list[int]:
        return [int(pid) for path in self.layout.data.glob("*.pids") for pid in path.read_text().split() if is_alive(int(pid))]


@contextmanager
def supervised_on(data: Path) -> Iterator[Supervised]:
    """Yield a supervisor that is not started yet. Afterwards kill it, and check that no child remains."""
    supervised = Supervised(data)
    yield supervised
    if supervised.process is not None and supervised.process.stdout is not None:
        supervised.process.kill()
        supervised.process.wait()
        supervised.process.stdout.close()
    wait_until(lambda: supervised.left_behind() == [], "no child left")
