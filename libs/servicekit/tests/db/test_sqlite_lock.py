"""Tests the file lock on which the writers of an SQLite database queue.

`write_lock` takes an `flock` on the file `DATABASE-turn`, so that writers wait in the kernel instead of polling SQLite.
"""

import fcntl
import threading
import time
from pathlib import Path

import pytest
from django.db import OperationalError, connection, transaction
from servicekit.db import sqlite_lock
from servicekit.db.sqlite_lock import write_lock
from waiting import wait_until


@pytest.fixture
def queue(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The lock file of the test's database."""
    monkeypatch.setitem(connection.settings_dict, "NAME", str(tmp_path / "db.sqlite3"))
    return tmp_path / "db.sqlite3-turn"


def is_taken(queue: Path) -> bool:
    with queue.open("a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def test_lock_is_held_until_the_block_ends(queue: Path) -> None:
    with write_lock():
        assert is_taken(queue)
    assert not is_taken(queue)
    with pytest.raises(ValueError, match="rolled back"), write_lock():
        raise ValueError("rolled back")
    assert not is_taken(queue)


def test_lock_is_skipped_if_its_file_cannot_be_created(queue: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(connection.settings_dict, "NAME", str(queue.parent / "missing" / "db.sqlite3"))
    with write_lock():
        assert list(queue.parent.iterdir()) == []


@pytest.mark.django_db
def test_lock_is_skipped_inside_a_transaction(queue: Path) -> None:
    with transaction.atomic(), write_lock():
        assert not queue.exists()


def test_writer_waits_for_the_lock_and_then_holds_it(queue: Path) -> None:
    with queue.open("a") as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        threading.Timer(0.05, fcntl.flock, (other, fcntl.LOCK_UN)).start()
        with write_lock(), pytest.raises(BlockingIOError):
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
    assert not is_taken(queue)


@pytest.mark.ci
def test_wait_times_out_and_later_writers_fail_at_once(queue: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sqlite_lock, "WAIT_SECONDS", 0.2)

    def waiters() -> int:
        """Count the helper threads that are blocked in `flock` on behalf of a writer."""
        return sum(thread.name == "sqlite write lock" for thread in threading.enumerate())

    with queue.open("a") as suspended:
        fcntl.flock(suspended, fcntl.LOCK_EX)
        began = time.monotonic()
        for _ in range(100):
            with pytest.raises(OperationalError, match=r"locked: other writers have held .*-turn for 0.2 s"), write_lock():
                pass
        # Only the first of the 100 writers has waited for the timeout, and they share one helper thread.
        assert 0.2 <= time.monotonic() - began < 100 * 0.2 / 2
        assert waiters() == 1
    # The helper thread gets the lock after its writer has given up, and must release it.
    wait_until(lambda: waiters() == 0, "the lock that came too late to be given up")
    assert not is_taken(queue)
    with write_lock():
        assert is_taken(queue)
