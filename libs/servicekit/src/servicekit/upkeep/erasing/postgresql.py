"""Removes what a PostgreSQL database still has of deleted rows, as far as its owner can: dead tuples, and samples in statistics.

Plain VACUUM frees the space of dead tuples and leaves their bytes, so tables with texts are rewritten by VACUUM FULL. That locks
a table, and is given up before a waiting request would be refused. Leaves out: the WAL, which belongs to the superuser.
"""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

from django.conf import settings
from django.db import OperationalError, connection

from servicekit.upkeep.erasing.waiting import READERS, READERS_SECONDS, wait_until

# Requests queue behind a rewrite, also while it waits for its lock. They give up after 10 s.
LOCK_MS, REWRITE_MS = 200, 3000
LOCK_NOT_AVAILABLE, QUERY_CANCELED = "55P03", "57014"
# A rewrite that was cancelled for a waiting request is tried again after a pause, in which the delayed requests finish.
TRIES_MAX, PAUSE_SECONDS = 3, 2.0
WATCH_SECONDS = 0.05
ANALYZE_MS = 600_000
_CANCEL_IF_BLOCKING = """
    SELECT pg_cancel_backend(%s::int) FROM pg_locks
    WHERE NOT granted AND waitstart < clock_timestamp() - %s::interval AND %s::int = ANY (pg_blocking_pids(pid)) LIMIT 1
"""
_TEXT_COLUMNS = """
    SELECT attrelid::regclass::text, quote_ident(attname), format_type(atttypid, atttypmod)
    FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid
    WHERE relkind = 'r' AND relnamespace = current_schema()::regnamespace AND attnum > 0
        AND atttypid = ANY ('{text,varchar,bytea,json,jsonb}'::regtype[])
"""
_OLDER_SNAPSHOTS = """
    SELECT 1 FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_type IS DISTINCT FROM 'autovacuum worker'
        AND age(backend_xmin) > age(%s::xid8::xid)
"""


def scrub() -> list[str]:
    """Returns what remains, in words. Raises NotErased if another transaction reads for too long."""
    columns = _ask(_TEXT_COLUMNS)
    tables = sorted({table for table, _, _ in columns})
    # ANALYZE blocks nobody, and on a large search index it can take longer than a request may.
    _ask(f"SET statement_timeout = {ANALYZE_MS}")
    for table in tables:
        _ask(f"ANALYZE {table}")
    _ask("RESET statement_timeout")
    for table, column, kind in columns:
        # ANALYZE keeps the statistics of an empty table. Setting a column's type drops them, also when it is the same type.
        if not _ask(f"SELECT 1 FROM {table} LIMIT 1"):  # noqa: S608 - PostgreSQL has quoted the name (regclass)
            _run_locked(f"ALTER TABLE {table} ALTER COLUMN {column} TYPE {kind}")
    # A rewrite copies the dead tuples that any open transaction can still see.
    now = _ask("SELECT pg_current_xact_id()::text")[0][0]
    wait_until(lambda: not _ask(_OLDER_SNAPSHOTS, now), READERS_SECONDS, READERS)
    large = [table for table in (*tables, "pg_statistic") if not _run_locked(f"VACUUM FULL {table}")]
    remains = [f"dead tuples of {table}, too large to be locked now; at a quiet hour: VACUUM FULL {table}" for table in large]
    return [*remains, "PostgreSQL's WAL; as its superuser: SELECT pg_switch_wal(); CHECKPOINT (with wal_recycle=off)"]


def _ask(statement: str, *values: str) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(statement, values or None)
        return list(cursor.fetchall()) if cursor.description else []


def _run_locked(statement: str) -> bool:
    """A statement that needs a table for itself; False when it takes too long."""
    for _ in range(TRIES_MAX):
        failures: list[str] = []
        _ask(f"SET lock_timeout = {LOCK_MS}; SET statement_timeout = {REWRITE_MS}")
        try:
            with _watching_waiters() as has_cancelled:
                wait_until(partial(_has_had_its_lock, statement, failures), READERS_SECONDS, READERS)
        finally:
            _ask("RESET lock_timeout; RESET statement_timeout")
        if QUERY_CANCELED not in failures or not has_cancelled.result():
            return QUERY_CANCELED not in failures
        time.sleep(PAUSE_SECONDS)
    return False


@contextmanager
def _watching_waiters() -> Iterator[Future[bool]]:
    """Cancel this connection's statement if it blocks another for PURGE_BLOCKING_SECONDS. The future tells whether it has."""
    pid, done = _ask("SELECT pg_backend_pid()::text")[0][0], threading.Event()
    with ThreadPoolExecutor(1) as pool:
        try:
            yield pool.submit(_cancel_if_blocking, pid, done)
        finally:
            done.set()


def _cancel_if_blocking(pid: str, done: threading.Event) -> bool:
    seconds = getattr(settings, "PURGE_BLOCKING_SECONDS", None)
    # Most statements end before this thread needs a connection of its own.
    if seconds is None or done.wait(seconds / 2):
        return False
    try:
        while not done.wait(WATCH_SECONDS):
            if _ask(_CANCEL_IF_BLOCKING, pid, f"{seconds} seconds", pid):
                return True
        return False
    finally:
        connection.close()


def _has_had_its_lock(statement: str, failures: list[str]) -> bool:
    try:
        _ask(statement)
    except OperationalError as error:
        failures.append(getattr(error.__cause__, "sqlstate", ""))
        if failures[-1] not in (LOCK_NOT_AVAILABLE, QUERY_CANCELED):
            raise
        return failures[-1] == QUERY_CANCELED
    return True
