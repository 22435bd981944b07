"""A write lock for an SQLite database, for which writers queue across threads and processes.

SQLite's own waiting writers retry after pauses, in no order, so at 50 writes a second some wait for seconds. Here they queue in
the kernel, for WAIT_SECONDS at most. The queue is only for fairness: SQLite's own lock still applies to a writer that skips it,
and `servicekit.db.sqlite.checkpoints` does not rely on it.
"""

import math
import os
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from django.db import DEFAULT_DB_ALIAS, OperationalError, connections
from tinykraft_wire.client.file_lock import lock_file

WAIT_SECONDS = 10.0  # The same as the lock timeout on PostgreSQL.


class _Queue:
    """This process's writers of one database. `flock` has no timeout, so a helper thread calls it for one writer at a time."""

    def __init__(self) -> None:
        self._head = threading.Lock()  # Held for the writer at the head of the queue, while its helper thread waits.
        self._head_since = math.inf  # Since when that writer has waited; infinite while none does.

    def lock(self, descriptor: int) -> bool:
        """Return whether the file was locked in time. Closing the file releases the lock, even if it was granted too late."""
        with suppress(BlockingIOError):
            lock_file(descriptor, wait=False)
            return True
        # Once one writer has timed out, the others fail at once, so that waiting writers cannot fill the server's thread pool.
        deadline = min(time.monotonic(), self._head_since) + WAIT_SECONDS
        if not self._head.acquire(timeout=max(0.0, deadline - time.monotonic())):
            return False
        self._head_since = time.monotonic()
        try:
            # A duplicate descriptor shares the lock, and stays valid if the caller gives up and closes its file.
            waiter = threading.Thread(target=self._wait, args=(os.dup(descriptor),), name="sqlite write lock", daemon=True)
            waiter.start()
        except (OSError, RuntimeError):
            self._leave()
            raise
        waiter.join(max(0.0, deadline - time.monotonic()))
        return not waiter.is_alive()

    def _wait(self, duplicate: int) -> None:
        with suppress(OSError):
            lock_file(duplicate)
        os.close(duplicate)
        self._leave()

    def _leave(self) -> None:
        self._head_since = math.inf
        self._head.release()


_queues: dict[Path, _Queue] = {}


@contextmanager
def write_lock(using: str | None = None) -> Iterator[None]:
    """Hold the write lock around a transaction that writes. For other databases and nested transactions this does nothing.

    Raises OperationalError if the lock does not become free within WAIT_SECONDS.
    """
    connection = connections[using or DEFAULT_DB_ALIAS]
    database = Path(str(connection.settings_dict["NAME"]))
    if connection.vendor != "sqlite" or connection.in_atomic_block or not database.is_absolute():
        yield
        return
    with ExitStack() as until_done:
        # The queue is a `flock` on the file DATABASE-turn. If its directory is missing or full, let SQLite report that.
        with suppress(OSError):
            file = until_done.enter_context(database.with_name(f"{database.name}-turn").open("a"))
            # The lock is released when the file is closed, and therefore also when the process dies.
            if not _queues.setdefault(database, _Queue()).lock(file.fileno()):
                raise OperationalError(f"the database is locked: other writers have held {file.name} for {WAIT_SECONDS:g} s")
        yield
