"""Open sign-up ends when a site closes or becomes public, unless somebody has chosen it or the board dates from before 2.0.

`reading` fakes the policy that this process's lease fetches, and `policy` what the staff's forms read and store.
`admission.take_variable()` is what every start runs.
"""

from collections.abc import Callable
from importlib import import_module
from types import SimpleNamespace
from typing import Any

import pytest
from board_web.accounts import admission, set_up
from board_web.accounts.models import SignUpMode
from board_web.base.site.current import current
from board_web.shared.clients import board
from django.apps import apps
from django.db import connection
from page_visitor import PASSWORD, Visitor
from private_reading import Reading, reading
from servicekit.rest.problems import Unavailable

__all__ = ["reading"]
URL = "http://testserver"
PAGE, QUESTION = "/mod/settings", "Should it stay that way?"


def sign_up(guest: Visitor, name: str = "stranger") -> int:
    return guest.client.post("/v1/accounts", {"name": name, "password": PASSWORD}, "application/json").status_code


def upgrade() -> None:
    import_module("board_web.accounts.migrations.0019_sign_up_choice").mark_inherited(
        apps, SimpleNamespace(connection=connection)
    )


def test_closing_the_site_at_the_article_service_ends_open_sign_up_unless_it_was_chosen(guest: Visitor, reading: Reading) -> None:
    reading.set(site="members")
    assert sign_up(guest) == 403
    admission.set_mode(admission.OPEN)
    assert sign_up(guest) == 201


def test_only_invited_people_join_while_it_is_unknown_whether_the_site_is_closed(guest: Visitor, reading: Reading) -> None:
    reading.is_down = True
    assert sign_up(guest) == 503
    assert admission.admit(admission.invite(by=None)) is not None


def test_preselected_open_sign_up_is_no_choice(staff: Visitor, policy: dict[str, Any]) -> None:
    assert staff.post("/mod/reading", PAGE, reading="everybody", mode="open").status == 303
    assert staff.post("/mod/reading", PAGE, reading="members", mode="open").status == 303
    assert admission.mode() == "invitation"
    # A page from before that change is saved as it was shown.
    shown = {"initial-reading": "everybody", "initial-mode": "open"}
    assert 'name="initial-mode" value="invitation"' in staff.get(PAGE).html
    assert staff.post("/mod/reading", PAGE, reading="everybody", mode="open", **shown).status == 303
    assert (policy["site"], admission.mode()) == ("members", "invitation")


def test_chosen_open_sign_up_outlasts_closing_and_a_public_address(staff: Visitor, settings: Any) -> None:
    admission.set_mode(admission.OPEN)
    assert staff.post("/mod/reading", PAGE, reading="members", mode="open").status == 303
    settings.PUBLIC_URL = URL
    admission.take_variable()
    assert admission.mode() == "open"


@pytest.mark.parametrize(
    ("fields", "expected"), [({}, ("members", "invitation")), ({"audience": "everybody"}, ("everybody", "open"))]
)
def test_public_board_begins_closed_and_its_set_up_page_asks(
    guest: Visitor, policy: dict[str, Any], settings: Any, fields: dict[str, str], expected: tuple[str, str]
) -> None:
    settings.PUBLIC_URL = URL
    admission.take_variable()
    assert sign_up(guest) == 403
    guest.get(set_up.new_link())
    assert 'value="members" checked' in guest.get("/setup").html
    assert guest.post("/setup", name="olga", password=PASSWORD, **fields).location == "/mod/overview"
    admission.take_variable()
    assert (policy["site"], admission.mode()) == expected


def test_closing_the_open_forum_of_the_set_up_ends_its_sign_up(guest: Visitor, policy: dict[str, Any], settings: Any) -> None:
    settings.PUBLIC_URL = URL
    admission.take_variable()
    guest.get(set_up.new_link())
    guest.post("/setup", name="olga", password=PASSWORD, audience="everybody")
    assert guest.post("/mod/reading", PAGE, reading="members", mode="open").status == 303
    assert (policy["site"], admission.mode()) == ("members", "invitation")


def test_set_up_page_says_so_if_the_choice_is_not_saved(guest: Visitor, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*arguments: Any) -> None:
        raise Unavailable("the article service is down")

    for name in ("site_reading", "site_reading_change"):
        monkeypatch.setattr(board, name, fail)
    settings.PUBLIC_URL = URL
    admission.take_variable()
    guest.get(set_up.new_link())
    page = guest.post("/setup", name="olga", password=PASSWORD, audience="everybody")
    assert page.status == 422 and 'role="alert"' in page.html and admission.mode() == "invitation"


@pytest.mark.parametrize(("answer", "expected"), [("members", ("members", "invitation")), ("everybody", ("everybody", "open"))])
def test_upgraded_board_stays_open_and_asks_its_staff_once(
    staff: Visitor, join: Callable[..., Visitor], policy: dict[str, Any], settings: Any, answer: str, expected: tuple[str, str]
) -> None:
    colleague, member = join("jun", is_staff=True, language="en"), join("mina", language="en")
    upgrade()
    assert QUESTION not in staff.get("/").text  # A learner's local board.
    settings.PUBLIC_URL = URL
    admission.take_variable()
    assert [QUESTION in visitor.get("/").text for visitor in (staff, colleague, member)] == [True, True, False]
    assert member.post("/mod/strangers", "/settings", audience=answer).status in (403, 404)
    assert staff.post("/mod/strangers", "/", audience=answer).status == 303
    assert QUESTION not in colleague.get("/").text
    for late_answer in ("members", "everybody"):
        colleague.post("/mod/strangers", PAGE, audience=late_answer)
        assert (policy["site"], admission.mode()) == expected


def test_upgraded_board_keeps_open_sign_up_only_if_it_was_closed_before(staff: Visitor, guest: Visitor, reading: Reading) -> None:
    upgrade()
    reading.is_inherited = True
    reading.set(site="members")
    assert sign_up(guest) == 201 and admission.has_open_question()
    reading.is_inherited = False
    reading.set(site="members")
    assert sign_up(guest, "another") == 403 and not admission.has_open_question()


@pytest.mark.parametrize(("steps", "variable", "is_chosen"), [(" access", "", False), (" access", "open", True), ("", "", True)])
def test_upgrade_takes_only_a_variable_or_a_command_for_a_choice(
    staff: Visitor, steps: str, variable: str, is_chosen: bool
) -> None:
    current.change(saved_steps=steps)
    SignUpMode.objects.create(mode="open", variable=variable)
    upgrade()
    assert admission.stored().is_chosen == is_chosen
