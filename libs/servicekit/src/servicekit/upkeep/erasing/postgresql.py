"""Removes what a PostgreSQL database still has of deleted rows, as far as its owner can: dead tuples, and samples in statistics.

Plain VACUUM frees the space of dead tuples and leaves their bytes, so tables with texts are rewritten by VACUUM FULL. That locks
a table, and is given up before a waiting request would be refused. Leaves out: the WAL, which belongs to the superuser.
"""

from functools import partial
from typing import Any

from django.db import OperationalError, connection

from servicekit.upkeep.erasing.waiting import READERS, READERS_SECONDS, wait_until

# Requests queue behind a rewrite, also while it waits for its lock. They give up after 10 s.
LOCK_MS, REWRITE_MS = 200, 3000
LOCK_NOT_AVAILABLE, QUERY_CANCELED = "55P03", "57014"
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
    for table in tables:
        _ask(f"ANALYZE {table}")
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
    failures: list[str] = []
    wait_until(partial(_has_had_its_lock, statement, failures), READERS_SECONDS, READERS)
    return QUERY_CANCELED not in failures


def _has_had_its_lock(statement: str, failures: list[str]) -> bool:
    _ask(f"SET lock_timeout = {LOCK_MS}; SET statement_timeout = {REWRITE_MS}")
    try:
        _ask(statement)
    except OperationalError as error:
        failures.append(getattr(error.__cause__, "sqlstate", ""))
        if failures[-1] not in (LOCK_NOT_AVAILABLE, QUERY_CANCELED):
            raise
        return failures[-1] == QUERY_CANCELED
    finally:
        _ask("RESET lock_timeout; RESET statement_timeout")
    return True
