"""Finds the sessions, replication slots and readers that keep deleted rows in a database's files, so that erasing can wait.

PostgreSQL keeps a deleted row until its vacuum horizon has passed the deletion (`ComputeXidHorizons` in procarray.c). The queries
use only columns that every role may read.
"""

from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from servicekit.db.plain_sql import rows

# `age(x) > age(%s::xid)` means that x is older than the given transaction. A snapshot (backend_xmin) keeps rows in its own
# database, or in all if it is a WAL sender's (datname is null). A transaction that has written (backend_xid) also keeps rows in
# all databases, since every new snapshot begins at its id. A plain VACUUM keeps nothing, and is left out.
_SESSIONS = """
    SELECT pid, usename, datname, application_name FROM pg_stat_activity
    WHERE pid <> pg_backend_pid() AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
        AND (age(backend_xid) > age(%s::xid)
            OR age(backend_xmin) > age(%s::xid) AND coalesce(datname = current_database(), true))
    ORDER BY greatest(age(backend_xid), age(backend_xmin)) DESC
"""
_PREPARED = "SELECT gid, database FROM pg_prepared_xacts WHERE age(transaction) > age(%s::xid)"
_SLOTS = """
    SELECT slot_name, active FROM pg_replication_slots WHERE age(xmin) > age(%s::xid) OR %s AND age(catalog_xmin) > age(%s::xid)
"""
_STOPPED_SLOTS = """
    SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT active AND restart_lsn < %s::pg_lsn
"""
# PostgreSQL 16 and later do not have this setting. The argument `true` then yields null instead of an error.
_DEFERRED = "SELECT 1 WHERE current_setting('vacuum_defer_cleanup_age', true)::int > age(%s::xid)"
_LOCKERS = """
    SELECT DISTINCT pid, usename, datname, application_name FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE granted AND datname = current_database() AND relation = %s::regclass AND pid <> pg_backend_pid()
"""
# The bytes of SQLite's WAL index that readers lock: https://www.sqlite.org/walformat.html#wal_locks
_READ_LOCK_BYTES = range(123, 128)


class Holder(NamedTuple):
    """Something that prevents erasing, with the remedy in `description`. An active one usually ends by itself."""

    description: str
    is_active: bool


def of_deleted_rows(xid: str, *, is_catalog: bool) -> list[Holder]:
    """Return what keeps the rows that were deleted before the transaction `xid`. Logical slots count only if `is_catalog`."""
    holders = [_session(*row) for row in rows(_SESSIONS, xid, xid)]
    holders += [_slot(*row) for row in rows(_SLOTS, xid, is_catalog, xid)]
    for name, database in rows(_PREPARED, xid):
        description = f"the prepared transaction {name!r} in the database {database} (commit it or roll it back)"
        holders.append(Holder(description, is_active=False))
    if rows(_DEFERRED, xid):
        holders.append(Holder("the setting vacuum_defer_cleanup_age (set it to 0)", is_active=False))
    return holders


def of_wal(position: str) -> list[Holder]:
    """Return the slots of stopped standbys that keep the WAL before `position`. Those standbys have the deleted rows too."""
    return [_slot(name, is_active=False) for (name,) in rows(_STOPPED_SLOTS, position)]


def of_locks(table: str) -> list[Holder]:
    """Return the other sessions that have a lock on the table."""
    return [_session(*row) for row in rows(_LOCKERS, table)]


def _session(pid: int, role: str | None, database: str | None, application: str) -> Holder:
    if database is None:
        return Holder(f"a query on the standby {application!r}, whose WAL sender is process {pid} (end that query)", True)
    who = f"the role {role}" if role else "autovacuum"
    return Holder(f"an open transaction of {who} in the database {database} (end it: SELECT pg_terminate_backend({pid}))", True)


def _slot(name: str, is_active: bool) -> Holder:
    if is_active:
        return Holder(f"the replication slot {name} (end the long query on its standby, or let its subscriber catch up)", True)
    remedy = f"start its standby or subscriber, or SELECT pg_drop_replication_slot('{name}')"
    return Holder(f"the unused replication slot {name} ({remedy})", is_active=False)


def sqlite_readers(path: Path) -> list[int]:
    """Return the ids of the processes that are reading an SQLite database. It is empty on other systems than Linux."""
    with suppress(OSError, ValueError):
        inode = path.with_name(f"{path.name}-shm").stat().st_ino
        # Each line ends with the process, device:inode, and the first and the last byte (proc_locks(5)).
        locks = [line.split()[-4:] for line in Path("/proc/locks").read_text().splitlines()]
        pids = {int(pid) for pid, file, start, _ in locks if file.endswith(f":{inode}") and int(start) in _READ_LOCK_BYTES}
        return sorted(pids)
    return []
