"""Tests of the control port's actions: their timer, their refusals, and how they exclude drills. The children are real."""

import json
import sqlite3
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPMessage
from pathlib import Path

import pytest
from board_cli.deployment.layout import Layout
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.drills import drill_lock
from board_cli.errors import CliError
from board_cli.running.processes.child import Child
from board_cli.services import SERVICES
from board_cli.supervisor.action_effects import StoppedChild
from board_cli.supervisor.actions import Actions
from board_cli.supervisor.http_server import Request
from board_lessons.actions import SECONDS, read
from process_states import is_alive
from waiting import wait_until


class Board:
    """The actions of a board with one worker, whose traffic is the Python code in `program`."""

    def __init__(self, data: Path) -> None:
        self.layout = Layout(data)
        self.layout.paths.actions_file.parent.mkdir()
        self.layout.paths.log_directory.mkdir()
        self.program = "import os, time; print(os.getpid()); time.sleep(600)"
        self.worker = Child(self.spec(), data / "worker.log")
        self.actions = Actions(self.layout, lambda service: StoppedChild(self.worker))

    def spec(self) -> ProcessSpec:
        return ProcessSpec("child", (sys.executable, "-uSc", self.program), self.layout.data, {}, 0, 0)

    def ask(self, verb: str, kind: object, group: object = "") -> tuple[int, str]:
        body = json.dumps({"kind": kind, "group": group}).encode()
        response = self.actions.respond(Request("POST", f"/actions/{verb}", HTTPMessage(), body))
        return response.status, response.body.get("title", "")

    def listed(self) -> dict[str, str]:
        self.actions.tick()
        return {action.kind: action.state for action in read(self.layout.paths.actions_file).actions}

    def start_both(self) -> int:
        """Stop the worker, start the traffic, and return its process id."""
        assert self.ask("start", "stop", "popular") == self.ask("start", "traffic") == (200, "")
        assert self.worker.restart.stays_stopped
        assert self.listed() == {"stop": "running", "traffic": "running"}
        log = self.layout.paths.log_file("traffic")
        wait_until(log.read_text, "the process id")
        return int(log.read_text())


@pytest.fixture
def board(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Board]:
    board = Board(tmp_path)
    monkeypatch.setattr("board_cli.supervisor.actions.traffic", lambda layout: board.spec())
    with closing(board.actions):
        yield board


def test_actions_start_once_and_end_by_themselves(board: Board, monkeypatch: pytest.MonkeyPatch) -> None:
    pid = board.start_both()
    assert board.start_both() == pid
    later = time.time() + SECONDS
    monkeypatch.setattr(time, "time", lambda: later)
    wait_until(lambda: board.listed() == {} and not is_alive(pid), "the end of the traffic")
    assert not board.worker.restart.stays_stopped


def test_actions_end_with_the_board(board: Board) -> None:
    pid = board.start_both()
    board.actions.close()
    assert not is_alive(pid)
    assert read(board.layout.paths.actions_file) is None


def test_a_restart_from_the_shell_ends_the_stop(board: Board) -> None:
    board.start_both()
    board.worker.restart.stays_stopped = False
    assert board.listed() == {"traffic": "running"}


def test_a_failure_is_listed_with_its_log(board: Board) -> None:
    board.program = "raise SystemExit('no board')"
    board.ask("start", "traffic")
    wait_until(lambda: board.listed() == {"traffic": "failed"}, "the failure")
    assert Path(read(board.layout.paths.actions_file).actions[0].log).read_text() == "no board\n"


def test_actions_and_drills_exclude_each_other(board: Board) -> None:
    board.ask("start", "stop", "popular")
    with pytest.raises(CliError, match="an action of the console is running"):
        drill_lock.take(board.layout, "one-post")
    board.ask("end", "stop", "popular")
    drill = drill_lock.take(board.layout, "one-post")
    status, title = board.ask("start", "stop", "popular")
    drill.lock.release()
    assert status == 409 and "one-post" in title
    assert not board.worker.restart.stays_stopped


@pytest.mark.parametrize(
    ("kind", "group", "field"), [("kill", "", "kind"), ("stop", "web", "group"), ("stop", [], "group"), ("traffic", "a", "group")]
)
def test_a_bad_field_is_named(board: Board, kind: str, group: object, field: str) -> None:
    status, title = board.ask("start", kind, group)
    assert status == 400 and title.startswith(f"{field}: ")


def test_a_club_has_no_actions(board: Board, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setenv("BOARD_MODE", "club")
        assert board.ask("start", "traffic") == (400, "actions are off, because this is a club's board (BOARD_MODE)")
    path = board.layout.paths.database_file(SERVICES["web"])
    path.parent.mkdir()
    with closing(sqlite3.connect(path)) as database:
        database.executescript("CREATE TABLE site AS SELECT 'club' AS mode")
    assert "by its site settings" in board.ask("start", "traffic")[1]
    assert board.listed() == {}
