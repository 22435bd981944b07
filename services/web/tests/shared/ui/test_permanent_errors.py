"""Tests that web handles no permanent error of its database as an outage. A missing table stands for all of them."""

import asyncio
import logging
import threading
import uuid
from unittest.mock import AsyncMock, Mock

import pytest
from board_web.accounts import revoking
from board_web.accounts import services as accounts
from board_web.accounts.models import Revocation
from board_web.base import task_rows
from board_web.base.site.current import Current
from board_web.base.site.models import Site
from board_web.forum.mail import subscriptions
from board_web.forum.mail.models import ConfirmationMail
from board_web.forum.notifications import block_collector, blocks
from board_web.forum.notifications.models import ChangedBlocks
from board_web.forum.visits.recording import Seen, Visits
from board_web.kafka.console import outboxes
from board_web.shared.live import badges, stream
from django.contrib.sessions.models import Session
from django.db import Error, IntegrityError, ProgrammingError
from interleaving import just_before
from missing_tables import errors_with_traceback, query_missing_table, without_table
from servicekit.outbox.models import OutboxEvent

pytestmark = pytest.mark.usefixtures("database")


def test_a_view_answers_500(guest, monkeypatch) -> None:
    monkeypatch.setattr("board_web.forum.pages.views.accounts.enter", query_missing_table)
    assert guest.post("/login", name="mina", password="any password").status == 500


def test_the_check_of_the_reader_answers_500(join) -> None:
    mina = join("mina")
    with without_table(Session):
        assert mina.client.get("/settings").status_code == 500


@pytest.mark.parametrize(("change", "status"), [(query_missing_table, 500), (lambda: Session.objects.all().delete(), 400)])
def test_a_session_that_cannot_be_saved_is_a_bad_request_only_if_it_is_gone(join, settings, change, status: int) -> None:
    mina = join("mina")
    settings.SESSION_SAVE_EVERY_REQUEST = True
    with just_before("UPDATE", Session, change):
        assert mina.client.get("/settings").status_code == status


def test_the_site_is_loaded_again_after_an_error(monkeypatch, caplog) -> None:
    monkeypatch.setattr(threading, "Timer", timer := Mock())
    with without_table(Site):
        Current().follow()
    assert "name and rules" in errors_with_traceback(caplog.records) and timer.return_value.start.called


def test_unreadable_revocations_are_an_error(monkeypatch, caplog) -> None:
    monkeypatch.setattr(revoking.revocations, "known", revoking.revocations.Revocations())
    monkeypatch.setattr(revoking.revocations.known, "fall_back_on", lambda read: read())
    with without_table(Revocation):
        revoking.load_if_unknown()
    assert "revoked tokens" in errors_with_traceback(caplog.records)


def test_visits_that_cannot_be_stored_are_an_error_and_stay(monkeypatch, caplog) -> None:
    monkeypatch.setattr("board_web.forum.visits.recording._write", query_missing_table)
    visits = Visits()
    visits.note(1, 2, seen := Seen(0, "2026-03-01T09:00:00.000Z"))
    visits.write()
    assert "visits are not stored" in errors_with_traceback(caplog.records) and visits.waiting(1, {2}) == {2: seen}


def test_blocks_that_cannot_be_read_or_collected_are_an_error(monkeypatch, caplog) -> None:
    with without_table(ChangedBlocks):
        assert not blocks.send_all()
    assert "not sent" in errors_with_traceback(caplog.records)
    monkeypatch.setattr(blocks, "time", Mock(sleep=Mock(side_effect=[None, SystemExit])))
    monkeypatch.setattr(block_collector, "collect", query_missing_table)
    with pytest.raises(SystemExit):
        blocks._keep_collecting()
    assert "not collected" in errors_with_traceback(caplog.records)


def test_a_task_logs_where_it_failed_without_the_message_and_is_kept(caplog) -> None:
    with without_table(ConfirmationMail):
        assert subscriptions.CONFIRMATIONS.attempt(uuid.uuid4()) == task_rows.PAUSE_MAX
    (record,) = [record for record in caplog.records if record.name == task_rows.__name__]
    assert record.levelno == logging.ERROR and "in attempt" in caplog.text and ConfirmationMail._meta.db_table not in caplog.text


def test_the_console_does_not_show_an_unreadable_outbox_as_down(monkeypatch) -> None:
    monkeypatch.setattr(outboxes, "part", Mock())
    with without_table(OutboxEvent), pytest.raises(Error):
        outboxes.OutboxCounts().get()


def test_a_stream_is_not_refused_as_unavailable_and_an_open_one_ends_with_an_error(monkeypatch, settings, caplog) -> None:
    monkeypatch.setattr(badges, "_user_of", Mock(side_effect=ProgrammingError("no sessions")))
    scope = {"headers": [(b"cookie", f"{settings.SESSION_COOKIE_NAME}=key".encode())]}
    with pytest.raises(ProgrammingError):
        asyncio.run(badges.user_of(scope))
    viewer = Mock(badge_changed=AsyncMock())
    asyncio.run(stream.Streams._follow_badge(Mock(), scope, viewer))
    assert viewer.end.called and errors_with_traceback(caplog.records)


def test_another_constraint_is_not_reported_as_a_taken_name(monkeypatch) -> None:
    mina = accounts.account_create(name="mina", password=None)
    monkeypatch.setattr(accounts, "next_id", lambda: mina.id)
    with pytest.raises(IntegrityError):
        accounts.account_create(name="jun", password=None)
