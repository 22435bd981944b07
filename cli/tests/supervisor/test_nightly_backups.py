"""Tests of the nightly backups. A shell script stands in for `board backup`, and a small server for web's `/v1/site`."""

import json
import os
import shutil
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from board_cli.__main__ import main
from board_cli.commands import purge as purge_command
from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import Record
from board_cli.errors import CliError
from board_cli.running.clients import notes
from board_cli.running.startup import preconditions
from board_cli.supervisor import nightly_backups
from board_cli.supervisor.nightly_backups import NightlyBackups
from local_http import LocalHTTPServer
from waiting import wait_until

pytestmark = pytest.mark.ci
TOTAL, RESERVE = 100_000, 10_000
WRITE = 'head -c 1000 /dev/zero >"$5"'  # $5 is the archive's path.


@dataclass
class Board:
    layout: Layout
    site: dict[str, Any]
    script: Path
    capacity: int = TOTAL  # The free bytes of the disk if there were no backups.

    @property
    def directory(self) -> Path:
        return self.layout.data / "backups"

    def names(self) -> list[str]:
        return sorted(path.name for path in self.directory.glob("*"))

    def has_old(self, *names: str) -> list[str]:
        self.directory.mkdir(exist_ok=True)
        for name in names:
            (self.directory / name).write_bytes(bytes(1000))
            os.utime(self.directory / name, (0, 0))
        return list(names)

    def night(self, script: str = WRITE) -> str:
        """Let a new supervisor do what is due, and return the kind of the failure that it has noted."""
        self.script.write_text(f"#!/bin/sh\n{script}\n")
        self.script.chmod(0o700)
        backups, note = NightlyBackups(self.layout), self.layout.data / "notes/failed-backup.json"
        wait_until(lambda: backups.tick() or backups._child is None, "the end of the backup")
        return "" if not note.exists() else "space" if json.loads(note.read_text())["lacks_space"] else "other"


def days(count: int) -> list[str]:
    return [f"nightly-2020-01-{day:02}T190000Z.zip" for day in range(1, count + 1)]


@pytest.fixture
def board(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Board]:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(board.site).encode())

    def disk_usage(path: Path) -> Any:
        return SimpleNamespace(total=TOTAL, free=board.capacity - sum(file.stat().st_size for file in path.iterdir()))

    with LocalHTTPServer(("127.0.0.1", 0), Handler) as web:
        site = {"is_club": True, "is_public": False, "time_zone": "Asia/Seoul"}
        board = Board(Layout(tmp_path, web.server_port), site, tmp_path / "script")
        monkeypatch.setattr(nightly_backups, "START_SECONDS", 0)
        monkeypatch.setattr(preconditions, "FREE_BYTES_MIN", 0)
        monkeypatch.setattr(sys, "executable", str(board.script))
        monkeypatch.setattr(shutil, "disk_usage", disk_usage)
        monkeypatch.delenv("BOARD_BACKUPS", raising=False)
        threading.Thread(target=web.serve_forever, args=(0.01,), daemon=True).start()
        yield board
        web.shutdown()


def test_one_backup_a_night_replaces_the_oldest_and_no_other_file(board: Board) -> None:
    old = board.has_old("mine.zip", *days(7))
    assert board.night() == ""
    assert board.names()[:-1] == ["mine.zip", *old[2:]]
    assert board.night("exit 1") == ""  # It did not run.


@pytest.mark.parametrize(("zone", "hour", "is_due"), [("Asia/Seoul", 18, False), ("Asia/Seoul", 19, True), ("UTC", 19, False)])
def test_night_is_at_four_in_the_boards_zone(board: Board, monkeypatch: Any, zone: str, hour: int, is_due: bool) -> None:
    (name,), board.site["time_zone"] = board.has_old(*days(1)), zone
    os.utime(board.directory / name, (0, datetime(2026, 3, 1, 12, tzinfo=UTC).timestamp()))
    now = datetime(2026, 3, 1, hour, 30, tzinfo=UTC)
    monkeypatch.setattr(nightly_backups, "datetime", SimpleNamespace(now=now.astimezone))
    board.night()
    assert len(board.names()) == 1 + is_due


def test_learners_a_running_purge_and_the_setting_off_prevent_it(board: Board, monkeypatch: pytest.MonkeyPatch) -> None:
    purge = lock.take(Record(board.layout.data).lock_file)
    assert (board.night(), board.names()) == ("", [])
    purge.release()
    board.site["is_club"] = False
    assert (board.night(), board.names()) == ("", [])
    board.site["is_club"] = True
    monkeypatch.setenv("BOARD_BACKUPS", "off")
    assert (board.night(), board.names()) == ("", [])


def test_a_public_board_is_backed_up_in_any_mode(board: Board) -> None:
    board.site |= {"is_club": False, "is_public": True}
    assert board.night() == "" and len(board.names()) == 1


@pytest.mark.parametrize(("set_up_ago", "is_due"), [(60, True), (3 * 3600, False), (-3600, False)])
def test_a_step_of_the_set_up_makes_one_more_backup_due(board: Board, set_up_ago: int, is_due: bool) -> None:
    (name,) = board.has_old(time.strftime("nightly-%Y-%m-%dT%H%M%SZ.zip", time.gmtime(time.time() - 3600)))
    (board.directory / name).touch()  # It ended after the set-up, but its rows are from its beginning.
    note = board.layout.data / "notes/set-up"
    note.parent.mkdir()
    note.touch()
    os.utime(note, (0, time.time() - set_up_ago))
    assert board.night() == "" and len(board.names()) == 1 + is_due
    assert board.night("exit 1") == ""  # It did not run.


def test_under_compose_the_container_of_the_purge_makes_them(board: Board, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_IN_COMPOSE", "1")
    monkeypatch.setenv("WEB_URL", f"http://127.0.0.1:{board.layout.port_base}")
    board.script.write_text(f"#!/bin/sh\n{WRITE}\n")
    board.script.chmod(0o700)
    pauses = []

    def pause(seconds: float) -> None:
        pauses.append(seconds)
        if len(pauses) > 1:
            wait_until(board.names, "the archive")
            raise KeyboardInterrupt

    monkeypatch.setattr(purge_command, "time", SimpleNamespace(sleep=pause))
    monkeypatch.setattr(purge_command.signal, "signal", lambda number, handler: None)
    assert main(["purge", "--watch", "--data", str(board.layout.data)]) == 130
    assert len(board.names()) == 1


def test_it_leaves_the_lock_to_its_command_and_can_be_pointed_elsewhere(board: Board, monkeypatch: pytest.MonkeyPatch) -> None:
    record, elsewhere = Record(board.layout.data), board.layout.data / "elsewhere"
    monkeypatch.setenv("BOARD_BACKUPS", str(elsewhere))
    assert board.night(f"test ! -e {record.lock_file} && {WRITE}") == "" and not record.is_running()
    assert len(list(elsewhere.iterdir())) == 1 and elsewhere.stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize("value", ["relative", "{}/uploads/b", "{}/keys", "{}/big/b"])
def test_a_directory_that_would_be_backed_up_itself_is_refused(tmp_path: Path, monkeypatch: Any, value: str) -> None:
    (tmp_path / "uploads").symlink_to(tmp_path / "big")
    monkeypatch.setenv("BOARD_BACKUPS", value.format(tmp_path))
    with pytest.raises(CliError, match="BOARD_BACKUPS"):
        NightlyBackups(Layout(tmp_path))


def test_a_killed_backup_is_noted_and_leaves_the_directory_as_it_was(board: Board) -> None:
    old = board.has_old(*days(8))
    assert board.night("echo part >backups/.unfinished-backup-1; kill -9 $$") == "other"
    assert board.names() == old


def test_an_incomplete_backup_does_not_replace_the_last_complete_one(board: Board) -> None:
    old = board.has_old(days(1)[0], *(name.replace(".zip", ".incomplete.zip") for name in days(8)[1:]))
    assert board.night(f"{WRITE}; exit 3") == ""
    assert board.names()[:-1] == [old[0], *old[2:]] and board.names()[-1].endswith(".incomplete.zip")


def test_an_incomplete_backup_replaces_no_complete_one_even_for_room(board: Board) -> None:
    old = board.has_old(*days(7))
    board.capacity = RESERVE + 8000
    assert board.night(f"{WRITE}; exit 3") == ""
    assert board.names()[:-1] == old


@pytest.mark.parametrize(("size", "room", "kept"), [(1000, 5250, 3), (1000, 4500, 2), (1000, 4000, 1), (5000, 8000, 3)])
def test_a_success_makes_room_for_the_next_night_but_not_in_vain(board: Board, size: int, room: int, kept: int) -> None:
    old = board.has_old(*days(3))
    board.capacity = RESERVE + room
    assert board.night(f'test -e backups/{old[0]} && head -c {size} /dev/zero >"$5"') == ""
    assert board.names()[:-1] == old[-kept:]


def test_the_new_archive_stays_after_the_clock_was_set_back(board: Board) -> None:
    future = board.has_old(*(name.replace("2020", "2999") for name in days(7)))
    assert board.night() == ""
    assert board.names()[1:] == future[1:] and board.names()[0] not in future


def test_without_room_no_backup_starts_and_no_archive_is_deleted(board: Board) -> None:
    old = board.has_old(*days(3))
    board.capacity = RESERVE + 2500
    assert board.night() == "space"
    assert board.names() == old


def test_a_backup_that_outgrows_the_disk_is_stopped_and_all_seven_archives_stay(board: Board) -> None:
    old = board.has_old(*days(7))
    board.capacity = RESERVE + 9000
    assert board.night("while :; do head -c 250 /dev/zero >>backups/.unfinished-backup-1; sleep 0.02; done") == "space"
    assert board.names() == old


@pytest.mark.parametrize(
    ("script", "failure"), [("exit 4", "space"), ("exit 0", "other"), ("exit 3", "other"), (f"{WRITE}; exit 1", "other")]
)
def test_deleting_needs_both_a_success_and_its_archive(board: Board, script: str, failure: str) -> None:
    old = board.has_old(*days(8))
    assert board.night(script) == failure
    assert board.names()[:8] == old


def test_a_backup_that_hangs_is_stopped_at_its_deadline(board: Board, monkeypatch: pytest.MonkeyPatch) -> None:
    old = board.has_old(*days(8))
    monkeypatch.setattr(nightly_backups, "DEADLINE_HOURS", 0.2 / 3600)
    monkeypatch.setattr(nightly_backups, "STOP_TIMEOUT_SECONDS", 0.1)
    assert board.night("trap '' INT; exec sleep 600") == "other"
    assert board.names() == old
    assert "it was stopped after" in (board.layout.paths.log_directory / "backup.log").read_text()


def test_status_reports_a_failure_until_a_success_or_for_a_day(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    notes.note_failed_backup(tmp_path, lacks_space=True)
    assert "too full" in notes.failed_backup_line(tmp_path)
    notes.note_backup(tmp_path, time.time(), is_complete=True)
    assert notes.failed_backup_line(tmp_path) is None
    notes.note_failed_backup(tmp_path, lacks_space=False)
    assert "backup.log" in notes.failed_backup_line(tmp_path)
    monkeypatch.setattr(notes, "time", SimpleNamespace(time=lambda: time.time() + 25 * 3600))
    assert notes.failed_backup_line(tmp_path) is None
