"""Takes a snapshot of a service's database at the same moment as those of the other services, for a backup (ADR 0047).

Each service blocks its writers and opens a read transaction. When all have done so, the writers are released. No database has
changed since its transaction began, so all readers see the same moment, however long they read.
"""

from collections.abc import Iterator
from contextlib import closing, contextmanager

from django.db import DEFAULT_DB_ALIAS, connection, connections

from servicekit.db.sqlite_lock import write_lock

# For a lock of PostgreSQL, behind which writers queue. Shorter than its deadlock_timeout, so that no writer is ever aborted.
LOCK_WAIT_MS = 500
OUTBOX = "outbox_event"


@contextmanager
def writers_held() -> Iterator[None]:
    """In this block nothing is committed that another service could depend on. Raises OperationalError if writers stay busy."""
    with write_lock(), closing(connections.create_connection(DEFAULT_DB_ALIAS)) as gate, gate.cursor() as cursor:
        if gate.vendor == "sqlite":
            cursor.execute("BEGIN IMMEDIATE")
        elif OUTBOX in gate.introspection.table_names(cursor):
            # Every such change writes an event. Locks on all tables would deadlock with writers, which take them in any order.
            cursor.execute(f"BEGIN; SET LOCAL lock_timeout = {LOCK_WAIT_MS}; LOCK TABLE {OUTBOX} IN SHARE MODE")
        yield


def begin() -> None:
    """From now on this thread's queries see the database as it is now. An earlier snapshot ends."""
    connection.close()
    with connection.cursor() as cursor:
        if connection.vendor == "sqlite":
            cursor.execute("BEGIN")
            cursor.execute("SELECT count(*) FROM sqlite_master")
        else:
            # The reader waits while the other databases are read, and for whoever takes its output.
            cursor.execute("SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0")
            cursor.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
            cursor.execute("SELECT 1")
