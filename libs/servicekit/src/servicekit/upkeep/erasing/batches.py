"""Going through a table of any size with flat memory and short transactions."""

from collections.abc import Iterator
from datetime import datetime
from typing import TypeVar

from django.db.models import Model, Q, QuerySet
from django.utils import timezone

M = TypeVar("M", bound=Model)
BATCH_ROWS = 500


def batches(rows: QuerySet[M]) -> Iterator[QuerySet[M]]:
    """The rows by primary key, few enough at a time that other writers hardly wait."""
    rest = rows
    while keys := list(rest.order_by("pk").values_list("pk", flat=True)[:BATCH_ROWS]):
        yield rows.filter(pk__in=keys)
        rest = rows.filter(pk__gt=keys[-1])


def written_before(field: str, began: datetime) -> Q:
    """Select the rows from before a purge began. A time in the future was written before the clock was set back."""
    return Q(**{f"{field}__lt": began}) | Q(**{f"{field}__gt": timezone.now()})
