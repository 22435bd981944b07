"""Decides when bulk mail has to wait: during a pause after the server's refusals, and while the daily budget is spent (ADR 0115).

Bulk mail is invitations, digests, and notifications with many recipients. Nothing here delays other mail, such as a password
reset. The state is in the database, so it outlasts a restart and holds for all workers.
"""

import logging
from datetime import datetime, timedelta

from servicekit.outbox.publishing import now, unit_of_work

from board_web.forum.mail.models import MailPace, SentMail

log = logging.getLogger(__name__)
PAUSE_MIN = timedelta(minutes=2)
PAUSE_MAX = timedelta(minutes=30)  # The retry interval that RFC 5321, 4.5.4.1, advises.
BUDGET_WINDOW = timedelta(hours=24)  # A rolling window stays within a provider's limit, wherever that provider's day begins.
WAIT_MAX = timedelta(days=30)  # Even mail that only waits for a limit is given up at this age.
NOTE_INTERVAL = timedelta(hours=1)  # `limited_at` is compared with days, so it need not be written more often.
_ROW_ID = 1


def _load() -> MailPace:
    return MailPace.objects.filter(id=_ROW_ID).first() or MailPace(id=_ROW_ID)


def _store(**fields: object) -> None:
    with unit_of_work():
        MailPace.objects.update_or_create(id=_ROW_ID, defaults=fields)


def may_send_bulk() -> bool:
    """Whether bulk mail that is due may be sent now. If the budget forbids it, that is noted for `was_limited_within`."""
    if is_budget_spent():
        note_limit()
        return False
    return paused_until() is None


def daily_budget() -> int | None:
    return _load().daily_budget


def set_daily_budget(budget: int | None) -> None:
    _store(daily_budget=budget)


def sent_count() -> int:
    """Return how many mails were sent within BUDGET_WINDOW. All kinds count, as they do for the provider."""
    return SentMail.objects.filter(is_counted=True, waits_until__gt=now() - BUDGET_WINDOW).count()


def is_budget_spent() -> bool:
    budget = daily_budget()
    return budget is not None and sent_count() >= budget


def paused_until() -> datetime | None:
    """Return the end of the current pause, or None if there is none."""
    until = _load().paused_until
    # An end that is further away than any pause was stored before the clock was set back.
    if until is not None and now() < until <= now() + PAUSE_MAX:
        return until
    return None


def pause(at_least: timedelta = PAUSE_MIN) -> None:
    """Pause bulk mail for as long as the server has been refusing, which is an exponential back-off. It shortens no pause."""
    refusing_since = _load().refusing_since or now()
    length = min(max(now() - refusing_since, at_least), PAUSE_MAX)
    until = max(now() + length, paused_until() or now())
    _store(paused_until=until, refusing_since=refusing_since)
    log.warning("the mail server is refusing mail, so bulk mail pauses for %d s", (until - now()).total_seconds())


def note_success() -> None:
    """Let the next pause be a short one again."""
    if _load().refusing_since is not None:
        _store(refusing_since=None)


def resume() -> None:
    _store(paused_until=None, refusing_since=None)


def note_limit() -> None:
    """Record that mail has to wait for the budget or for the server's own limit."""
    if not was_limited_within(NOTE_INTERVAL):
        _store(limited_at=now())


def was_limited_within(period: timedelta) -> bool:
    """Whether a limit has delayed mail lately. If so, the age of a waiting mail does not show that it is undeliverable."""
    limited_at = _load().limited_at
    return limited_at is not None and now() - limited_at < period
