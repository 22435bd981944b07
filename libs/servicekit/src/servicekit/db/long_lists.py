"""Lets an `__in` filter take a list of any length.

Django binds one variable for each value, and SQLite refuses a statement with more than 32,766. Debian's and Ubuntu's builds allow
more, which hides the fault from a developer. PostgreSQL needs no help, because psycopg writes the values into the statement.
"""

import json
from collections.abc import Collection

from django.db import connection
from django.db.models.expressions import RawSQL

_VARIABLES_MAX = 1000  # For one list, so that a statement can have several.


def long_list(values: Collection[int] | Collection[str]) -> Collection[int] | Collection[str] | RawSQL:
    """Return the value for an `__in` filter on the default database. Use it wherever users decide how long the list is."""
    if len(values) <= _VARIABLES_MAX or connection.vendor != "sqlite":
        return values
    return RawSQL("SELECT value FROM json_each(%s)", [json.dumps(list(values))])
