"""Tests of the expiry of sessions and of the counters of login attempts.

An `Attempts` row counts the logins of one name or network until `ends_at`. `limits.begin_log_in` counts one, and raises TooMany
at the limit. The sweeper is the worker's thread that deletes expired rows.
"""

import threading
from datetime import timedelta

import pytest
from board_web.accounts import expiry, limits
from board_web.accounts.models import Attempts
from django.contrib.sessions.models import Session
from servicekit.outbox.publishing import now

pytestmark = pytest.mark.usefixtures("database")


def test_sweeper_deletes_only_expired_sessions_and_login_attempts() -> None:
    for name, minutes in (("past", -1), ("future", 1)):
        ends_at = now() + timedelta(minutes=minutes)
        Session.objects.create(session_key=name, session_data="", expire_date=ends_at)
        Attempts.objects.create(subject=name, count=1, ends_at=ends_at)
    expiry.make_sweeper().run_once(threading.Event())
    assert (
        [session.session_key for session in Session.objects.all()]
        == [attempts.subject for attempts in Attempts.objects.all()]
        == ["future"]
    )


def test_a_clock_that_is_set_back_does_not_prolong_a_lockout(monkeypatch: pytest.MonkeyPatch) -> None:
    for _ in range(limits.PER_NAME_AND_NETWORK):
        limits.begin_log_in("mina", "127.0.0.1")
    with pytest.raises(limits.TooMany):
        limits.begin_log_in("mina", "127.0.0.1")
    yesterday = now() - timedelta(days=1)
    monkeypatch.setattr(limits, "now", lambda: yesterday)
    limits.begin_log_in("mina", "127.0.0.1")
    assert {(row.count, row.ends_at) for row in Attempts.objects.all()} == {(1, yesterday + limits.LOG_IN_WINDOW)}
