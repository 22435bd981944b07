"""Takes a backup's snapshot of an SQLite database without importing Django (ADR 0047).

The readers of all services must keep their snapshots open at once. Without Django, those that wait for their turn take little
memory. `servicekit.upkeep.snapshots` takes the same snapshot with Django, and lets Django adopt this one.
"""

import os
import signal
import sqlite3
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn
from urllib.parse import unquote

from tinykraft_wire.client.file_lock import lock_file

from servicekit.runtime import snapshot_orders

URL_PREFIX = "sqlite:///"
WAIT_SECONDS = 10  # For the writers' queue, and for SQLite's own lock. After it, the backup tries again.


@dataclass(frozen=True)
class Snapshot:
    database: sqlite3.Connection  # Its open read transaction is the snapshot.
    next_order: str  # The backup's first order that needs Django.


def take_and_wait() -> Snapshot | None:
    """Follow the backup's orders until it wants the rows. Return None at once unless DATABASE_URL names an SQLite file.

    Call it in the main thread. It exits the process with SQLite's message if the database cannot be read.
    """
    url = os.environ.get("DATABASE_URL", "")
    path = Path(unquote(url.removeprefix(URL_PREFIX)))
    if not url.startswith(URL_PREFIX) or not path.is_file():
        return None
    try:
        database = _connect(path)
        migrations_table = database.execute("SELECT name FROM sqlite_master WHERE name = 'django_migrations'").fetchall()
        next_order = snapshot_orders.follow(lambda: _holding(database, path), is_migrated=bool(migrations_table))
    except sqlite3.Error as error:
        sys.exit(str(error))
    return Snapshot(database, next_order)


def _connect(path: Path) -> sqlite3.Connection:
    """Open a connection like Django's, whose conversion of times and booleans needs `detect_types`."""
    detect_types = sqlite3.PARSE_DECLTYPES | sqlite3.PARSE_COLNAMES
    database = sqlite3.connect(path, timeout=WAIT_SECONDS, isolation_level=None, detect_types=detect_types)
    database.execute("PRAGMA fullfsync=ON")  # The last connection to close runs a checkpoint, which on macOS needs this.
    database.execute("PRAGMA journal_mode=WAL")  # A restored database has no WAL yet, so a reader would block its writers.
    return database


@contextmanager
def _holding(database: sqlite3.Connection, path: Path) -> Iterator[None]:
    database.rollback()  # Ends the snapshot of an earlier attempt.
    try:
        # `gate` writes nothing, and closing it releases its lock.
        with _turn_among_writers(path), closing(_connect(path)) as gate:
            gate.execute("BEGIN IMMEDIATE")
            database.execute("BEGIN")
            database.execute("SELECT count(*) FROM sqlite_master").fetchall()  # A snapshot begins only with the first read.
            yield
    except sqlite3.OperationalError as error:
        if "locked" not in str(error):
            raise
        raise snapshot_orders.Busy from error


@contextmanager
def _turn_among_writers(path: Path) -> Iterator[None]:
    """Wait in the queue of `db.sqlite_lock`, whose writers would otherwise keep overtaking. Raises Busy after WAIT_SECONDS."""

    def give_up(*_: object) -> NoReturn:
        raise snapshot_orders.Busy

    signal.signal(signal.SIGALRM, give_up)  # `flock` has no timeout, but a signal interrupts it.
    with ExitStack() as until_done:
        with suppress(OSError):  # Without the queue, as on a full disk, SQLite's own lock still applies.
            file = until_done.enter_context(path.with_name(f"{path.name}-turn").open("a"))
            signal.alarm(WAIT_SECONDS)
            try:
                lock_file(file.fileno())
            finally:
                signal.alarm(0)
        yield
