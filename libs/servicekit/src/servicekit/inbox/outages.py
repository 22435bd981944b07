"""Tells a database outage, which the consumer waits out, from an error that an event has caused.

The exception's class is not enough: the drivers of SQLite and PostgreSQL raise OperationalError also for bad data, such as an
integer overflow or a value that is too large for an index. So this module goes by the error code.
"""

import re
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from django.db import Error, InterfaceError, OperationalError, connections

from servicekit.consuming.positions import DependencyDown

# https://www.sqlite.org/rescode.html
_SQLITE = frozenset(
    f"SQLITE_{name}" for name in ("BUSY", "LOCKED", "FULL", "IOERR", "CANTOPEN", "READONLY", "PROTOCOL", "CORRUPT", "NOTADB")
)
# Beginnings of SQLSTATEs (PostgreSQL's Appendix A): a lost connection, a standby, a conflict with another transaction, a full
# disk or memory, too many connections, a lock timeout, a shutdown, an I/O error.
_POSTGRESQL = ("08", "25006", "40001", "40003", "40P01", "530", "531", "532", "533", "55P03", "57P", "58")
_QUERY_CANCELED = "57014"
# For errors without a code: waiting does not fix a wrong name in a statement.
MISTAKE = re.compile("no such|has no column|syntax error")


def is_outage(error: Error, *, of_handler: bool) -> bool:
    """Return whether waiting may help. `of_handler` says that a handler raised the error.

    A statement timeout in a handler is the event's fault, whereas one in the inbox's own statements counts as an outage.
    """
    cause = error.__cause__
    if isinstance(cause, sqlite3.Error):
        # An extended code, such as SQLITE_IOERR_WRITE, begins with its primary one.
        return "_".join(getattr(cause, "sqlite_errorname", "").split("_")[:2]) in _SQLITE
    # psycopg calls the code `sqlstate`, and psycopg2 calls it `pgcode`.
    if state := getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None):
        return str(state).startswith(_POSTGRESQL) or (state == _QUERY_CANCELED and not of_handler)
    # Without a code, the error comes from the driver and not from a server.
    if isinstance(error, InterfaceError):
        return "connection" in str(error)
    return isinstance(error, OperationalError) and not MISTAKE.search(str(error))


def close_broken_connections() -> None:
    """Let Django reconnect where a handler has caught the error of a lost connection, as it does between two requests."""
    for connection in connections.all(initialized_only=True):
        if connection.errors_occurred and connection.connection is not None and not connection.in_atomic_block:
            if connection.is_usable():
                connection.errors_occurred = False
            else:
                connection.close()


@contextmanager
def guarded(is_in_handler: Callable[[], bool] = lambda: False) -> Iterator[None]:
    """Turn a database outage into DependencyDown, which pauses the consumer. Use it around a transaction, never inside one."""
    try:
        yield
    except Error as error:
        if not is_outage(error, of_handler=is_in_handler()):
            raise
        # The error does not tell which database has failed. Django reconnects at the next query.
        connections.close_all()
        raise DependencyDown(f"the database: {error}") from error
