"""The column "Python" of docs/getting-started.md, run as printed. tests/compose/test_compose.py runs the other column."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from board_cli.services import ROOT
from expected_outages import expect_drill
from getting_started import CLONE, PYTHON, Shell, commands, use_the_board
from running_board import EmbeddedBoard, given_board
from waiting import wait_until

pytestmark = pytest.mark.skipif(given_board() is not None, reason="the page starts a board of its own")
START_TIMEOUT_SECONDS = 180
STOP_TIMEOUT_SECONDS = 60


@pytest.mark.timeout(900)
def test_getting_started_works_with_python(tmp_path: Path) -> None:
    expect_drill()
    clone, up, *steps, down = commands(PYTHON)
    assert clone == CLONE
    # It only reserves the ports, and is not started.
    board = EmbeddedBoard(tmp_path / "data")
    shell = Shell({**os.environ, "LANG": "C.UTF-8", "BOARD_VENV": sys.prefix, "BOARD_DATA": str(board.layout.data)}, board.urls)
    start = [*shlex.split(up), "--port-base", str(board.layout.port_base)]
    screen = tmp_path / "first-terminal.txt"
    with (
        board.reserved_ports,
        screen.open("w") as output,
        subprocess.Popen(start, cwd=ROOT, env=shell.environment, stdout=output, stderr=output) as running,
    ):
        try:
            wait_until(lambda: "\nready" in screen.read_text() or running.poll() is not None, "`ready`", START_TIMEOUT_SECONDS)
            assert running.poll() is None, screen.read_text()
            use_the_board(shell, steps)
            shell.run(down)
            assert running.wait(STOP_TIMEOUT_SECONDS) == 0
        finally:
            running.terminate()
