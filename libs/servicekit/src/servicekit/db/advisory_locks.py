"""PostgreSQL's advisory locks, held until the transaction ends. SQLite has one writer at a time, so nothing is done there."""

import hashlib
from collections.abc import Iterable

from django.db import DEFAULT_DB_ALIAS, OperationalError, connections, transaction

from servicekit.runtime.outages import sqlstate

LOCK_NOT_AVAILABLE = "55P03"  # PostgreSQL's code for an expired lock_timeout.


def lock(names: Iterable[str], *, shared: bool = False, using: str = DEFAULT_DB_ALIAS) -> None:
    """Wait for the locks with these names. They are hashed to 64-bit keys and sorted, so two calls cannot deadlock."""
    connection = connections[using]
    if connection.vendor != "postgresql":
        return
    keys = sorted({int.from_bytes(hashlib.blake2b(name.encode(), digest_size=8).digest(), signed=True) for name in names})
    function = "pg_advisory_xact_lock_shared" if shared else "pg_advisory_xact_lock"
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {function}(key) FROM unnest(%s::bigint[]) AS key", [keys])  # noqa: S608 - fixed names


def wait_for_holders(name: str, timeout_ms: int) -> None:
    """Wait until the present holders of a lock have ended, but no longer than the timeout. Call it outside a transaction."""
    connection = connections[DEFAULT_DB_ALIAS]
    if connection.vendor != "postgresql":
        return
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute("SELECT set_config('lock_timeout', %s, true)", [f"{timeout_ms}ms"])
            lock([name])
    except OperationalError as error:
        if sqlstate(error) != LOCK_NOT_AVAILABLE:
            raise
