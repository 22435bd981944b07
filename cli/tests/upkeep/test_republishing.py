"""Tests `follow`, which runs a service's command as a process, and that a purge's step never outlives the purge's lock."""

import os
import signal
import subprocess
import sys
from contextlib import suppress

import pytest
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import Record
from board_cli.errors import CliError
from board_cli.services import SERVICES
from board_cli.upkeep.republishing import follow
from process_states import is_alive
from waiting import wait_until

# The purge command with a single step, which writes its process id to a file and then hangs.
PURGE = """
import sys
from pathlib import Path
from types import SimpleNamespace
from board_cli.commands import purge
from board_cli.upkeep import republishing

data = Path(sys.argv[1])
if sys.argv[2] == "orphan":  # Only Linux kills a child with its parent.
    republishing.die_with_parent = lambda: None
purge.Layout.manage = lambda *_: ("sh", "-c", 'echo $$ > "$0"; exec sleep 600', str(data / "step"))
purge.require_running = lambda _: (purge.Layout(data), SimpleNamespace(phase="ready"))
purge._attempt = lambda layout, *_, **__: purge.is_needed_by_a_service(layout)
purge.run(SimpleNamespace(data=data, watch=False, job=False))
"""


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that follows some Python code in place of manage.py."""
    monkeypatch.setattr(Layout, "manage", lambda _, name, code: (sys.executable, "-S", "-c", code))
    return lambda code: follow(Layout(tmp_path), SERVICES["article"], ("purge", code))


def test_the_last_line_is_the_result(run) -> None:
    assert run("""print('{"done": 1, "total": 2}'); print('{"remains": []}')""") == {"remains": []}


@pytest.mark.parametrize(
    ("code", "message"),
    [
        ("raise SystemExit('CommandError: the disk is full')", "article: the disk is full"),
        ("""import os; print('{"remains": []}'); os.kill(os.getpid(), 9)""", "article: it ended with -9"),
        ("""import os; os.write(1, b'{"done": 1, "tot'); os._exit(1)""", "article: it ended with 1"),
    ],
)
def test_a_step_that_fails_or_is_cut_off_is_an_error(run, code, message) -> None:
    with pytest.raises(CliError, match=message):
        run(code)


def interrupt_purge(data, number: int, kind: str) -> int:
    """End a purge with this signal during its step, and return the step's process id."""
    pid_file = data / "step"
    pid_file.touch()
    with subprocess.Popen([sys.executable, "-c", PURGE, data, kind]) as purge:
        try:
            wait_until(pid_file.read_text, "the step to begin")
        finally:
            purge.send_signal(number)
    return int(pid_file.read_text())


@pytest.mark.full
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux kills a child with its parent")
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_step_ends_with_its_purge(tmp_path, number) -> None:
    step = interrupt_purge(tmp_path, number, "child")
    wait_until(lambda: not is_alive(step) and not Record(tmp_path).is_running(), "the end of the step and of the lock")


@pytest.mark.ci
def test_a_step_that_survives_its_purge_keeps_the_lock(tmp_path) -> None:
    step = interrupt_purge(tmp_path, signal.SIGKILL, "orphan")
    try:
        assert Record(tmp_path).is_running()
    finally:
        with suppress(ProcessLookupError):
            os.kill(step, signal.SIGKILL)
    wait_until(lambda: not Record(tmp_path).is_running(), "the lock to become free")
