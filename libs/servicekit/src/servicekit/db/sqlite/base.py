"""The backend that Django loads. In place of SQLite's checkpoint after a commit, it runs a safe one before the next write."""

import logging
import sqlite3
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

from django.db.backends.sqlite3 import base

from servicekit.db.sqlite import checkpoints

log = logging.getLogger(__name__)
# A long reader, such as a backup, keeps the WAL large. This pause between attempts keeps that from slowing every write.
PAUSE_SECONDS = 1.0


def _define_probe(database: sqlite3.Connection) -> None:
    """Define an unused SQL function. SQLite refuses to redefine one while a statement is active, which Python cannot ask."""
    database.create_function("servicekit_probe", 0, lambda: None)


class DatabaseWrapper(base.DatabaseWrapper):
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._paused_until = 0.0
        self.execute_wrappers.append(self._checkpoint_before_write)

    def get_new_connection(self, conn_params: dict[str, Any]) -> sqlite3.Connection:
        database: sqlite3.Connection = super().get_new_connection(conn_params)
        checkpoints.turn_off_automatic(database)
        _define_probe(database)
        self._path = Path(conn_params["database"])
        self._wal = checkpoints.wal_of(self._path)
        return database

    def _checkpoint_before_write(self, execute: Callable[..., Any], sql: str, *arguments: Any) -> Any:
        """Wrap each statement. A write begins with BEGIN, or is a single statement outside a transaction."""
        may_begin_write = not self.connection.in_transaction and not sql.startswith("SELECT")
        if may_begin_write and self._is_checkpoint_due() and not self._is_iterating():
            self._checkpoint()
        return execute(sql, *arguments)

    def _is_checkpoint_due(self) -> bool:
        if time.monotonic() < self._paused_until:
            return False
        try:
            return self._wal.stat().st_size > checkpoints.WAL_BYTES
        except OSError:  # The database is in memory, or in another journal mode.
            return False

    def _is_iterating(self) -> bool:
        """Whether a query still has unread rows, as in a loop over `QuerySet.iterator()`.

        The checkpoint's commit would outdate that query's snapshot, and SQLite would then refuse this connection's writes.
        """
        try:
            _define_probe(self.connection)
        except sqlite3.OperationalError:
            return True
        return False

    def _checkpoint(self) -> None:
        try:
            with closing(checkpoints.connect(self._path)) as database:
                checkpoints.checkpoint(database, self._path, "PASSIVE")
        except (sqlite3.Error, OSError) as error:
            # As with SQLite's own checkpoints, the commits are safe in the WAL, and a later write tries again.
            log.debug("the checkpoint of %s has failed: %s", self._path, error)
        self._paused_until = time.monotonic() + PAUSE_SECONDS
