"""Loads a model's instance by its primary key with plain SQL, for the rows that every request of a member reads.

The ORM takes several times as long to build such a query as the database takes to run it.
"""

from datetime import UTC, datetime
from functools import cache
from typing import Any, TypeVar

from django.db import DEFAULT_DB_ALIAS, models
from servicekit.db.plain_sql import rows

M = TypeVar("M", bound=models.Model)


def instance_by_pk(model: type[M], pk: object) -> M | None:
    """Return the instance, or None. The model may have only texts, integers, booleans and times, and `pk` is not validated."""
    names, sql = _names_and_query(model)
    found = rows(sql, pk)
    return model.from_db(DEFAULT_DB_ALIAS, names, [_with_zone(value) for value in found[0]]) if found else None


@cache
def _names_and_query(model: type[models.Model]) -> tuple[list[str], str]:
    meta = model._meta
    columns = ", ".join(f'"{field.column}"' for field in meta.concrete_fields)
    sql = f'SELECT {columns} FROM "{meta.db_table}" WHERE "{meta.pk.column}" = %s'  # noqa: S608 - only the model's own names
    return [field.attname for field in meta.concrete_fields], sql


def _with_zone(value: Any) -> Any:
    """SQLite returns a time without its zone, which is UTC."""
    return value.replace(tzinfo=UTC) if isinstance(value, datetime) and value.tzinfo is None else value
