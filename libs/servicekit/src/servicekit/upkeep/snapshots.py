"""Takes a snapshot of a service's database at the same moment as those of the other services, for a backup (ADR 0047).

Each service blocks its writers (`writers_held`) and opens a read transaction (`begin`). When all have done so, the writers are
released. The transactions all began while nothing could change, so they see the same moment, however long they read.
"""

import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager

from django.db import DEFAULT_DB_ALIAS, connection, connections
from django.db.backends.sqlite3._functions import register as register_functions  # type: ignore[import-untyped]

from servicekit.db.sqlite_lock import write_lock

# How long to wait for the outbox table's lock. It is below PostgreSQL's deadlock_timeout, so a deadlock aborts no writer.
LOCK_WAIT_MS = 500
OUTBOX = "outbox_event"


@contextmanager
def writers_held() -> Iterator[None]:
    """Block the commits that publish an event to other services. Raises OperationalError if writers stay busy."""
    # `gate` is a second connection, whose closing releases its lock. `write_lock` queues with SQLite's other writers.
    with write_lock(), closing(connections.create_connection(DEFAULT_DB_ALIAS)) as gate, gate.cursor() as cursor:
        if gate.vendor == "sqlite":
            cursor.execute("BEGIN IMMEDIATE")
        elif OUTBOX in gate.introspection.table_names(cursor):
            # Events are inserted into the outbox table, so only it is locked. Locking all tables could deadlock with the writers.
            cursor.execute(f"BEGIN; SET LOCAL lock_timeout = {LOCK_WAIT_MS}; LOCK TABLE {OUTBOX} IN SHARE MODE")
        yield


def adopt(database: sqlite3.Connection) -> None:
    """From now on this thread's queries use this connection, and see the snapshot that `runtime.sqlite_snapshot` has taken."""
    # Django sets up a connection of its own first. Doing that to the snapshot's connection would end its transaction.
    connection.ensure_connection()
    connection.connection.close()
    register_functions(database)  # Lookups such as `__date` need Django's SQL functions.
    connection.connection = database


def begin() -> None:
    """From now on this thread's queries see the database as it is now. An earlier snapshot ends."""
    connection.close()
    with connection.cursor() as cursor:
        if connection.vendor == "sqlite":
            cursor.execute("BEGIN")
            cursor.execute("SELECT count(*) FROM sqlite_master")  # a snapshot begins only with the first read
        else:
            # No timeouts: this transaction idles while other databases are read, and while its output is consumed.
            cursor.execute("SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0")
            cursor.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
            cursor.execute("SELECT 1")
