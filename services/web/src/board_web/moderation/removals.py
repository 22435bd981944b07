"""Removing all that a suspended person wrote, however much it is.

The services remove a batch at a time. The request of staff asks for the first ones; a component of the worker asks for the rest,
waits for a service that is down, and looks again until the person's tokens have ended. Lifting the suspension stops it.
"""

import logging
import threading
import time
from datetime import timedelta

from django.db.models import F, Q
from django.utils import timezone
from redis import RedisError
from servicekit.db import plain_sql
from servicekit.outbox.leadership import LeaderPeriodic

from board_web.accounts import revoking
from board_web.accounts.models import User
from board_web.clients import writings
from board_web.moderation import reports
from board_web.moderation.models import Removal

log = logging.getLogger(__name__)
# Services learn of revoked tokens within a few seconds.
WATCH = timedelta(seconds=30)
# No further batch is begun after so long: staff wait for their page, and the suspension may have been lifted.
ROUND_SECONDS = 1.0
# The worker leaves the first round to the request.
HEAD_START = timedelta(seconds=3)
INTERVAL_SECONDS = 2.0
_ANY_UNFINISHED = f"SELECT 1 FROM {Removal._meta.db_table} WHERE clean_at IS NULL OR clean_at < watch_until LIMIT 1"  # noqa: S608 - a model's table


def start(person: User, *, by: User, reason: str) -> bool:
    """For a suspended person: note it, so that it outlasts this process, and run the first round. Whether posts were removed."""
    now = timezone.now()
    removal = Removal(user=person, staff=by, reason=reason, started_at=now, watch_until=now + WATCH)
    removal.save()
    reports.close_about(person)
    run_round(removal)
    return Removal.objects.filter(user=person, articles__gt=0).exists()


def run_round(removal: Removal) -> bool:
    """Remove batches for a while; whether there is more that can be removed at once. One service that fails stops no other."""
    began, ends = timezone.now(), time.monotonic() + ROUND_SECONDS
    has_more, has_failed = True, False
    # The decision stands when who made it is no longer staff; everybody may remove what is their own.
    by = removal.staff if removal.staff and removal.staff.is_staff and removal.staff.is_active else removal.user
    row = Removal.objects.filter(user_id=removal.user_id)
    steps = writings.remove_in_batches(("articles", "comments", "likes"), removal.user_id, by=by, reason=removal.reason)
    while has_more and time.monotonic() < ends:
        removed, errors, has_more = next(steps)
        if any(removed.values()):
            row.update(**{kind: F(kind) + count for kind, count in removed.items()})
        has_failed |= bool(errors)
        if not removal.is_delayed:
            for kind, error in errors.items():
                log.warning("failed to remove the %s of user %s, will retry: %s", kind, removal.user_id, error)
    clean_at = None if has_more or has_failed else began
    row.update(clean_at=clean_at, is_delayed=has_failed, was_delayed=removal.was_delayed or has_failed)
    return has_more


def resume_all() -> bool:
    """A round for each removal that is not finished; whether one has more to remove at once.

    Raises DatabaseError if the database fails.
    """
    unfinished = Removal.objects.filter(Q(clean_at=None) | Q(clean_at__lt=F("watch_until")))
    has_more = False
    now = timezone.now()
    # A start in the future was stored before the clock was set back.
    for removal in unfinished.exclude(started_at__range=(now - HEAD_START, now)).select_related("user", "staff"):
        if not removal.user.is_suspended:
            removal.delete()
            continue
        try:
            revoking.announce()
        except RedisError:
            # Without Valkey the services do not learn that the person's tokens have ended.
            Removal.objects.filter(user_id=removal.user_id).update(watch_until=timezone.now() + WATCH)
        has_more |= run_round(removal)
    return has_more


class Remover(LeaderPeriodic):
    """Finishes the removals that the requests of staff have begun."""

    name = "removals"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS)

    def run_once(self, stop: threading.Event) -> bool:
        return bool(plain_sql.rows(_ANY_UNFINISHED)) and resume_all()


def make_remover() -> Remover:
    return Remover()
