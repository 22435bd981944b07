"""A write lock for an SQLite database, for which writers queue across threads and processes.

SQLite's own waiting writers retry after pauses, in no order, so at 50 writes a second some wait for seconds. Here the threads of
a process queue in memory, and the first of them queues with other processes in the kernel, for WAIT_SECONDS in all. The queue is
only for fairness: SQLite's own lock still applies to a writer that skips it, and `servicekit.db.sqlite.checkpoints` does not rely
on it.
"""

import os
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

from django.db import DEFAULT_DB_ALIAS, OperationalError, connections
from tinykraft_wire.client.file_lock import lock_file

WAIT_SECONDS = 10.0  # The same as the lock timeout on PostgreSQL.


class _Queue:
    """This process's writers of one database, in the order of their arrival. The first has its turn, and locks the file `path`.

    Once a writer has timed out, later ones fail at once until the lock moves on, so that they cannot fill the server's threads.
    """

    def __init__(self, path: str) -> None:
        self._path = path
        self._writers: deque[threading.Event] = deque()  # A writer's event is set when its turn has come.
        self._writers_lock = threading.Lock()
        self._is_stalled = False  # Whether a writer has timed out during the current turn.
        self._helper: threading.Thread | None = None  # The latest thread that has waited for the file on behalf of a writer.

    @contextmanager
    def turn(self) -> Iterator[None]:
        """Run a block after the earlier threads of this process. Raises OperationalError after WAIT_SECONDS."""
        writer = threading.Event()
        try:
            with self._writers_lock:
                self._writers.append(writer)
                self._writers[0].set()
            if not writer.wait(0 if self._is_stalled else WAIT_SECONDS):
                self._is_stalled = True
                raise self._timeout()
            self._is_stalled = False
            yield
        finally:
            with self._writers_lock:
                self._writers.remove(writer)
                if self._writers:
                    self._writers[0].set()

    @contextmanager
    def file_lock(self, deadline: float) -> Iterator[None]:
        """Within a turn, run a block while no other process does. Raises OperationalError at the monotonic time `deadline`."""
        with ExitStack() as until_done:
            with suppress(OSError):  # If the directory is missing or full, let SQLite report that.
                descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT, 0o666)
                # The lock is released when the file is closed, and therefore also when the process dies.
                until_done.callback(os.close, descriptor)
                if not self._lock(descriptor, deadline):
                    raise self._timeout()
            yield

    def _lock(self, descriptor: int, deadline: float) -> bool:
        """Return whether the file was locked in time. `flock` has no timeout, so a helper thread does the waiting."""
        with suppress(BlockingIOError):
            lock_file(descriptor, wait=False)
            return True
        if self._helper is not None and self._helper.is_alive():  # It still waits for an earlier writer, which has timed out.
            return False
        # A duplicate descriptor shares the lock, and stays valid if the writer gives up and closes its own.
        self._helper = threading.Thread(target=_lock_and_close, args=(os.dup(descriptor),), name="sqlite write lock", daemon=True)
        self._helper.start()
        self._helper.join(max(0.0, deadline - time.monotonic()))
        return not self._helper.is_alive()

    def _timeout(self) -> OperationalError:
        return OperationalError(f"the database is locked: other writers have held {self._path} for {WAIT_SECONDS:g} s")


def _lock_and_close(duplicate: int) -> None:
    """Wait for the lock. It stays with the writer's descriptor, or is released here if the writer has closed that."""
    with suppress(OSError):
        lock_file(duplicate)
    os.close(duplicate)


class _Postponed(threading.local):
    callbacks: list[Callable[[], object]] | None = None  # What `after_unlock` has got; None while the thread is outside the lock.


_queues: dict[str, _Queue] = {}
_postponed = _Postponed()


@contextmanager
def write_lock(using: str | None = None) -> Iterator[None]:
    """Hold the write lock around a transaction that writes. For other databases and nested transactions this does nothing.

    The transaction's `on_commit` callbacks run under the lock, and so in the order of the commits; see also `after_unlock`.
    Raises OperationalError if the lock does not become free within WAIT_SECONDS.
    """
    connection = connections[using or DEFAULT_DB_ALIAS]
    database = str(connection.settings_dict["NAME"])
    if connection.vendor != "sqlite" or connection.in_atomic_block or not os.path.isabs(database):
        yield
        return
    queue = _queues.get(database) or _queues.setdefault(database, _Queue(f"{database}-turn"))
    deadline = time.monotonic() + WAIT_SECONDS
    with _postponing(), queue.turn(), queue.file_lock(deadline):
        yield


def after_unlock(callback: Callable[[], object]) -> None:
    """Call a function when this thread has released its write lock, or at once if it holds none.

    Pass to it what follows a commit in no particular order, such as a call to Valkey, so that other writers do not wait for that.
    """
    if _postponed.callbacks is None:
        callback()
    else:
        _postponed.callbacks.append(callback)


@contextmanager
def _postponing() -> Iterator[None]:
    """Run the callbacks of `after_unlock` when the block ends. An exception does not drop them: it may have followed a commit."""
    callbacks: list[Callable[[], object]] = []
    outer_callbacks, _postponed.callbacks = _postponed.callbacks, callbacks
    try:
        yield
    finally:
        _postponed.callbacks = outer_callbacks
        for callback in callbacks:
            after_unlock(callback)  # The thread may still hold the lock of another database.
