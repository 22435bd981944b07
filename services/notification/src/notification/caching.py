"""Caches the totals of members with many notifications in each process, because computing them reads every row (ADR 0058).

Invariant: a cached result is used only while the member's version is the same, and every request reads that from the database.
Adding, deleting and marking notifications change the version by themselves. Whatever else changes which notifications are
shown, or their group or time, must call `revise` in its transaction.
"""

from collections.abc import Callable
from functools import wraps
from hashlib import sha256
from typing import Concatenate, NamedTuple, ParamSpec, TypeVar

from django.core.cache.backends.locmem import LocMemCache
from django.db.models import F, Max, QuerySet
from servicekit.db import plain_sql

from notification.models import Notification

P = ParamSpec("P")
T = TypeVar("T")
ROWS_MIN = 200  # With fewer notifications, the totals cost too little to be worth a place in the cache.
ENTRIES_MAX = 300
# Processes of release 1.4.0 do not call `revise`, so this limits how long their changes go unnoticed in a rolling upgrade.
TIMEOUT_SECONDS = 60
cache = LocMemCache(__name__, {"TIMEOUT": TIMEOUT_SECONDS, "OPTIONS": {"MAX_ENTRIES": ENTRIES_MAX}})
# Each part reads one narrow index, and no text. It is plain SQL because the ORM would need four queries.
_VERSION = """SELECT COUNT(*), SUM(id),
        (SELECT COUNT(*) FROM notification WHERE recipient_id = %s AND NOT is_seen),
        (SELECT COUNT(*) FROM notification WHERE recipient_id = %s AND NOT is_read),
        (SELECT SUM(revision) FROM notification WHERE recipient_id = %s AND revision > 0)
    FROM notification WHERE recipient_id = %s"""


class Version(NamedTuple):
    """Identifies the state of a member's notifications.

    Ids are not reused, so the first two fields change with the set of rows. For one set, the other fields move in only one
    direction: nothing becomes unseen or unread again, and revisions rise.
    """

    size: int
    id_sum: int | None
    unseen: int
    unread: int
    revision_sum: int | None


def _version_of(member_id: int) -> Version:
    (row,) = plain_sql.rows(_VERSION, member_id, member_id, member_id, member_id)
    return Version(*row)


def revise(notifications: QuerySet[Notification]) -> None:
    """Change the versions of these notifications' recipients. That takes one row for each of them."""
    newest_ids = notifications.values("recipient_id").annotate(newest_id=Max("id")).values("newest_id")
    Notification.objects.filter(id__in=newest_ids).update(revision=F("revision") + 1)


def cached_by_version(compute: Callable[Concatenate[int, P], T]) -> Callable[Concatenate[int, P], T]:
    """Cache a function of a member's notifications. It takes the member's id, and arguments that `repr` shows in full."""

    @wraps(compute)
    def cached(member_id: int, /, *args: P.args, **kwargs: P.kwargs) -> T:
        version = _version_of(member_id)
        if version.size < ROWS_MIN:
            return compute(member_id, *args, **kwargs)
        key = sha256(repr((compute.__name__, member_id, version, args, kwargs)).encode()).hexdigest()
        result: T | None = cache.get(key)
        if result is None:
            result = compute(member_id, *args, **kwargs)
            if _version_of(member_id) == version:  # Otherwise the result may belong to a later version.
                cache.set(key, result)
        return result

    return cached
