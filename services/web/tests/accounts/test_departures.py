"""What is known of an id whose account was deleted, on each database."""

from typing import Any

from board_web.accounts import limits, selectors
from board_web.accounts.models import Attempts
from board_web.accounts.services import account_create
from board_web.personal.leaving import account_delete


def test_who_has_left_is_told_from_who_never_had_an_account(database: Any) -> None:
    minji, jun = (account_create(name=name, password=None) for name in ("minji", "jun"))
    limits.begin_log_in("Minji", "192.0.2.1")
    assert selectors.names_of([minji.id]) == {minji.id: "minji"}
    account_delete(minji, by=None)
    assert selectors.names_of([minji.id, jun.id, 7]) == {minji.id: selectors.LEFT, jun.id: "jun", 7: None}
    assert [one.subject for one in Attempts.objects.all()] == ["network:192.0.2.1/32"]
