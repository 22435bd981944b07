"""Takes a backup's snapshot of an SQLite database without importing Django (ADR 0047).

A snapshot is an open read transaction. So that those of all services show the same moment, `./board backup` starts one
`manage.py dump_rows` for each service, and sends all of them these commands on standard input:

1. `hold`: block the database's writers, and begin the read transaction (`_snapshot_with_writers_blocked`).
2. `release`: let the writers continue. If any service was too slow, the backup starts again with `hold`.
3. A command that reads the rows, to one service at a time. Only this needs Django, so the waiting processes take little memory.

`snapshot_orders` reads and answers the first two commands. `servicekit.upkeep.snapshots` then gives the connection to Django, and
takes the same snapshot of other databases.
"""

import os
import signal
import sqlite3
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import NoReturn
from urllib.parse import unquote

from tinykraft_wire.client.file_lock import lock_file

from servicekit.runtime import snapshot_orders

URL_PREFIX = "sqlite:///"
WAIT_SECONDS = 10  # For the writers' file lock, and for SQLite's own lock. After it, the backup tries again.


@dataclass(frozen=True)
class Snapshot:
    database: sqlite3.Connection  # Its open read transaction is the snapshot.
    next_order: str  # The backup's first command that reads the rows. It is no longer on standard input.


def take_and_wait() -> Snapshot | None:
    """Take a snapshot when the backup asks for one, and return it when the backup wants the rows.

    It returns None at once unless DATABASE_URL names an SQLite file.
    Call it in the main thread. It exits the process with SQLite's message if the database cannot be read.
    """
    path = _database_path()
    if path is None:
        return None
    try:
        database = _connect(path)
        on_hold = partial(_snapshot_with_writers_blocked, database, path)
        next_command = snapshot_orders.follow(on_hold, is_migrated=_is_migrated(database))
    except sqlite3.Error as error:
        sys.exit(str(error))
    return Snapshot(database, next_command)


def _database_path() -> Path | None:
    """Return the file that DATABASE_URL names, or None if that is no existing SQLite database."""
    url = os.environ.get("DATABASE_URL", "")
    path = Path(unquote(url.removeprefix(URL_PREFIX)))
    return path if url.startswith(URL_PREFIX) and path.is_file() else None


def _is_migrated(database: sqlite3.Connection) -> bool:
    return bool(database.execute("SELECT name FROM sqlite_master WHERE name = 'django_migrations'").fetchall())


def _connect(path: Path) -> sqlite3.Connection:
    """Open a connection like Django's, whose conversion of times and booleans needs `detect_types`."""
    detect_types = sqlite3.PARSE_DECLTYPES | sqlite3.PARSE_COLNAMES
    database = sqlite3.connect(path, timeout=WAIT_SECONDS, isolation_level=None, detect_types=detect_types)
    database.execute("PRAGMA fullfsync=ON")  # The last connection to close runs a checkpoint, which on macOS needs this.
    database.execute("PRAGMA journal_mode=WAL")  # A restored database has no WAL yet, so a reader would block its writers.
    return database


@contextmanager
def _snapshot_with_writers_blocked(database: sqlite3.Connection, path: Path) -> Iterator[None]:
    """Block the writers during the `with` block, and begin a snapshot that outlasts it. Raises Busy if they keep the lock."""
    database.rollback()  # Ends the snapshot of an earlier attempt.
    try:
        with _writers_file_lock(path), _sqlite_write_lock(path):
            database.execute("BEGIN")
            database.execute("SELECT count(*) FROM sqlite_master").fetchall()  # A snapshot begins only with the first read.
            yield
    except sqlite3.OperationalError as error:
        if "locked" not in str(error):
            raise
        raise snapshot_orders.Busy from error


@contextmanager
def _sqlite_write_lock(path: Path) -> Iterator[None]:
    """Hold SQLite's own write lock, in a second connection that writes nothing. Closing that connection releases the lock."""
    with closing(_connect(path)) as lock_holder:
        lock_holder.execute("BEGIN IMMEDIATE")
        yield


@contextmanager
def _writers_file_lock(path: Path) -> Iterator[None]:
    """Hold the file lock for which the service's writers queue (`db.sqlite_lock`). Raises Busy after WAIT_SECONDS.

    SQLite grants its own lock in no order, so without this one, busy writers could starve the backup.
    """

    def give_up(*_: object) -> NoReturn:
        raise snapshot_orders.Busy

    signal.signal(signal.SIGALRM, give_up)  # `flock` has no timeout, but a signal interrupts it.
    with ExitStack() as until_done:
        with suppress(OSError):  # Without the lock file, as on a full disk, SQLite's own lock still applies.
            file = until_done.enter_context(path.with_name(f"{path.name}-turn").open("a"))
            signal.alarm(WAIT_SECONDS)
            try:
                lock_file(file.fileno())
            finally:
                signal.alarm(0)
        yield
