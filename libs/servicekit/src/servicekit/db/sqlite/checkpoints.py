"""Checkpoints, which copy SQLite's write-ahead log (WAL) into the database file, without SQLite's WAL-reset bug.

Once all of the WAL is copied, the next writer resets it: it writes from the beginning again. If that happens just as another
checkpoint begins, SQLite before 3.51.3 counts the following commits as copied, and loses them (its test/walrestart.test). No
mode is immune, because FULL, RESTART and TRUNCATE continue as PASSIVE if a writer is in their way.

Invariant: a checkpoint begins only while the WAL has a page that is not copied, so no writer can reset it. For that, one
checkpoint runs at a time, it commits a page first, and every connection that writes turns the automatic checkpoints off.
The checkpoint of the last connection to close is safe as it is, because it holds an exclusive lock on the database.
"""

import sqlite3
from pathlib import Path
from typing import Literal

from tinykraft_wire.client.file_lock import lock_file

# SQLite's busy timeout. It is short, because writers are blocked while a checkpoint waits for readers.
BUSY_SECONDS = 0.1
# A larger WAL is due for a checkpoint. This is about SQLite's own threshold of 1,000 pages.
WAL_BYTES = 4 * 1024 * 1024


def wal_of(path: Path) -> Path:
    """Return the WAL of this database file. SQLite keeps it beside the target of a symbolic link."""
    return Path(f"{path.resolve()}-wal")


def turn_off_automatic(database: sqlite3.Connection) -> None:
    """Leave this connection's checkpoints to `checkpoint`."""
    database.execute("PRAGMA wal_autocheckpoint=0")
    # A reset then shrinks the file to this size, so that its size shows whether a checkpoint is due.
    database.execute(f"PRAGMA journal_size_limit={WAL_BYTES}")


def connect(path: Path) -> sqlite3.Connection:
    """Open a connection for `checkpoint`."""
    database = sqlite3.connect(path, timeout=BUSY_SECONDS, isolation_level=None)
    try:
        database.execute("PRAGMA fullfsync=ON")  # On macOS, a checkpoint is not durable without it.
        turn_off_automatic(database)
    except sqlite3.Error:
        database.close()
        raise
    return database


def rewrite_first_page(database: sqlite3.Connection) -> None:
    """Make the open transaction write one page without changing any data."""
    version = database.execute("PRAGMA user_version").fetchone()[0]
    database.execute(f"PRAGMA user_version = {version}")


def checkpoint(database: sqlite3.Connection, path: Path, mode: Literal["PASSIVE", "TRUNCATE"]) -> None:
    """Copy as much of the WAL as its readers allow, or nothing while another checkpoint runs. `database` is from `connect`.

    Raises sqlite3.OperationalError if a writer is busy for BUSY_SECONDS, and OSError if the database has no WAL.
    """
    # Closing a file drops the process's POSIX locks on it. SQLite has none on the WAL, unlike on its other two files.
    with wal_of(path).open("rb") as wal:
        try:
            lock_file(wal.fileno(), wait=False)
        except BlockingIOError:
            return
        with database:
            database.execute("BEGIN IMMEDIATE")
            rewrite_first_page(database)
        database.execute(f"PRAGMA wal_checkpoint({mode})").fetchall()
