"""Removing rows that are no longer needed, a bounded number at a time."""

import time
from collections.abc import Mapping
from datetime import datetime, timedelta

from django.db.models import Model
from django.utils import timezone

from servicekit.db.sqlite_lock import write_lock

PRUNE_SECONDS = 60.0
PRUNE_ROWS = 1000


class Pruning:
    """Removes rows that are older than `keep`. `times`: the field of each model that says when it was done with."""

    def __init__(self, keep: timedelta, times: Mapping[type[Model], str], using: str | None = None) -> None:
        self._keep, self._times, self._using = keep, times, using
        self._pruned_at = time.monotonic()

    def prune_if_due(self) -> None:
        """Now and then PRUNE_ROWS of each model; while there are more, with each call."""
        if time.monotonic() - self._pruned_at < PRUNE_SECONDS:
            return
        old = timezone.now() - self._keep
        if max(_remove(model, field, old, self._using) for model, field in self._times.items()) < PRUNE_ROWS:
            self._pruned_at = time.monotonic()


def _remove(model: type[Model], field: str, old: datetime, using: str | None) -> int:
    """Delete the first rows that are older; how many there were."""
    rows = model._default_manager.db_manager(using)
    keys = list(rows.filter(**{f"{field}__lt": old}).values_list("pk", flat=True)[:PRUNE_ROWS])
    if not keys:
        return 0
    with write_lock(using):
        return rows.filter(pk__in=keys).delete()[0]
