"""Checks that web keeps no deleted text or account name in its sessions, its login attempts or its log.

A session keeps what its member has just written, so that pages can show it before its event has been processed. A purge is the
command that erases deleted data; its step "after" removes what was written before the purge began.

The phone number in a title stands for private data.
"""

import logging
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from board_web.accounts.models import Attempts
from django.contrib.sessions.models import Session
from django.core.management import call_command
from django.utils import timezone
from page_visitor import Visitor
from servicekit.runtime.logs import JsonFormatter


def purge(ago: timedelta = timedelta()) -> None:
    call_command("purge", "after", "--began", (timezone.now() - ago).isoformat())


def sessions() -> str:
    """Return the decoded contents of all sessions as one string."""
    return repr([session.get_decoded() for session in Session.objects.all()])


def test_sessions_forget_what_was_written_before_the_purge(join: Callable[..., Visitor]) -> None:
    mina = join("mina")
    assert mina.post("/b/free/new", board="free", key="a" * 32, title="010-5555-0123", content="text").status == 303
    purge(timedelta(minutes=1))
    assert "010-5555-0123" in sessions()
    purge()
    assert "010-5555-0123" not in sessions()
    assert mina.get("/settings").status == 200


def test_sessions_forget_the_hash_of_a_comment_that_an_earlier_release_stored(join: Callable[..., Visitor]) -> None:
    session = join("mina").client.session
    session["comment"] = {"text": "its hash", "key": "b" * 32, "at": 0.0}
    session.save()
    assert "its hash" in sessions()
    purge()
    assert "its hash" not in sessions()


def test_sessions_forget_what_was_written_before_the_clock_was_set_back(
    join: Callable[..., Visitor], monkeypatch: pytest.MonkeyPatch
) -> None:
    mina = join("mina")
    assert mina.post("/b/free/new", board="free", key="a" * 32, title="010-5555-0123", content="text").status == 303
    earlier = timezone.now() - timedelta(hours=1)
    monkeypatch.setattr(timezone, "now", lambda: earlier)
    purge()
    assert "010-5555-0123" not in sessions()


def test_expired_sessions_and_those_of_an_earlier_key_lose_their_contents(database: Any) -> None:
    """A session that was signed with an earlier secret key cannot be decoded, so it is emptied as a whole."""
    for key, days in (("expired", -1), ("of another key", 1)):
        Session.objects.create(session_key=key, session_data="secret:1:2", expire_date=timezone.now() + timedelta(days=days))
    purge()
    assert [(session.session_key, "secret" in session.session_data) for session in Session.objects.all()] == [
        ("of another key", False)
    ]


def test_login_attempts_do_not_store_the_name(guest: Visitor) -> None:
    guest.post("/login", name="mina", password="a wrong one")
    assert Attempts.objects.exists() and not Attempts.objects.filter(subject__contains="mina").exists()


def test_log_does_not_contain_account_names(
    join: Callable[..., Visitor], settings: Any, caplog: pytest.LogCaptureFixture
) -> None:
    settings.FIRST_IS_STAFF = True
    with caplog.at_level(logging.DEBUG):
        visitor = join("민아mina")
        for path in ("/u/민아mina", "/u/민아mina/comments", "/u/민아mina/nowhere"):
            visitor.get(path)
            visitor.client.post(path)
    lines = "\n".join(JsonFormatter().format(record) for record in caplog.records)
    assert "GET /u/<name>/comments answered" in lines and "Forbidden" in lines
    assert "mina" not in lines
