"""Removes all posts, comments, likes and votes of a suspended user, in batches.

The staff's request removes the first batches. A background worker component removes the rest, retries while a service is down,
and checks again until the user's tokens are no longer accepted. Lifting the suspension cancels the job. It runs in rounds of
about a second. A job (a `Removal` row) is finished once a round that began after `watch_until` has left nothing to remove;
`clean_at` is the start of the last such clean round.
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
from servicekit.runtime.valkey_errors import log_unless_outage

from board_web.accounts import revoking
from board_web.accounts.models import User
from board_web.forum.moderation import erasing, reports
from board_web.forum.moderation.models import Removal
from board_web.shared.clients import writings

log = logging.getLogger(__name__)
WATCH = timedelta(seconds=30)  # How long to keep checking: the user can write until the services learn of revoked tokens.
# Rounds are short, because staff wait for their page during the first.
ROUND_SECONDS = 1.0
# The worker ignores a job for this long, because the staff's request runs the first round.
HEAD_START = timedelta(seconds=3)
INTERVAL_SECONDS = 2.0
COUNTED = ("articles", "comments", "likes")  # The fields of `Removal` that count what it has removed.
_ANY_UNFINISHED = f"SELECT 1 FROM {Removal._meta.db_table} WHERE clean_at IS NULL OR clean_at < watch_until LIMIT 1"  # noqa: S608 - a model's table


def start(person: User, *, by: User, reason: str, erases_copies: bool) -> bool:
    """Store the job for a suspended user and run its first round. Return whether any posts were removed."""
    if erases_copies:
        erasing.close_and_erase(reports.removed_with(person.id))
    else:
        erasing.keep(reports.removed_with(person.id))
    now = timezone.now()
    removal = Removal(user=person, staff=by, reason=reason, started_at=now, watch_until=now + WATCH)
    removal.save()
    reports.close_about(person)  # Closes the reports about this user's texts.
    run_round(removal)
    return Removal.objects.filter(user=person, articles__gt=0).exists()


def run_round(removal: Removal) -> bool:
    """Remove batches for up to ROUND_SECONDS, skipping services that fail. Return whether more can be removed now."""
    round_began_at = timezone.now()
    deadline = time.monotonic() + ROUND_SECONDS
    has_more, has_failed = True, False
    # If the deciding user is no longer staff, act as the suspended user, who may always remove their own texts.
    actor = removal.staff if removal.staff and removal.staff.is_staff and removal.staff.is_active else removal.user
    row = Removal.objects.filter(user_id=removal.user_id, started_at=removal.started_at)
    batches = writings.remove_in_batches((*COUNTED, "votes"), removal.user_id, by=actor, reason=removal.reason)
    while has_more and time.monotonic() < deadline:
        current = row.select_related("user").first()
        if current is None or not current.user.is_suspended:  # Staff may lift the suspension between any two batches.
            return False
        removed_counts, errors, has_more = next(batches)
        if any(removed_counts.values()):
            row.update(**{kind: F(kind) + count for kind, count in removed_counts.items() if kind in COUNTED})
        has_failed |= bool(errors)
        if not removal.is_delayed:  # If the previous round failed too, the outage is already in the log.
            for kind, error in errors.items():
                log.warning("failed to remove the %s of user %s, will retry: %s", kind, removal.user_id, error)
    clean_at = None if has_more or has_failed else round_began_at
    row.update(clean_at=clean_at, is_delayed=has_failed, was_delayed=removal.was_delayed or has_failed)
    return has_more


def resume_all() -> bool:
    """Run a round of each unfinished job. Return whether any has more to remove now."""
    unfinished = Removal.objects.filter(Q(clean_at=None) | Q(clean_at__lt=F("watch_until")))
    has_more = False
    now = timezone.now()
    # Skip only the jobs that have just started. A start in the future was stored before the clock was set back.
    for removal in unfinished.exclude(started_at__range=(now - HEAD_START, now)).select_related("user", "staff"):
        if not removal.user.is_suspended:
            # After a new suspension, the row is another job.
            Removal.objects.filter(user_id=removal.user_id, started_at=removal.started_at).delete()
            continue
        try:
            revoking.announce()  # Copies the token revocations to Valkey, where the services read them.
        except RedisError as error:
            log_unless_outage(log, "the revoked tokens cannot be copied to Valkey", error)
            # Without Valkey the services do not learn that the user's tokens are revoked, so keep watching for longer.
            Removal.objects.filter(user_id=removal.user_id).update(watch_until=timezone.now() + WATCH)
        has_more |= run_round(removal)
    return has_more


class Remover(LeaderPeriodic):
    """Finishes the removals that the requests of staff have begun. It runs only in the leading worker process."""

    name = "removals"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS)
        self._has_jobs = False

    def needs_polling(self) -> bool:
        return self._has_jobs

    def run_once(self, stop: threading.Event) -> bool:
        self._has_jobs = bool(plain_sql.rows(_ANY_UNFINISHED))  # The plain SQL keeps idle checks cheap.
        return self._has_jobs and resume_all()


def make_remover() -> Remover:
    return Remover()
