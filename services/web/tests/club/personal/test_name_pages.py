"""Tests of the pages on which members and staff change a name."""

from collections.abc import Callable

import pytest
from board_rules.decisions.models import Decision
from page_visitor import PASSWORD, Visitor

pytestmark = pytest.mark.ci
Join = Callable[..., Visitor]
PAGE = "/settings/name"


@pytest.mark.full
def test_a_member_changes_their_name_once_with_their_password(join: Join) -> None:
    member, guest = join("minji", language="en"), Visitor("en")
    assert member.post(PAGE, name="Kim", password="wrong").status == 422
    for name in ("", "k", "admin", "<b>", "a\0b", "k" * 500):
        assert member.post(PAGE, name=name, password=PASSWORD).status == 422, name
    page = member.get(member.post(PAGE, name="Kim", password=PASSWORD).location)
    assert "log in with this name: Kim" in page.text and "Staff have changed" not in page.text
    assert "less than 30 days ago" in member.post(PAGE, name="Park", password=PASSWORD).text
    assert "<h1>Kim</h1>" in guest.get("/u/minji").html
    assert "already taken" in guest.post("/signup", name="minji", password=PASSWORD).text
    assert not Decision.objects.exists()


def test_a_change_by_staff_is_logged_and_shown_to_the_member(join: Join) -> None:
    staff, member = join("olga", is_staff=True, language="en"), join("minji", language="en")
    page = f"/mod/name/{member.id}"
    assert member.post(page, PAGE, name="Kim").status == 403 and staff.get("/mod/name/" + "9" * 30).status == 404
    assert "already taken" in staff.post(page, name="Olga").text
    for _ in range(2):
        assert staff.post(page, name="Kim", reason="asked for it").location == "/mod/u/Kim"
    assert "Kim" in staff.get("/mod/u/minji").text
    log = staff.get("/modlog").text
    assert log.count("Name changed") == 1 and "minji" not in log
    assert "Staff have changed your name" in member.get("/members").text
    member.post(f"{PAGE}/seen", "/members", shown_name="Kim")
    assert "Staff have changed your name" not in member.get("/members").text
