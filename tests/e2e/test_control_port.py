"""Starts drills (failure experiments) through the supervisor's control port, and checks recovery when one is killed.

The supervisor runs a board's processes, and accepts orders over HTTP on the control port. A drill can pause brokers, and can
"hold" a process, which keeps it down.
"""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import log_guard
import pytest
import requests
from expected_outages import expect_drill, expect_valkey_outage
from running_board import EmbeddedBoard, given_board
from waiting import wait_until

pytestmark = pytest.mark.skipif(given_board() is not None, reason="drills break the brokers of a board of their own")

HELD = "popular worker"  # A consumer process.
# A drill as a script: it pauses brokers 2 and 3, holds HELD, and then waits to be killed.
BREAK = f"""
import sys, time
from pathlib import Path
from board_cli.drills import drill_lock
from board_cli.drills.drill import Drill
from board_cli.deployment.state import require_running
from board_cli.terminal import Terminal
layout, _ = require_running(Path(sys.argv[1]))
own = drill_lock.take(layout, "no-majority")
drill = Drill(layout, Terminal(), "en", own)
with drill.held({HELD!r}), drill.suspended(2, 3):
    print("broken", flush=True)
    time.sleep(1000)
"""


@pytest.fixture
def board(verified_board: EmbeddedBoard) -> EmbeddedBoard:
    return verified_board


@contextmanager
def broken(board: EmbeddedBoard) -> Iterator["subprocess.Popen[str]"]:
    """Run the BREAK script, and yield its process once the faults are in place."""
    expect_drill()
    expect_valkey_outage()
    log_guard.expect("supervisor", r"died \(killed by SIGKILL\)")
    command = [sys.executable, "-c", BREAK, str(board.layout.data)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as drill:
        try:
            assert drill.stdout is not None
            assert "broken\n" in iter(drill.stdout.readline, "")
            yield drill
        finally:
            drill.kill()


def assert_healthy(board: EmbeddedBoard) -> None:
    """Assert that every process runs and that a post reaches the projections."""
    board.wait_ready()
    article = board.post()
    wait_until(
        lambda: board.call("read-view", "GET", f"articles/{article['id']}").headers.get("X-Source") == "projection", "the post"
    )


def ask(board: EmbeddedBoard, method: str, order: dict[str, Any] | None = None) -> tuple[int, dict[str, Any]]:
    token = board.layout.paths.control_token_file.read_text()
    url = f"http://127.0.0.1:{board.layout.port_numbers.control_port}/run"
    answer = requests.request(method, url, json=order, headers={"Authorization": f"Bearer {token}"}, timeout=30)
    return answer.status_code, answer.json()


def test_drill_started_through_the_control_port_finishes_with_its_result(board: EmbeddedBoard) -> None:
    status, begun = ask(board, "POST", {"name": "one-comment", "by": "minji"})
    assert status == 201, begun
    assert ask(board, "POST", {"name": "one-post", "by": "minji"})[0] == 409
    wait_until(lambda: ask(board, "GET")[1]["run"]["state"] != "running", "its end")
    run = ask(board, "GET")[1]["run"]
    assert (run["id"], run["state"]) == (begun["id"], "finished"), run
    assert run["outcome"]["holds"], run  # The drill observed the guarantee that it demonstrates.
    assert any(step["en"].startswith("waiting for 4 s") for step in run["steps"]), run  # Each step has a text in each language.
    assert run["outcome"]["facts"]["deleted_posts"] == 1, run


def test_board_is_restored_when_a_drill_is_killed(board: EmbeddedBoard) -> None:
    pids = {name: board.pid(name) for name in board.broker_names()}
    with broken(board) as drill:
        assert board.processes()[HELD]["status"] == "held"
        assert "is running, and one runs at a time" in board.run("drill", "one-post").stderr
        drill.kill()
        assert_healthy(board)
    assert {name: board.pid(name) for name in board.broker_names()} == pids


def test_board_starts_healthy_after_the_supervisor_was_killed_during_a_drill(board: EmbeddedBoard) -> None:
    with broken(board):
        os.kill(board.supervisor_pid(), signal.SIGKILL)
        board.up()
        assert_healthy(board)


def test_board_down_ends_a_drill_and_the_processes_that_it_paused(board: EmbeddedBoard) -> None:
    with broken(board) as drill:
        pids = [
            process["pid"]
            for process in json.loads(board.layout.paths.state_file.read_text())["processes"]
            if process["pid"] is not None
        ]
        board.down()
        assert drill.wait(30) == -signal.SIGTERM
    assert [pid for pid in pids if Path(f"/proc/{pid}").exists()] == []
    board.up()
    assert_healthy(board)
