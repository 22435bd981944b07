"""Tests of `manage.py tokens`, which creates accounts and tokens for scripts and for seeding the board."""

import json

import pytest
from board_web.accounts.models import User
from board_web.accounts.services import account_create
from django.core.management import CommandError, call_command
from servicekit.rest.identity import public_key, verify

pytestmark = pytest.mark.usefixtures("database")


def tokens(capsys: pytest.CaptureFixture[str], *arguments: str) -> dict[str, dict[str, str]]:
    call_command("tokens", *arguments)
    found: dict[str, dict[str, str]] = json.loads(capsys.readouterr().out)
    return found


def test_accounts_are_created_once_and_then_reused(capsys: pytest.CaptureFixture[str]) -> None:
    first = tokens(capsys, "minji", "소나무")
    again = tokens(capsys, "소나무", "--staff", "--minutes", "5")
    assert first.keys() == {"minji", "소나무"} and again["소나무"]["id"] == first["소나무"]["id"]
    assert not verify(first["소나무"]["token"], public_key()).is_staff
    assert verify(again["소나무"]["token"], public_key()).is_staff
    assert not User.objects.get(name="minji").has_usable_password()


def test_existing_account_becomes_staff_only_with_the_existing_flag(capsys: pytest.CaptureFixture[str]) -> None:
    """A stranger may have signed up with the name that an operator uses."""
    account_create(name="minji", password="outbox before broker")
    with pytest.raises(CommandError, match="--existing"):
        call_command("tokens", "minji", "--staff")
    assert not User.objects.get(name="minji").is_staff
    assert verify(tokens(capsys, "minji", "--staff", "--existing")["minji"]["token"], public_key()).is_staff
    # The account is already staff, so the flag is not needed.
    assert tokens(capsys, "minji", "--staff").keys() == {"minji"}


def test_invalid_name_or_duration_is_rejected() -> None:
    with pytest.raises(CommandError, match="a/b"):
        call_command("tokens", "a/b")
    with pytest.raises(CommandError, match="minutes"):
        call_command("tokens", "minji", "--minutes", "0")


def test_sample_accounts_never_reuse_a_real_members_account(capsys: pytest.CaptureFixture[str]) -> None:
    """A sample account gets the next free number if its name is taken, or looks like a taken one (olga and oIga)."""
    for name in ("Mina", "mina_2", "oIga", "boss"):
        account_create(name=name, password="outbox before broker")
    first, again = ([account["id"] for account in tokens(capsys, "mina", "olga", "jonas", "--sample").values()] for _ in range(2))
    assert first == again and [User.objects.get(id=user_id).name for user_id in first] == ["mina_3", "olga_2", "jonas"]
    tokens(capsys, "boss", "--sample", "--staff")
    assert [user.name for user in User.objects.filter(is_staff=True)] == ["boss_2"]
