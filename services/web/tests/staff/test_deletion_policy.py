"""Staff choose in the settings, or in a club's set-up, whether deletions through the REST API keep the comments of others."""

import re
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts import set_up
from page_visitor import PASSWORD, Page, Visitor

pytestmark = pytest.mark.ci
SETTINGS = "/mod/settings"


def is_ticked(page: Page) -> bool:
    (checkbox,) = re.findall(r'<input[^>]* name="keeps_comments"[^>]*>', page.html)
    return "checked" in checkbox


def test_staff_turn_the_setting_on_and_off(staff: Visitor, services: BoardServices) -> None:
    assert is_ticked(staff.get(staff.post("/mod/deletion", SETTINGS, keeps_comments="on").location))
    assert services.deletion_policy == {"keeps_comments": True}
    assert not is_ticked(staff.get(staff.post("/mod/deletion", SETTINGS).location))
    services.down = {"article"}
    page = staff.get(SETTINGS)
    assert page.status == 200 and "keeps_comments" not in page.html


@pytest.mark.parametrize("fields", [{"keeps_comments": "on"}, {}])
def test_a_clubs_set_up_offers_it_ticked(guest: Visitor, services: BoardServices, settings: Any, fields: dict[str, str]) -> None:
    guest.get(set_up.new_link())
    assert "keeps_comments" not in guest.get("/setup").html
    settings.MODE = "club"
    assert is_ticked(guest.get("/setup"))
    assert guest.post("/setup", name="olga", password=PASSWORD, **fields).location == "/mod/overview"
    assert services.deletion_policy == {"keeps_comments": bool(fields)}


def test_set_up_during_an_outage_asks_to_save_it_again(database: Any, services: BoardServices, settings: Any) -> None:
    settings.MODE = "club"
    olga = Visitor("en")
    olga.get(set_up.new_link())
    services.down = {"article"}
    page = olga.post("/setup", name="olga", password=PASSWORD, keeps_comments="on")
    assert "could not be saved" in page.text and is_ticked(page)
    services.down = set()
    assert olga.post("/mod/deletion", keeps_comments="on").status == 303
    assert services.deletion_policy == {"keeps_comments": True}
