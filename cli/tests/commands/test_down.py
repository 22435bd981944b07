"""Tests of `board down`, with a small process that holds the data directory's lock in place of a supervisor.

`board down` stops the supervisor with SIGTERM. `State(pid, base port)` is the file in which the supervisor publishes its state.
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from board_cli.__main__ import build_parser
from board_cli.commands import down
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import State
from board_cli.errors import CliError

# Holds the lock until SIGTERM. With a second argument, it ignores that signal.
HOLDER = """
import signal, sys, time
from pathlib import Path
from board_cli.deployment import lock
held = lock.take(Path(sys.argv[1]))
def end(*arguments):
    held.release()
    sys.exit(0)
signal.signal(signal.SIGTERM, signal.SIG_IGN if len(sys.argv) > 2 else end)
print("held", flush=True)
while True:
    time.sleep(1000)
"""


def holder_of(layout: Layout, *more: str) -> "subprocess.Popen[str]":
    """Start HOLDER, and return once it has the lock."""
    command = [sys.executable, "-c", HOLDER, str(layout.paths.lock_file), *more]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    assert process.stdout is not None
    assert process.stdout.readline() == "held\n"
    process.stdout.close()
    return process


def run(data: Path) -> int:
    return down.run(build_parser().parse_args(["down", f"--data={data}"]))


def test_down_stops_a_supervisor_that_is_still_starting(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Such a supervisor holds the lock, but has not written its state file yet."""
    process = holder_of(Layout(tmp_path))
    assert run(tmp_path) == 0
    assert process.wait() == 0
    assert capsys.readouterr().out == "down\n"


def test_down_removes_a_killed_supervisors_files_and_sends_no_signal(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    layout = Layout(tmp_path)
    layout.paths.lock_file.parent.mkdir()
    # Its process id belongs to somebody else by now: to this test, which SIGTERM would end.
    layout.paths.lock_file.write_text(str(os.getpid()))
    State(os.getpid(), 8000, phase="ready").save(layout.paths.state_file)
    assert run(tmp_path) == 0
    assert capsys.readouterr().out == f"no board is running on {tmp_path}\n"
    assert list(layout.paths.lock_file.parent.iterdir()) == []


def test_down_reports_a_supervisor_that_ignores_sigterm(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(down, "DOWN_TIMEOUT_SECONDS", 0.3)
    process = holder_of(Layout(tmp_path), "deaf")
    try:
        with pytest.raises(CliError, match=rf"\(process {process.pid}\) is still there .* kill -9 {process.pid}"):
            run(tmp_path)
    finally:
        process.send_signal(signal.SIGKILL)
        process.wait()
