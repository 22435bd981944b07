"""`manage.py tokens`: for the shell, and for what fills the board."""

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


def test_people_are_made_once(capsys: pytest.CaptureFixture[str]) -> None:
    first = tokens(capsys, "minji", "소나무")
    again = tokens(capsys, "소나무", "--staff", "--minutes", "5")
    assert first.keys() == {"minji", "소나무"} and again["소나무"]["id"] == first["소나무"]["id"]
    assert not verify(first["소나무"]["token"], public_key()).is_staff
    assert verify(again["소나무"]["token"], public_key()).is_staff
    assert not User.objects.get(name="minji").has_usable_password()


def test_nobody_becomes_staff_by_their_name(capsys: pytest.CaptureFixture[str]) -> None:
    """A stranger may have signed up with the name that an operator uses."""
    account_create(name="minji", password="outbox before broker")
    with pytest.raises(CommandError, match="--existing"):
        call_command("tokens", "minji", "--staff")
    assert not User.objects.get(name="minji").is_staff
    assert verify(tokens(capsys, "minji", "--staff", "--existing")["minji"]["token"], public_key()).is_staff
    # Staff already: nothing is given away.
    assert tokens(capsys, "minji", "--staff").keys() == {"minji"}


def test_a_bad_name_is_named() -> None:
    with pytest.raises(CommandError, match="a/b"):
        call_command("tokens", "a/b")
    with pytest.raises(CommandError, match="minutes"):
        call_command("tokens", "minji", "--minutes", "0")


def test_sample_people_are_never_members(capsys: pytest.CaptureFixture[str]) -> None:
    for name in ("Mina", "mina_2", "oIga", "boss"):
        account_create(name=name, password="outbox before broker")
    first, again = ([one["id"] for one in tokens(capsys, "mina", "olga", "jonas", "--sample").values()] for _ in range(2))
    assert first == again and [User.objects.get(id=one).name for one in first] == ["mina_3", "olga_2", "jonas"]
    tokens(capsys, "boss", "--sample", "--staff")
    assert [one.name for one in User.objects.filter(is_staff=True)] == ["boss_2"]
