"""Tests of the data directory's file lock, with real processes that hold it, compete for it, or are killed.

`lock.take` acquires the lock or raises `Held`, and `lock.holder` returns the holder's pid or None. A stale lock file is one that
a dead process has left.
"""

import errno
import fcntl
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

import pytest
from board_cli.deployment import lock

# Holds the lock until its standard input is closed.
HOLDER = """
import sys, time
from pathlib import Path
from board_cli.deployment import lock
held = lock.take(Path(sys.argv[1]))
print("held", flush=True)
sys.stdin.read()
held.release()
"""


def start(code: str, path: Path) -> "subprocess.Popen[str]":
    return subprocess.Popen([sys.executable, "-c", code, str(path)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


@contextmanager
def another_process_holds(path: Path) -> Iterator["subprocess.Popen[str]"]:
    process = subprocess.Popen(
        [sys.executable, "-c", HOLDER, str(path)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    assert process.stdin is not None and process.stdout is not None
    try:
        assert process.stdout.readline() == "held\n"
        yield process
    finally:
        process.stdin.close()
        process.wait()
        process.stdout.close()


def test_lock_file_exists_only_while_the_lock_is_held(tmp_path: Path) -> None:
    path = tmp_path / "run" / "lock"
    assert lock.holder(path) is None
    held = lock.take(path)
    assert lock.holder(path) == os.getpid()
    held.release()
    assert lock.holder(path) is None
    assert list(path.parent.iterdir()) == []


def test_stale_lock_can_be_taken_on_nfs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """NFS grants an exclusive lock only on a file that was opened for writing."""
    path = tmp_path / "lock"
    path.write_text("1")
    flock = fcntl.flock

    def flock_of_nfs(handle: IO[str], operation: int) -> None:
        if operation & fcntl.LOCK_EX and not handle.writable():
            raise OSError(errno.EBADF, "Bad file descriptor")
        flock(handle, operation)

    monkeypatch.setattr(fcntl, "flock", flock_of_nfs)
    held = lock.take(path)
    assert lock.holder(path) == os.getpid()
    held.release()


@pytest.mark.ci
def test_taking_a_held_lock_raises_with_the_holders_pid(tmp_path: Path) -> None:
    path = tmp_path / "lock"
    with another_process_holds(path) as process:
        assert lock.holder(path) == process.pid
        with pytest.raises(lock.Held) as raised:
            lock.take(path)
        assert raised.value.pid == process.pid
        assert list(tmp_path.iterdir()) == [path]  # the attempt leaves nothing
    lock.take(path).release()


def test_lock_of_a_killed_holder_can_be_taken(tmp_path: Path) -> None:
    path = tmp_path / "lock"
    with another_process_holds(path) as process:
        process.send_signal(signal.SIGKILL)
        process.wait()
        assert path.exists()
        assert lock.holder(path) is None
        held = lock.take(path)
        assert lock.holder(path) == os.getpid()
        held.release()
    assert list(tmp_path.iterdir()) == []


def test_a_child_holds_the_lock_that_its_parent_hands_over(tmp_path: Path) -> None:
    path = tmp_path / "lock"
    held = lock.take(path)
    code = HOLDER.replace("lock.take(Path(sys.argv[1]))", "lock.inherited(Path(sys.argv[1]), int(sys.argv[2]))")
    command = [sys.executable, "-c", code, str(path), str(held.descriptor)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=[held.descriptor]) as child:
        held.hand_over(child.pid)
        assert lock.holder(path) == child.pid
        child.kill()
        child.wait()
        assert lock.holder(path) is None
    lock.take(path).release()


@pytest.mark.ci
def test_exactly_one_of_many_competing_processes_gets_the_lock(tmp_path: Path) -> None:
    """They start on a stale lock file, which each of them tries to remove."""
    path = tmp_path / "lock"
    path.write_text("1")
    code = HOLDER.replace(
        "held = lock.take(Path(sys.argv[1]))", "try:\n held = lock.take(Path(sys.argv[1]))\nexcept lock.Held:\n sys.exit(3)"
    )
    processes = [start(code, path) for _ in range(6)]
    answers = []
    for process in processes:
        assert process.stdout is not None
        answers.append(process.stdout.readline())
    holders = [process.pid for process, answer in zip(processes, answers, strict=True) if answer == "held\n"]
    assert len(holders) == 1
    assert lock.holder(path) == holders[0]
    statuses = []
    for process in processes:
        process.communicate()
        statuses.append(process.returncode)
    assert sorted(statuses) == [0, 3, 3, 3, 3, 3]


def test_a_lock_file_that_has_replaced_the_stale_one_stays(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "lock"
    path.write_text("stale")

    def replace(*_: object) -> None:
        path.unlink()
        path.write_text("new")

    monkeypatch.setattr(fcntl, "flock", replace)
    lock._remove_if_free(path)
    assert path.read_text() == "new"
