"""`manage.py migrate`: Django's command under a lock, so that all replicas of a service may run it at once.

The lock is taken before Django reads which migrations are applied. It ends with the process that holds it, also after a crash.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from zlib import crc32

from django.core.management.base import CommandError
from django.core.management.commands import migrate
from django.db import Error, connections
from django.db.backends.base.base import BaseDatabaseWrapper
from tinykraft_wire.client.file_lock import lock_file

from servicekit.waiting import wait_until

LOCK_KEY = crc32(b"migrate")
WAIT_SECONDS = 3600.0
POLL_SECONDS = 0.2


class Command(migrate.Command):
    def handle(self, *args: Any, **options: Any) -> None:
        connection = connections[options["database"]]
        if options["plan"] or options["check_unapplied"]:
            super().handle(*args, **options)
            return
        lock = _advisory_lock if connection.vendor == "postgresql" else _file_lock
        with lock(connection) as try_lock:
            self._wait_for(try_lock)
            super().handle(*args, **options)

    def _wait_for(self, try_lock: Callable[[], bool]) -> None:
        """Poll for the lock. A blocked statement would hold a snapshot, and deadlock with CREATE INDEX CONCURRENTLY."""
        if try_lock():
            return
        self.stdout.write("Waiting for another process that is migrating this database.")
        self.stdout.flush()
        if not wait_until(try_lock, WAIT_SECONDS, POLL_SECONDS):
            raise CommandError(f"another `migrate` has not finished in {WAIT_SECONDS:.0f} s; wait for it or stop it, and retry")


@contextmanager
def _advisory_lock(connection: BaseDatabaseWrapper) -> Iterator[Callable[[], bool]]:
    def try_lock() -> bool:
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_try_advisory_lock(%s)", [LOCK_KEY])
            return bool(cursor.fetchone()[0])

    connection.ensure_connection()
    try:
        yield try_lock
    finally:
        # A broken connection has lost its locks already.
        with suppress(Error), connection.cursor() as cursor:
            cursor.execute("SELECT pg_advisory_unlock(%s)", [LOCK_KEY])


@contextmanager
def _file_lock(connection: BaseDatabaseWrapper) -> Iterator[Callable[[], bool]]:
    database = Path(connection.settings_dict["NAME"])
    # A database in memory belongs to one process, and Django reports a missing or read-only directory itself.
    if not database.is_absolute() or not os.access(database.parent, os.W_OK):
        yield lambda: True
        return

    def try_lock() -> bool:
        try:
            lock_file(file.fileno(), wait=False)
        except BlockingIOError:
            return False
        return True

    with Path(f"{database}-migrate.lock").open("ab") as file:
        yield try_lock
