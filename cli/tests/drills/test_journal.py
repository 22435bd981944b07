"""Tests of the journal in which a drill records the processes that it has suspended, so that others can resume them.

`suspend` sends SIGSTOP, and `hold` tells the supervisor not to restart a process until `release`. `restore` undoes a dead drill's
changes. `became` waits until a child is stopped or continued, and a `waitid` that returns None shows that it was not.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest
from board_cli.drills import journal
from board_cli.drills.journal import Journal
from board_cli.errors import CliError

from .conftest import became, waitid


@pytest.fixture
def child() -> Iterator["subprocess.Popen[bytes]"]:
    with subprocess.Popen([sys.executable, "-c", "import time; time.sleep(1000)"]) as process:
        yield process
        process.kill()


def test_journal_file_is_removed_when_all_changes_are_undone(tmp_path: Path, child: "subprocess.Popen[bytes]") -> None:
    path = tmp_path / "changes.json"
    own = Journal(path)
    own.suspend(child.pid)
    own.hold("popular worker")
    assert became(child, os.WSTOPPED)
    assert journal.held(path) == {"popular worker"}
    own.release("popular worker")
    assert journal.held(path) == frozenset()
    own.resume()
    assert became(child, os.WCONTINUED)
    assert list(tmp_path.iterdir()) == []


def test_restore_ignores_a_process_that_reuses_the_pid(
    tmp_path: Path, child: "subprocess.Popen[bytes]", monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "changes.json"
    with monkeypatch.context() as patch:
        patch.setattr(journal, "start_time", lambda pid: "another")  # A process is identified by its pid and start time.
        Journal(path).suspend(child.pid)
    assert became(child, os.WSTOPPED)
    journal.restore(path)
    assert waitid(child, os.WCONTINUED | os.WNOHANG) is None
    assert not path.exists()


def test_a_copy_of_the_directory_leaves_the_processes_of_the_original_alone(
    tmp_path: Path, child: "subprocess.Popen[bytes]"
) -> None:
    (tmp_path / "original").mkdir()
    Journal(tmp_path / "original" / "changes.json").suspend(child.pid)
    assert became(child, os.WSTOPPED)
    copy = shutil.copytree(tmp_path / "original", tmp_path / "copy") / "changes.json"
    journal.restore(copy)
    assert waitid(child, os.WCONTINUED | os.WNOHANG) is None
    assert not copy.exists()
    journal.restore((tmp_path / "original").rename(tmp_path / "renamed") / "changes.json")
    assert became(child, os.WCONTINUED)


def test_process_is_not_suspended_if_the_journal_cannot_be_written(tmp_path: Path, child: "subprocess.Popen[bytes]") -> None:
    own = Journal(tmp_path / "no such directory" / "changes.json")
    with pytest.raises(CliError, match=r"changes.json cannot be written: No such file"):
        own.suspend(child.pid)
    assert waitid(child, os.WSTOPPED | os.WNOHANG) is None


def test_damaged_journal_counts_as_empty(tmp_path: Path) -> None:
    path = tmp_path / "changes.json"
    path.write_text('{"suspended": {"1')
    assert journal.held(path) == frozenset()
    journal.restore(path)
    assert not path.exists()


def test_restore_ignores_a_pid_of_another_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Without /proc there is no start time that would show the reuse of a pid."""
    path = tmp_path / "changes.json"
    path.write_text('{"suspended": {"4242": ""}, "held": []}')
    monkeypatch.setattr(journal, "start_time", lambda pid: "")
    monkeypatch.setattr(os, "kill", kill := Mock(side_effect=PermissionError))
    journal.restore(path)
    assert kill.called and not path.exists()
