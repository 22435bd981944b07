"""Tests of who may sign up through the REST API (open, by invitation, closed), and of the commands that control it.

An invitation is a link that ends in a secret code.
"""

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from at_once import at_once
from board_web.accounts import admission, standing
from board_web.accounts.models import NOTE_MAX, Invitation, User
from board_web.accounts.services import account_create
from django.core.management import CommandError, call_command
from django.core.management.sql import emit_post_migrate_signal
from django.test import Client
from servicekit.outbox.publishing import now
from servicekit.rest.problems import BadInput

PASSWORD = "outbox before broker"
pytestmark = pytest.mark.usefixtures("database")


def sign_up(name: str, password: str = PASSWORD, **more: str) -> str:
    """Sign up, and return the error code or "made"."""
    answer = Client().post("/v1/accounts", {"name": name, "password": password, **more}, content_type="application/json")
    return "made" if answer.status_code == 201 else str(answer.json()["errors"][0]["code"])


@pytest.fixture
def command(capsys: pytest.CaptureFixture[str]) -> Callable[..., str]:
    """Return a function that runs a management command and returns its output."""

    def run(*words: str) -> str:
        call_command(*words)
        return capsys.readouterr().out.strip()

    return run


@pytest.mark.ci
def test_invitation_works_once_and_is_not_used_up_by_a_rejected_sign_up(command: Callable[..., str]) -> None:
    assert sign_up("early") == "made"
    assert command("signup", "invitation") == command("signup") == "sign-up is by invitation"
    link = command("invite")
    code = link.rpartition("=")[2]
    assert link.startswith("http") and code not in str(list(Invitation.objects.values()))
    assert sign_up("mina") == "invitation_required"
    assert sign_up("mina", invitation="0" * 32) == "invitation_invalid"
    assert sign_up("early", invitation=code) == "name_taken"
    assert sign_up("mina", "password", invitation=code) == "password_too_common"
    assert sign_up("mina", invitation=f" {link}.") == "made"
    assert sign_up("sora", invitation=code) == "invitation_invalid"
    assert not User.objects.filter(is_staff=True).exists()


def test_only_one_of_several_concurrent_sign_ups_can_use_an_invitation() -> None:
    admission.set_mode("invitation")
    link, answers = admission.invite(by=None), list[str]()
    at_once([partial(lambda name: answers.append(sign_up(name, invitation=link)), name) for name in ("aa", "bb", "cc", "dd")])
    assert sorted(answers) == [*["invitation_invalid"] * 3, "made"] and User.objects.count() == 1


def test_invitation_is_invalid_once_it_expires_or_its_author_loses_staff_status() -> None:
    admission.set_mode("invitation")
    expired = admission.invite(by=None)
    Invitation.objects.update(expires_at=now())
    mina = account_create(name="mina", password=PASSWORD, is_staff=True)
    orphaned = admission.invite(by=mina)
    standing.set_staff(mina, False, by=None)
    assert {sign_up("sora", invitation=link) for link in (expired, orphaned)} == {"invitation_invalid"}


def test_closed_board_admits_only_staff_invited_by_the_operator(command: Callable[..., str]) -> None:
    earlier = command("invite")
    command("signup", "closed")
    assert sign_up("sora") == sign_up("sora", invitation=earlier) == "sign_up_closed"
    with pytest.raises(CommandError, match="sign-up is closed"):
        command("invite")
    with pytest.raises(CommandError, match="--days: 1 to 90"):
        command("invite", "--staff", "--days=0")
    assert sign_up("mina", invitation=command("invite", "--staff")) == "made"
    assert User.objects.get().is_staff


@pytest.mark.full
def test_latest_sign_up_mode_wins_whether_set_by_variable_or_by_staff(settings: Any) -> None:
    def start_with(value: str) -> str:
        """Simulate a start with this value of the variable ("" for unset), and return the mode. Only a changed value applies."""
        settings.SIGN_UP = value
        emit_post_migrate_signal(0, False, "default")
        return admission.mode()

    assert start_with("") == "open"
    assert start_with("closed") == start_with("") == start_with("closed") == "closed"
    admission.set_mode("open")
    assert start_with("closed") == "open"
    assert start_with("invitation") == "invitation"


def test_commands_suspend_an_account_lift_the_suspension_and_revoke_staff_status(command: Callable[..., str]) -> None:
    account_create(name="mina", password=PASSWORD, is_staff=True)
    with pytest.raises(CommandError, match="--reason: a reason is needed"):
        command("suspend", "mina")
    assert command("suspend", "Mina", "--reason=spam") == "mina is suspended for good: spam"
    assert command("suspend", "mina", "--reason=spam", "--days=2").startswith("mina is suspended until 20")
    with pytest.raises(CommandError, match="'mina' is suspended until"):
        command("tokens", "mina")
    assert command("suspend", "mina", "--lift") == "mina is not suspended"
    command("staff", "mina", "--revoke")
    assert not User.objects.get().is_staff


def refusal_of(action: Callable[..., object], *arguments: object, **options: object) -> str:
    """Assert that the call is rejected, and return "<code> <field>: <message>"."""
    with pytest.raises(BadInput) as refusal:
        action(*arguments, **options)
    return f"{refusal.value.code} {refusal.value}"


def test_an_invitation_outside_its_limits_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admission, "INVITATIONS_MAX", 2)
    invite = partial(admission.invite, by=None)
    assert refusal_of(invite, days=0) == refusal_of(invite, days=91) == "invalid days: 1 to 90 days are allowed"
    assert refusal_of(invite, uses=0) == refusal_of(invite, uses=1001) == "invalid uses: 1 to 1000 people are allowed"
    assert (
        refusal_of(invite, uses=2, makes_staff=True)
        == "invalid uses: an invitation for staff is for one person; make one for each"
    )
    assert refusal_of(invite, note="x" * (NOTE_MAX + 1)) == f"invalid note: at most {NOTE_MAX} characters are allowed"
    invite(days=1)
    invite(days=90, uses=1000, note="x" * NOTE_MAX)
    assert refusal_of(invite) == "too_many days: 2 invitations are unused; revoke some at /mod/sign-up"
    left = [(round((found.expires_at - now()) / timedelta(days=1)), found.uses_left) for found in admission.unused()]
    assert left == [(90, 1000), (1, 1)]


def test_a_visitor_who_may_not_sign_up_is_told_why() -> None:
    assert refusal_of(admission.set_mode, "ajar") == "invalid mode: one of open, invitation, closed is needed"
    admission.set_mode("closed")
    assert refusal_of(admission.admit, "") == "sign_up_closed invitation: this board takes no new members"
    admission.set_mode("invitation")
    assert refusal_of(admission.admit, " ") == "invitation_required invitation: an invitation is needed; ask the staff"
    assert refusal_of(admission.admit, "0" * 32) == (
        "invitation_invalid invitation: this invitation has been used, has expired or was revoked; ask for a new one"
    )
