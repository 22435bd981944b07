"""Bulk mail against a real SMTP server that throttles: the pause, the daily budget, and what must neither wait nor get lost."""

import threading
from collections.abc import Callable
from datetime import timedelta

import pytest
from board_web.accounts import admission
from board_web.accounts.models import Delivery, Invitation, User
from board_web.club.personal.retry_sweeper import RetrySweeper
from board_web.forum.mail import mailer, pacing
from board_web.forum.mail.mail_collector import make_mail_collector
from board_web.forum.mail.models import MailBatch, MailItem, MailPace, ResetMail, SentMail
from django.db.models import DateTimeField, F
from mail_club import Club, club
from page_visitor import Visitor
from servicekit.outbox.publishing import now

__all__ = ["club"]
pytestmark = pytest.mark.ci
QUOTA = "550 5.4.5 Daily user sending limit exceeded"


def invite(count: int) -> None:
    for number in range(count):
        Invitation.objects.create(
            digest=str(number),
            email=f"person{number}@example.org",
            language="en",
            delivery=Delivery.WAITING,
            expires_at=now() + admission.PERSONAL_LIFETIME,
        )


def notify_in_bulk(club: Club, *causes: str) -> None:
    for cause in causes:
        club.notify(cause)
    MailItem.objects.filter(cause__in=causes).update(is_bulk=True)
    club.queue = [entry | {"created_at": "2020-01-01T00:00:00Z"} for entry in club.queue]  # So that none is collected again.


def let_pass(**duration: float) -> None:
    """Move all stored times of mail into the past."""
    for model in (Invitation, MailItem, MailPace, ResetMail, SentMail):
        names = [field.name for field in model._meta.fields if isinstance(field, DateTimeField)]
        model.objects.update(**{name: F(name) - timedelta(**duration) for name in names})


def clean_up(monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the two jobs that give up and delete old mail."""
    monkeypatch.setattr("servicekit.db.pruning.PRUNE_SECONDS", 0)
    RetrySweeper().sweep()
    make_mail_collector().run_once(threading.Event())


@pytest.mark.full
@pytest.mark.parametrize(
    ("command", "reply", "logins"),
    [("EHLO", "421 busy", 1), ("MAIL", "421 4.7.0 later", 1), ("DATA", QUOTA, 3), ("RCPT", "554 not now", 3)],
)
def test_refusals_pause_bulk_mail_but_no_reset(club: Club, guest: Visitor, command: str, reply: str, logins: int) -> None:
    invite(5)
    club.refusals[command] = reply
    for _ in range(3):
        assert club.new_mail() == []
    assert club.greetings == logins
    assert not MailBatch.objects.exists()
    club.refusals.clear()
    guest.post("/forgot", name_or_email="minji")
    (text,) = club.new_mail()
    assert "/reset" in text
    let_pass(minutes=2)
    assert len(club.new_mail()) == 5


def test_the_pause_grows_to_its_limit_and_is_short_again_after_a_success(database: None, monkeypatch: pytest.MonkeyPatch) -> None:
    frozen = now()
    monkeypatch.setattr(pacing, "now", lambda: frozen)
    for minutes in (2, 2, 4, 8, 16, 30, 30):
        pacing.pause()
        assert pacing.paused_until() == frozen + timedelta(minutes=minutes)
        let_pass(minutes=minutes)
    pacing.note_success()
    pacing.pause()
    assert pacing.paused_until() == frozen + pacing.PAUSE_MIN
    let_pass(days=-1)  # The clock is set back.
    assert pacing.may_send_bulk()


def test_dead_addresses_cost_no_login_and_no_pause(club: Club) -> None:
    invite(5)
    club.refusals["RCPT"] = "550 5.1.1 no such user"
    club.new_mail()
    assert Invitation.objects.filter(delivery=Delivery.FAILED).count() == 5
    assert club.greetings == 1
    assert pacing.may_send_bulk()


@pytest.mark.full
def test_mails_that_are_always_refused_do_not_block_invitations(club: Club) -> None:
    club.subscribe()
    notify_in_bulk(club, *(f"casino{number}" for number in range(mailer.REFUSALS_MAX)))
    club.refusals["DATA"] = "554 5.7.1 This looks like spam"
    club.refused_text = "casino"
    assert club.new_mail() == []
    let_pass(minutes=2)
    invite(2)
    assert len(club.new_mail()) == 2


def test_a_throttled_reset_is_retried_before_bulk_mail(club: Club, guest: Visitor) -> None:
    club.refusals["DATA"] = QUOTA
    guest.post("/forgot", name_or_email="minji")
    let_pass(hours=1)
    assert club.new_mail() == []
    assert pacing.paused_until() > ResetMail.objects.get().due_at


@pytest.mark.full
def test_the_budget_spreads_bulk_mail_over_days_and_loses_none(club: Club, monkeypatch: pytest.MonkeyPatch) -> None:
    club.subscribe()
    pacing.set_daily_budget(2)
    invite(9)
    notify_in_bulk(club, "first", "second", "third")
    mails_by_day = []
    for _ in range(7):
        clean_up(monkeypatch)
        mails_by_day.append(len(club.new_mail()))
        assert club.new_mail() == []
        let_pass(days=1)
    assert mails_by_day == [1, 2, 2, 2, 2, 2, 1]  # The first day also had the confirmation of the address.
    # The last invitation was sent three days ago, and its 30 days began then.
    assert (Invitation.objects.latest("id").expires_at - now()).days == 26


def test_a_spent_budget_delays_neither_resets_nor_replies(club: Club, guest: Visitor) -> None:
    club.subscribe()
    pacing.set_daily_budget(1)
    notify_in_bulk(club, "for everybody")
    club.write("1", "a reply")
    club.write("1", "another reply in the same mail")
    guest.post("/forgot", name_or_email="minji")
    assert len(club.new_mail()) == 2
    assert MailItem.objects.exclude(due_at=None).get().cause == "for everybody"
    assert pacing.sent_count() == 3


def test_mail_outlasts_days_of_throttling_but_not_a_month(club: Club, monkeypatch: pytest.MonkeyPatch) -> None:
    club.subscribe()
    invite(1)
    notify_in_bulk(club, "recent", "ancient")
    let_pass(days=5)
    MailItem.objects.filter(cause="ancient").update(at=now() - pacing.WAIT_MAX)
    club.refusals["DATA"] = QUOTA
    assert club.new_mail() == []
    let_pass(hours=1)
    clean_up(monkeypatch)
    club.refusals.clear()
    assert len(club.new_mail()) == 2
    assert "ancient" not in "".join(club.texts)


def test_staff_set_the_budget_and_learn_why_mail_waits(club: Club, join: Callable[..., Visitor]) -> None:
    staff = join("chair", language="en")
    User.objects.filter(name="chair").update(is_staff=True)
    assert club.member.post("/mod/mail", "/settings/mail", daily_budget="1").status == 403
    for wrong in ("0", "many", "1.5", "9" * 30):
        page = staff.post("/mod/mail", daily_budget=wrong)
        assert page.status == 422 and "Enter a whole number" in page.text
    staff.post("/mod/mail", daily_budget="1")
    invite(3)
    assert len(club.new_mail()) == 1
    assert "People whose mail is waiting: 2." in staff.get("/mod/system").text

    staff.post("/mod/mail", daily_budget="")
    club.refusals["MAIL"] = "421 later"
    club.new_mail()
    assert "Wait, and if this happens often" in staff.get("/mod/system").text
    club.refusals.clear()
    staff.post("/mod/mail", recipient="chair@example.org")  # A successful test ends the pause.
    assert pacing.may_send_bulk()
