"""Reads and inserts model instances with plain SQL, for the statements that run for every event.

The ORM takes several times as long to build such a statement as the database takes to run it. `Model.save` is not called, and
no signal is sent. The fields may hold numbers, strings, booleans, choices and times.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from enum import Enum
from typing import TypeVar

from django.db import DEFAULT_DB_ALIAS, connection, models
from servicekit.db import plain_sql

M = TypeVar("M", bound=models.Model)


def select(model: type[M], condition: str, values: Sequence[object]) -> list[M]:
    names = [field.attname for field in model._meta.fields]
    rows = plain_sql.rows(f'SELECT {quoted(names)} FROM "{model._meta.db_table}" WHERE {condition}', *values)  # noqa: S608 - callers pass a literal condition
    return [model.from_db(DEFAULT_DB_ALIAS, names, list(map(_to_python, row))) for row in rows]


def insert(instance: models.Model, *, on_conflict: str = "") -> None:
    """Insert a row. The instance does not learn an id that the database assigns."""
    row = column_values(instance)
    statement = f'INSERT INTO "{instance._meta.db_table}" ({quoted(row)}) VALUES ({plain_sql.places(row)})'  # noqa: S608 - fixed names
    plain_sql.execute(f"{statement} {on_conflict}", *row.values())


def column_values(instance: models.Model) -> dict[str, object]:
    """Return what the database stores in each column, except for an id that it assigns."""
    options = instance._meta
    return {
        field.attname: _to_database(getattr(instance, field.attname))
        for field in options.fields
        if field is not options.auto_field
    }


def quoted(columns: Iterable[str]) -> str:
    return '"' + '", "'.join(columns) + '"'


def _to_database(value: object) -> object:
    if isinstance(value, datetime):
        return connection.ops.adapt_datetimefield_value(value)
    return value.value if isinstance(value, Enum) else value


def _to_python(value: object) -> object:
    if isinstance(value, datetime) and value.tzinfo is None:  # SQLite stores no time zone.
        return value.replace(tzinfo=UTC)
    return value
