"""What has expired is deleted, and nothing else."""

import threading
from datetime import timedelta

import pytest
from board_web.accounts import expiry
from board_web.accounts.models import Attempts
from django.contrib.sessions.models import Session
from servicekit.outbox.publishing import now

pytestmark = pytest.mark.usefixtures("database")


def test_the_sweeper_deletes_what_has_expired() -> None:
    for name, minutes in (("past", -1), ("future", 1)):
        ends_at = now() + timedelta(minutes=minutes)
        Session.objects.create(session_key=name, session_data="", expire_date=ends_at)
        Attempts.objects.create(subject=name, count=1, ends_at=ends_at)
    expiry.make_sweeper().run_once(threading.Event())
    assert [one.session_key for one in Session.objects.all()] == [one.subject for one in Attempts.objects.all()] == ["future"]
