"""Tests of what remains of a deleted account, on SQLite and PostgreSQL.

`names_of` returns DELETED_ACCOUNT_NAME for a deleted account, and None for an unknown id. Login attempts are counted by name and
by network in `Attempts`; only the network's counter may remain.
"""

from typing import Any

from board_web.accounts import limits, selectors
from board_web.accounts.models import Attempts
from board_web.accounts.services import account_create
from board_web.club.personal.leaving import account_delete


def test_deleted_account_is_distinguished_from_an_unknown_id_and_loses_its_login_attempts(database: Any) -> None:
    minji, jun = (account_create(name=name, password=None) for name in ("minji", "jun"))
    limits.begin_log_in("Minji", "192.0.2.1")
    assert selectors.names_of([minji.id]) == {minji.id: "minji"}
    account_delete(minji, by=None)
    assert selectors.names_of([minji.id, jun.id, 7]) == {minji.id: selectors.DELETED_ACCOUNT_NAME, jun.id: "jun", 7: None}
    assert [attempts.subject for attempts in Attempts.objects.all()] == ["network:192.0.2.1/32"]
