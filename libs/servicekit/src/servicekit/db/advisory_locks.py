"""PostgreSQL's advisory locks, held until the transaction ends. SQLite has one writer at a time, so nothing is done there."""

import hashlib
from collections.abc import Iterable

from django.db import DEFAULT_DB_ALIAS, connections


def lock(names: Iterable[str], *, shared: bool = False, using: str = DEFAULT_DB_ALIAS) -> None:
    """Wait for the locks with these names. They are hashed to 64-bit keys and sorted, so two calls cannot deadlock."""
    connection = connections[using]
    if connection.vendor != "postgresql":
        return
    keys = sorted({int.from_bytes(hashlib.blake2b(name.encode(), digest_size=8).digest(), signed=True) for name in names})
    function = "pg_advisory_xact_lock_shared" if shared else "pg_advisory_xact_lock"
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {function}(key) FROM unnest(%s::bigint[]) AS key", [keys])  # noqa: S608 - fixed names
