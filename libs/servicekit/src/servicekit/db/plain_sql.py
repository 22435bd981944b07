"""SQL as it is written, for the few queries that every view of a post makes, or an idle worker again and again.

The ORM builds a query's text anew each time, which costs several times as much as an index lookup. The text has to be the
same for SQLite and PostgreSQL. Values come as the driver has them, so a time is a text in one and a `datetime` in the other.
"""

from collections.abc import Collection
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections


def rows(sql: str, *values: Any, using: str = DEFAULT_DB_ALIAS) -> list[tuple[Any, ...]]:
    """Return the result of a query that has `%s` for each value. Raises DatabaseError if it fails."""
    with connections[using].cursor() as cursor:
        cursor.execute(sql, values)
        return list(cursor.fetchall())


def places(values: Collection[Any]) -> str:
    """What stands between the brackets of `IN ()` for these values. An empty list matches nothing."""
    return ", ".join(["%s"] * len(values)) or "NULL"
