"""Deletes expired rows periodically, in bounded batches."""

import time
from collections.abc import Mapping
from datetime import timedelta

from django.db.models import Model, Q
from django.utils import timezone

from servicekit.db.sqlite_lock import write_lock

PRUNE_SECONDS = 60.0
PRUNE_ROWS = 1000


class Pruning:
    """Deletes rows that are older than `keep`. `times` maps each model to the timestamp field that its age counts from.

    `only` maps a model to a further condition that its rows must meet.
    """

    def __init__(
        self,
        keep: timedelta,
        times: Mapping[type[Model], str],
        using: str | None = None,
        *,
        only: Mapping[type[Model], Q] | None = None,
    ) -> None:
        self._keep, self._times, self._using = keep, times, using
        self._only = only or {}
        self._pruned_at = time.monotonic()

    def prune_if_due(self) -> None:
        """Delete up to PRUNE_ROWS rows of each model, every PRUNE_SECONDS, or at every call while more rows have expired."""
        if time.monotonic() - self._pruned_at < PRUNE_SECONDS:
            return
        cutoff = timezone.now() - self._keep
        counts = []
        for model, field in self._times.items():
            expired = Q(**{f"{field}__lt": cutoff}) & self._only.get(model, Q())
            counts.append(_remove(model, expired, self._using))
        if max(counts) < PRUNE_ROWS:
            self._pruned_at = time.monotonic()


def _remove(model: type[Model], condition: Q, using: str | None) -> int:
    """Delete up to PRUNE_ROWS rows that meet the condition, and return their number."""
    expired = model._default_manager.db_manager(using).filter(condition)
    keys = list(expired.values_list("pk", flat=True)[:PRUNE_ROWS])
    if not keys:
        return 0
    with write_lock(using):
        # The DELETE repeats the condition, because a row may have been renewed during the wait for the lock.
        return expired.filter(pk__in=keys).delete()[0]
