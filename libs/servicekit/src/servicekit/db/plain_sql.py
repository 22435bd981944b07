"""Runs raw SQL, for the few hot queries where building the SQL in the ORM costs several times as much as running it.

It must work on SQLite and PostgreSQL. Values are not converted: a time is a string on SQLite, and a `datetime` on PostgreSQL.
"""

from collections.abc import Collection
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections
from django.utils import timezone


def rows(sql: str, *values: Any, using: str = DEFAULT_DB_ALIAS) -> list[tuple[Any, ...]]:
    """Return the result of a query that has `%s` for each value. Raises DatabaseError if it fails."""
    with connections[using].cursor() as cursor:
        cursor.execute(sql, values)
        return list(cursor.fetchall())


def execute(sql: str, *values: Any, using: str = DEFAULT_DB_ALIAS) -> int:
    """Run a statement that writes, and return how many rows it has changed. Raises DatabaseError if it fails."""
    with connections[using].cursor() as cursor:
        cursor.execute(sql, values)
        return int(cursor.rowcount)


def current_time(using: str = DEFAULT_DB_ALIAS) -> object:
    """Return the value that a DateTimeField with `auto_now_add` would store in this database."""
    return connections[using].ops.adapt_datetimefield_value(timezone.now())


def places(values: Collection[Any]) -> str:
    """Return the placeholders for these values in an `IN (...)` clause. An empty list matches nothing."""
    return ", ".join(["%s"] * len(values)) or "NULL"
