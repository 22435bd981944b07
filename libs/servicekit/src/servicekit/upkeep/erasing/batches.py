"""Iterates over a table of any size in batches, with constant memory and short transactions."""

from collections.abc import Iterator
from datetime import datetime
from typing import Any, TypeVar

from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models import DateTimeField, Expression, Model, Q, QuerySet, Value
from django.db.models.sql.compiler import SQLCompiler
from django.utils import timezone

M = TypeVar("M", bound=Model)
BATCH_ROWS = 500


def batches(rows: QuerySet[M]) -> Iterator[QuerySet[M]]:
    """Yield the rows in the order of their primary keys, in batches that are small enough not to block other writers."""
    rest = rows
    while keys := list(rest.order_by("pk").values_list("pk", flat=True)[:BATCH_ROWS]):
        yield rows.filter(pk__in=keys)
        rest = rows.filter(pk__gt=keys[-1])


class _TimeOfQuery(Expression):
    """This machine's time whenever a query runs. The database's `Now()` would be the time of another machine."""

    def as_sql(self, compiler: SQLCompiler, connection: BaseDatabaseWrapper) -> tuple[str, Any]:
        return compiler.compile(Value(timezone.now()))


def written_before(field: str, began: datetime) -> Q:
    """Select rows whose `field` is before `began`, or in the future: those were written before the clock was set back."""
    return Q(**{f"{field}__lt": began}) | Q(**{f"{field}__gt": _TimeOfQuery(DateTimeField())})
