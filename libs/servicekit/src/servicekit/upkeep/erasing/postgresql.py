"""Erases what a PostgreSQL database still has of deleted rows: dead tuples, and samples in the planner's statistics.

Plain VACUUM leaves the bytes of dead tuples, so tables with texts are rewritten by VACUUM FULL. That locks a table, and is
aborted before a waiting request would fail. The WAL stays: only a superuser can erase it. `scrub` returns only when the catalog
shows that every table was rewritten without the rows deleted before the call.
"""

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

from django.conf import settings
from django.db import OperationalError, connection

from servicekit.runtime.postgresql_errors import LOCK_NOT_AVAILABLE, QUERY_CANCELED, sqlstate
from servicekit.upkeep.erasing import holders
from servicekit.upkeep.erasing.waiting import POLL_SECONDS, READERS_SECONDS, NotErased, wait_until

# The lock_timeout and statement_timeout of a rewrite. Both are short, since requests queue behind it, and give up after 10 s.
LOCK_MS, REWRITE_MS = 200, 3000
# A rewrite that was cancelled for a waiting request is tried again after a pause, in which the delayed requests finish.
TRIES_MAX, PAUSE_SECONDS = 3, 2.0
WATCH_SECONDS = 0.05
ANALYZE_MS = 600_000
# A holder is a session or replication slot that keeps deleted rows. An inactive one gets this long: its standby may restart.
INACTIVE_SECONDS = 15.0
NAMED_HOLDERS_MAX = 5
# Cancels the statement of the given process if another session has waited for it longer than the given interval.
_CANCEL_IF_BLOCKING = """
    SELECT pg_cancel_backend(%s::int) FROM pg_locks
    WHERE NOT granted AND waitstart < clock_timestamp() - %s::interval AND %s::int = ANY (pg_blocking_pids(pid)) LIMIT 1
"""
# Lists the table, name and type of each column that can hold text.
_TEXT_COLUMNS = """
    SELECT attrelid::regclass::text, quote_ident(attname), format_type(atttypid, atttypmod)
    FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid
    WHERE relkind = 'r' AND relnamespace = current_schema()::regnamespace AND attnum > 0
        AND atttypid = ANY ('{text,varchar,bytea,json,jsonb}'::regtype[])
"""
# Returns a table's file number, which a rewrite changes, and whether the rows deleted before the given transaction are gone.
# VACUUM FULL drops the rows deleted before its horizon (the oldest transaction still needed), and stores that in relfrozenxid.
_FILE_AND_HORIZON = "SELECT pg_relation_filenode(oid), age(relfrozenxid) <= age(%s::xid) FROM pg_class WHERE oid = %s::regclass"
_STATISTICS = "pg_statistic"  # the planner's statistics, which hold sample values of columns


def scrub() -> list[str]:
    """Erase the deleted rows, and return a description of what the database's owner has no right to erase.

    Raises NotErased, which names the cause, if something holds the rows for too long or a table cannot be rewritten.
    """
    columns = _query(_TEXT_COLUMNS)
    tables = sorted({table for table, _, _ in columns})
    wal_position = _query("SELECT pg_current_wal_flush_lsn()::text")[0][0]
    # ANALYZE replaces the samples in the statistics. It blocks nobody, and may be slow on a large table, so it gets more time.
    with _timeouts(statement_timeout=ANALYZE_MS):
        for table in tables:
            _query(f"ANALYZE {table}")
    slow_tables = set()
    for table, column, column_type in columns:
        # ANALYZE keeps the statistics of an empty table. Setting a column's type drops them, also when it is the same type.
        is_empty = not _query(f"SELECT 1 FROM {table} LIMIT 1")  # noqa: S608 - PostgreSQL has quoted the name (regclass)
        if is_empty and not _run_on(table, f"ALTER TABLE {table} ALTER COLUMN {column} TYPE {column_type}"):
            slow_tables.add(table)
    xid = _query("SELECT pg_current_xact_id()::xid::text")[0][0]  # all rows to erase were deleted before this transaction
    slow_tables |= {table for table in (*tables, _STATISTICS) if not _rewrite(table, xid)}
    if slow_tables:
        raise NotErased(
            f"deleted rows are still in {', '.join(sorted(slow_tables))}, which cannot be rewritten in the time that requests "
            "may wait; purge at a quiet hour with BOARD_PURGE_LOCK_SECONDS=600"
        )
    _wait_for(partial(holders.of_wal, wal_position), "the WAL")
    return ["PostgreSQL's WAL; as its superuser: SELECT pg_switch_wal(); CHECKPOINT (with wal_recycle=off)"]


def _rewrite(table: str, xid: str) -> bool:
    """Rewrite a table without the rows that were deleted before the transaction `xid`. Return False if that takes too long."""
    # Retry, because a new holder, such as a standby that connects, can appear between the wait and the rewrite.
    for _ in range(TRIES_MAX):
        _wait_for(partial(holders.of_deleted_rows, xid, is_catalog=table == _STATISTICS), table)
        ((old_file, _),) = _query(_FILE_AND_HORIZON, xid, table)
        if not _run_on(table, f"VACUUM FULL {table}"):
            return False
        ((new_file, is_erased),) = _query(_FILE_AND_HORIZON, xid, table)
        if new_file == old_file:
            # PostgreSQL skips the table with a mere warning.
            raise NotErased(f"deleted rows are still in {table}, which this role may not vacuum; make it the database's owner")
        if is_erased:
            return True
        time.sleep(PAUSE_SECONDS)
    raise NotErased(f"deleted rows are still in {table}, because VACUUM FULL keeps them; see pg_stat_activity for old snapshots")


def _wait_for(find_holders: Callable[[], list[holders.Holder]], place: str) -> None:
    """Wait until nothing holds the deleted rows. Raises NotErased, which names the holders, when the time is over."""
    began = time.monotonic()
    while row_holders := find_holders():
        timeout = READERS_SECONDS if all(holder.is_active for holder in row_holders) else min(INACTIVE_SECONDS, READERS_SECONDS)
        if time.monotonic() - began >= timeout:
            raise NotErased(f"deleted rows are still in {place}, held by {_describe(row_holders)}")
        time.sleep(POLL_SECONDS)


def _describe(row_holders: list[holders.Holder]) -> str:
    return " and by ".join(holder.description for holder in row_holders[:NAMED_HOLDERS_MAX])


def _query(statement: str, *values: str) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(statement, values or None)
        return list(cursor.fetchall()) if cursor.description else []


@contextmanager
def _timeouts(**milliseconds: int) -> Iterator[None]:
    """Change timeouts for the block, then set the old values. Behind a connection pooler, RESET would not restore them."""
    previous_values = {name: _query("SELECT current_setting(%s)", name)[0][0] for name in milliseconds}
    try:
        for name, value in milliseconds.items():
            _query("SELECT set_config(%s, %s, false)", name, str(value))
        yield
    finally:
        for name, value in previous_values.items():
            _query("SELECT set_config(%s, %s, false)", name, value)


def _run_on(table: str, statement: str) -> bool:
    """Like `_run_locked`, but the error names the table and who has locked it."""
    try:
        return _run_locked(statement)
    except NotErased as error:
        lockers = _describe(holders.of_locks(table)) or "other transactions, running or prepared (see pg_locks)"
        raise NotErased(f"deleted rows are still in {table}, which is kept locked by {lockers}") from error


def _run_locked(statement: str) -> bool:
    """Run a statement that locks a table exclusively. Return False if it takes too long; raise NotErased if it gets no lock."""
    allowed_ms = _allowed_seconds() * 1000 if _allowed_seconds() else REWRITE_MS
    for _ in range(TRIES_MAX):
        failures: list[str] = []
        with _timeouts(lock_timeout=LOCK_MS, statement_timeout=allowed_ms), _watching_waiters() as has_cancelled:
            wait_until(partial(_try_statement, statement, failures), READERS_SECONDS, "the table stays locked")
        if QUERY_CANCELED not in failures:
            return True
        if not has_cancelled.result():  # It has hit statement_timeout. Only a cancellation for a waiting request is retried.
            return False
        time.sleep(PAUSE_SECONDS)
    return False


def _allowed_seconds() -> int:
    """Return for how long the operator lets a rewrite block requests, or 0 if it has to give way to them."""
    return getattr(settings, "PURGE_LOCK_SECONDS", 0)


@contextmanager
def _watching_waiters() -> Iterator[Future[bool]]:
    """Cancel this connection's statement if it blocks another for PURGE_BLOCKING_SECONDS. The future tells whether it has."""
    pid, done = _query("SELECT pg_backend_pid()::text")[0][0], threading.Event()
    with ThreadPoolExecutor(1) as pool:
        try:
            yield pool.submit(_cancel_if_blocking, pid, done)
        finally:
            done.set()


def _cancel_if_blocking(pid: str, done: threading.Event) -> bool:
    seconds = getattr(settings, "PURGE_BLOCKING_SECONDS", None)
    # Nothing is cancelled without that setting, or if the operator allows blocking. The first wait spares this thread a
    # database connection of its own, because most statements end within it.
    if seconds is None or _allowed_seconds() or done.wait(seconds / 2):
        return False
    try:
        while not done.wait(WATCH_SECONDS):
            if _query(_CANCEL_IF_BLOCKING, pid, f"{seconds} seconds", pid):
                return True
        return False
    finally:
        connection.close()


def _try_statement(statement: str, failures: list[str]) -> bool:
    """Run the statement. Return whether it got its lock, even if it was cancelled later. Add any SQLSTATE to `failures`."""
    try:
        _query(statement)
    except OperationalError as error:
        failures.append(sqlstate(error))
        if failures[-1] not in (LOCK_NOT_AVAILABLE, QUERY_CANCELED):
            raise
        return failures[-1] == QUERY_CANCELED
    return True
