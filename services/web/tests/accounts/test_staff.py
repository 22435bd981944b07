"""Tests of `manage.py staff`, which gives staff status to an existing account."""

import pytest
from board_web.accounts.models import User
from board_web.accounts.services import account_create
from django.core.management import CommandError, call_command

pytestmark = pytest.mark.usefixtures("database")


def test_command_makes_an_account_staff_and_rejects_an_unknown_name() -> None:
    account_create(name="minji", password="outbox before broker")
    call_command("staff", "Minji")
    assert User.objects.get(name="minji").is_staff
    with pytest.raises(CommandError, match="nobody has signed up as 'minjy'"):
        call_command("staff", "minjy")
    assert User.objects.count() == 1
