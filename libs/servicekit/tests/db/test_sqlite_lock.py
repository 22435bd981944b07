"""Tests the file lock on which the writers of an SQLite database queue.

`write_lock` takes an `flock` on the file `DATABASE-turn`, so that writers wait in the kernel instead of polling SQLite. The
threads of one process first wait for each other in memory.
"""

import fcntl
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from django.db import OperationalError, connection, transaction
from servicekit.db import sqlite_lock
from servicekit.db.sqlite_lock import after_unlock, write_lock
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


def waiters() -> int:
    """Count the helper threads that are blocked in `flock` on behalf of a writer."""
    return sum(thread.name == "sqlite write lock" for thread in threading.enumerate())


def write(work: Callable[[], object] = lambda: None) -> None:
    with write_lock():
        work()


def enqueue(threads: ThreadPoolExecutor, work: Callable[[], object] = lambda: None) -> Future[None]:
    """Start a writer in another thread, and return once it stands in the queue behind the holder of the lock."""
    writers = sqlite_lock._queues[connection.settings_dict["NAME"]]._writers
    count = len(writers)
    future = threads.submit(write, work)
    wait_until(lambda: len(writers) > count, "the writer to join the queue")
    return future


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


@pytest.mark.ci
def test_threads_write_in_the_order_of_their_arrival_without_helper_threads(queue: Path) -> None:
    order: list[int | str] = []
    with ThreadPoolExecutor(3) as threads:
        with write_lock():
            for number in range(3):
                enqueue(threads, partial(order.append, number))
            assert (order, waiters()) == ([], 0)
        write(partial(order.append, "the first writer again"))  # A writer in a loop must not overtake those that wait.
    assert order == [0, 1, 2, "the first writer again"]


def test_a_failed_writer_passes_the_lock_on(queue: Path) -> None:
    with ThreadPoolExecutor(2) as threads, write_lock():
        failing, following = enqueue(threads, lambda: 1 / 0), enqueue(threads)
    assert isinstance(failing.exception(), ZeroDivisionError)
    assert following.exception() is None


def test_behind_a_stuck_thread_writers_fail_at_once_until_it_ends(queue: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with ThreadPoolExecutor(1) as threads:
        with write_lock():
            for seconds in (0.01, 3600):  # The second writer does not wait for its hour.
                monkeypatch.setattr(sqlite_lock, "WAIT_SECONDS", seconds)
                with pytest.raises(OperationalError, match="the database is locked"):
                    threads.submit(write).result(timeout=30)
            assert is_taken(queue)
        with write_lock():
            patient = enqueue(threads)
        assert patient.exception() is None


def test_the_waits_for_threads_and_for_processes_share_one_timeout(queue: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    deadlines: list[float] = []
    monkeypatch.setattr(sqlite_lock._Queue, "_lock", lambda self, descriptor, deadline: deadlines.append(deadline) or True)
    with ThreadPoolExecutor(1) as threads, write_lock():
        enqueue(threads)
        queued_at = time.monotonic()
    assert deadlines[1] <= queued_at + sqlite_lock.WAIT_SECONDS


def test_after_unlock_waits_for_the_release_even_if_the_block_fails(queue: Path) -> None:
    seen: list[bool] = []

    def fail_after_the_commit() -> None:
        after_unlock(lambda: seen.append(is_taken(queue)))
        assert seen == []
        raise ValueError("a later callback of the commit")

    with pytest.raises(ValueError, match="a later callback"):
        write(fail_after_the_commit)
    assert seen == [False]


def test_after_unlock_calls_at_once_in_a_thread_without_the_lock(queue: Path) -> None:
    seen: list[str] = []
    with ThreadPoolExecutor(1) as threads, write_lock():
        threads.submit(after_unlock, lambda: seen.append("another thread")).result()
        assert seen == ["another thread"]
    after_unlock(lambda: seen.append("afterwards"))
    assert seen == ["another thread", "afterwards"]


def test_a_callback_of_after_unlock_may_write(queue: Path) -> None:
    seen: list[bool] = []
    with write_lock():
        after_unlock(lambda: write(lambda: seen.append(is_taken(queue))))
    assert seen == [True]


def test_after_unlock_waits_for_the_locks_of_all_databases(queue: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[bool] = []
    with write_lock():
        monkeypatch.setitem(connection.settings_dict, "NAME", str(queue.parent / "other.sqlite3"))
        with write_lock():
            after_unlock(lambda: seen.append(is_taken(queue)))
    assert seen == [False]
