"""Every kind of mail arrives once, whatever happens while the board waits for the reply to its final dot."""

import asyncio
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from board_web.accounts import standing
from board_web.accounts.models import User
from board_web.club.personal import retry_sweeper
from board_web.club.staff import system
from board_web.forum.mail import mail_status, mailer, smtp, subscriptions
from board_web.forum.mail.models import ApprovalMail, ConfirmationMail, MailItem, ResetMail, SentMail
from django.db import OperationalError
from django.utils import translation
from mail_club import Club, club
from missing_tables import query_missing_table
from page_visitor import Visitor
from servicekit.outbox.publishing import now
from web_tasks import run_tasks

__all__ = ["club"]
pytestmark = pytest.mark.full


@pytest.fixture
def triggers(club: Club) -> list[Callable[[], object]]:
    """Functions that enqueue a notification, a reset link, an approval and a confirmation link."""
    club.subscribe()
    club.received.clear()
    applicant = User.objects.create(id=7, name="jun", folded_name="jun", email="j@example.org", is_waiting=True, created_at=now())
    return [
        lambda: club.notify("first"),
        lambda: Visitor().post("/forgot", name_or_email="minji"),
        lambda: standing.approve(applicant, by=None),
        lambda: subscriptions.ask_to_confirm(subscriptions.choose(applicant, frequency="daily", language="ko")),
    ]


def during_the_wait(monkeypatch: pytest.MonkeyPatch, action: Callable[[], object]) -> None:
    """Run `action` once, when the next mail has been handed over and the reply is not read yet."""
    getreply, pending = mailer.smtplib.SMTP.getreply, [action]

    def interrupted(connection: Any) -> Any:
        if pending and connection.sock.gettimeout() == mailer.CONFIRMATION_SECONDS:
            pending.pop()()
        return getreply(connection)

    monkeypatch.setattr(mailer.smtplib.SMTP, "getreply", interrupted)


def run_everything_again(club: Club) -> None:
    club.retry()
    retry_sweeper.renew_all()
    club.retry()


def is_finished() -> bool:
    return not any(model.objects.exclude(due_at=None).exists() for model in (MailItem, ResetMail, ApprovalMail, ConfirmationMail))


@pytest.mark.parametrize("behaviour", ["slow", "silent", "hangs up", "garbles"])
def test_a_slow_or_missing_reply_gives_one_mail(club: Club, triggers: Any, behaviour: str, monkeypatch: Any) -> None:
    async def reply(server: Any) -> str:
        if behaviour == "hangs up":
            server.transport.close()
        await asyncio.sleep(0.15 if behaviour in ("slow", "silent") else 0)
        return "what?" if behaviour == "garbles" else "250 OK"

    club.after_data = reply
    monkeypatch.setattr(smtp, "TIMEOUT_SECONDS", 0.1)
    if behaviour == "silent":
        monkeypatch.setattr(mailer._Backend, "timeouts", (60, 0.05))
    for count, trigger in enumerate(triggers, 1):
        trigger()
        run_everything_again(club)
        assert len(club.received) == count and is_finished() and mail_status.problem() is None
    with translation.override("en"):
        assert ("did not confirm" in system._mail().text) == (behaviour != "slow")
    SentMail.objects.update(waits_until=now() - timedelta(hours=25))
    assert not mail_status.has_unconfirmed()


def test_a_worker_that_stops_while_it_waits_sends_no_second_mail(club: Club, triggers: Any, monkeypatch: Any) -> None:
    def stop() -> None:
        raise SystemExit

    for count, trigger in enumerate(triggers, 1):
        trigger()
        during_the_wait(monkeypatch, stop)
        with pytest.raises(SystemExit):
            club.new_mail()
        run_everything_again(club)
        SentMail.objects.update(waits_until=now())  # The longest wait has passed.
        run_everything_again(club)
        assert len(club.received) == count and is_finished() and mail_status.has_unconfirmed()


@pytest.mark.parametrize("refusal", [None, "451 try again later"])
def test_a_task_that_is_delivered_again_during_the_wait_neither_repeats_nor_loses_the_mail(
    club: Club, triggers: Any, monkeypatch: Any, refusal: str | None
) -> None:
    for count, trigger in enumerate(triggers, 1):
        club.refusals["DATA"] = refusal
        trigger()
        during_the_wait(monkeypatch, lambda: run_everything_again(club))
        run_tasks()
        club.refusals.clear()
        run_everything_again(club)
        assert len(club.received) == count and is_finished() and not mail_status.has_unconfirmed()


def test_a_mail_that_cannot_be_recorded_is_not_sent_until_it_can(club: Club, triggers: Any, monkeypatch: Any) -> None:
    def fail(rows: object) -> None:
        raise OperationalError("database or disk is full")

    triggers[1]()
    with monkeypatch.context() as patch:
        patch.setattr(SentMail.objects, "bulk_create", fail)
        assert club.new_mail() == []
    assert len(club.new_mail()) == 1


def test_of_two_attempts_at_once_the_slower_waits_for_the_faster(
    club: Club, triggers: Any, monkeypatch: Any, caplog: Any
) -> None:
    record = mailer.Mailer._record

    def record_after_another_attempt(self: mailer.Mailer, keys: list[str]) -> list[SentMail]:
        record(self, keys)
        return record(self, keys)

    triggers[1]()
    monkeypatch.setattr(mailer.Mailer, "_record", record_after_another_attempt)
    assert club.new_mail() == []
    assert "waits for the server's reply to an earlier attempt" in caplog.text
    assert "IntegrityError" not in caplog.text and SentMail.objects.filter(waits_until__gt=now()).count() == 1


def test_a_missing_table_is_not_taken_for_a_faster_attempt(club: Club, triggers: Any, monkeypatch: Any, caplog: Any) -> None:
    triggers[1]()
    with monkeypatch.context() as patch:
        patch.setattr(SentMail.objects, "bulk_create", query_missing_table)
        assert club.new_mail() == []
    assert " raised " in caplog.text and "could not be recorded" not in caplog.text
    assert len(club.new_mail()) == 1
