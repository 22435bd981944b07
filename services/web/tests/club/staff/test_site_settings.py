"""Tests of the staff's settings page. Each section saves only its own fields, and environment variables take precedence.

`staff` is a logged-in member of staff, `guest` an anonymous `Visitor` (a wrapper of Django's test client), and `join(name)` makes
a member. `current.site` caches the site's settings, and `policy` is a stub of the article service's setting of who may read the
site.

Two fields are called `mode`. On /mod/reading it is the sign-up mode (open, invitation or closed). On PAGE it is the site's mode:
"club" hides Kafka, and "learner" shows lessons about it. `admission.take_variable()` applies BOARD_SIGN_UP, as every start does.
"""

import io
import re
from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts import admission
from board_web.base.site.current import current
from board_web.shared.clients import board
from django.core.files.uploadedfile import SimpleUploadedFile
from page_visitor import Visitor
from PIL import Image
from servicekit.rest.problems import Unavailable

PAGE = "/mod/settings"


def png(width: int, height: int) -> SimpleUploadedFile:
    """Return an upload of a red image with a blue left end, which cropping would cut off."""
    image, file = Image.new("RGB", (width, height), "red"), io.BytesIO()
    image.paste("blue", (0, 0, width // 10, height))
    image.save(file, "PNG")
    return SimpleUploadedFile("logo.png", file.getvalue())


def checked_radios(html: str) -> list[str]:
    """Return the checked radio buttons, in page order: who reads, the sign-up mode, and the site's mode."""
    return re.findall(r'type="radio" name="(?:reading|mode)" value="(\w+)" checked', html)


def test_appearance_and_rules_are_saved_separately(staff: Visitor, guest: Visitor) -> None:
    assert staff.post("/mod/site", PAGE, content="Be kind").location == f"{PAGE}?saved=rules#rules"
    saved = staff.post("/mod/site", PAGE, site_name="Hikers", tagline="", accent="pine")
    assert saved.location == f"{PAGE}?saved=look#look" and staff.get(saved.location).text.count("have been saved") == 1
    assert (current.site.name, current.site.rules) == ("Hikers", "Be kind") and 'data-accent="pine"' in guest.get("/login").html

    refused = staff.post("/mod/site", PAGE, site_name="Walkers", accent="pink")
    assert refused.status == 422 and 'value="Walkers"' in refused.html and "Be kind</textarea>" in refused.html
    assert staff.post("/mod/site", site_name="Walkers", tagline="Slowly", content="").status == 303
    assert (current.site.name, current.site.accent, current.site.rules) == ("Walkers", "pine", "")


@pytest.mark.full
def test_a_wide_logo_is_kept_whole_until_it_is_removed(staff: Visitor, guest: Visitor) -> None:
    assert staff.post("/mod/site", PAGE, site_name="Hikers", logo=png(800, 200)).status == 303
    (path,) = re.findall(r'<img class="logo" src="([^"]+)"', guest.get("/login").html)
    logo = Image.open(io.BytesIO(guest.client.get(path).content))
    # The logo is scaled down, not cropped: a pixel at its left end is still blue (channel 2).
    assert (logo.format, logo.size) == ("WEBP", (576, 144)) and logo.getpixel((4, 96))[2] > 200

    disguised_svg = SimpleUploadedFile("logo.png", b"<svg onload='alert(1)'/>")
    refused = staff.post("/mod/site", PAGE, site_name="Walkers", logo=disguised_svg)
    assert refused.status == 422 and 'id="id_logo_error"' in refused.html and 'value="Walkers"' in refused.html
    # Saving another field keeps the name and the logo.
    assert staff.post("/mod/site", PAGE, tagline="Slowly").status == 303
    assert current.site.name == "Hikers" and guest.client.get(path).status_code == 200
    # A logo whose scaled height would round to 0 is accepted too.
    assert staff.post("/mod/site", PAGE, logo=png(1000, 1)).status == 303
    assert staff.post("/mod/site", PAGE, site_name="Hikers", remove_logo="on").status == 303
    assert guest.client.get(path).status_code == 404 and not current.load().logo


def test_a_refused_form_asks_for_its_logo_again(staff: Visitor) -> None:
    assert "choose the logo again" in staff.post("/mod/site", "/rules", site_name="", logo=png(10, 10)).text


def test_reading_and_sign_up_settings_are_saved_by_one_form(staff: Visitor, policy: dict[str, Any]) -> None:
    # The form sends an empty hidden `approval` before the checkbox, so that "unchecked" differs from "not in this form".
    assert staff.post("/mod/reading", PAGE, reading="members", mode="invitation", approval=["", "on"]).status == 303
    assert checked_radios(staff.get(PAGE).html)[:2] == ["members", "invitation"] and admission.needs_approval()
    assert staff.post("/mod/reading", reading="everybody").status == 303
    assert (policy["site"], admission.mode(), admission.needs_approval()) == ("everybody", "invitation", True)
    assert staff.post("/mod/reading", PAGE, reading="members", mode="ajar").status == 422 and policy["site"] == "everybody"
    assert staff.post("/mod/reading", PAGE, approval="").status == 303 and not admission.needs_approval()


def test_environment_variables_are_shown_and_override_the_form(staff: Visitor, policy: dict[str, Any], settings: Any) -> None:
    # Imitate BOARD_READING=members, BOARD_SIGN_UP=invitation and BOARD_MODE=club.
    policy |= {"site": "members", "site_is_fixed": True}
    settings.SIGN_UP, settings.MODE = "invitation", "club"
    admission.take_variable()
    page = staff.get(PAGE)
    assert page.html.count('<fieldset class="field" disabled>') == 3
    assert all(
        f"{variable} sets this" in page.text
        for variable in ("BOARD_READING=members", "BOARD_SIGN_UP=invitation", "BOARD_MODE=club")
    )
    assert "If they suit you, just press Save." in page.text
    refused = staff.post("/mod/reading", PAGE, reading="everybody", mode="open")
    assert refused.status == 422 and checked_radios(refused.html) == ["members", "invitation"]
    refused = staff.post(PAGE, mode="learner")
    assert refused.status == 422 and checked_radios(refused.html)[2] == "club" and current.load().mode != "learner"
    # No variable sets `approval`, so staff can still change it.
    assert staff.post("/mod/reading", PAGE, approval="on").status == 303
    assert (policy["site"], admission.mode(), admission.needs_approval()) == ("members", "invitation", True)


def test_on_an_upgraded_site_the_form_can_override_the_sign_up_variable(staff: Visitor, settings: Any) -> None:
    current.change(is_upgraded=True)  # The site dates from an earlier release.
    settings.SIGN_UP = "closed"
    admission.take_variable()
    assert "started with BOARD_SIGN_UP=closed" in staff.get(PAGE).text
    assert staff.post("/mod/reading", PAGE, mode="open").status == 303 and admission.mode() == "open"


def test_staff_choose_the_mode(staff: Visitor, guest: Visitor) -> None:
    current.change(mode="")
    assert "No mode has been chosen" in staff.get(PAGE).text and staff.post(PAGE, mode="shop").status == 422
    assert staff.post(PAGE, mode="club").status == 303 and 'href="/learn"' not in guest.get("/login").html
    assert staff.post(PAGE, mode="learner").status == 303 and 'href="/learn"' in guest.get("/login").html


def test_a_board_with_debug_pages_cannot_become_a_club(staff: Visitor, settings: Any) -> None:
    current.change(mode="learner")
    settings.DEBUG = True
    assert "A club cannot have debug pages" in staff.post(PAGE, mode="club").text
    assert current.site.mode == "learner"


def test_page_works_while_the_article_service_is_down(staff: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*arguments: Any) -> None:
        raise Unavailable("the article service is down")

    for name in ("site_reading", "site_reading_change"):
        monkeypatch.setattr(board, name, fail)
    assert "not responding" in staff.get(PAGE).text
    assert staff.post("/mod/reading", PAGE, reading="members", mode="closed").status == 422 and admission.mode() == "open"
    assert staff.post("/mod/reading", PAGE, mode="closed").status == 303 and admission.mode() == "closed"


@pytest.mark.full
@pytest.mark.usefixtures("policy", "_parts_respond")
@pytest.mark.parametrize("language", ["en", "ko"])
def test_a_clubs_staff_pages_have_no_technical_words(
    join: Callable[..., Visitor], services: BoardServices, language: str
) -> None:
    current.change(mode="club")
    # Remove the sample board about Kafka, whose name would be in the menu.
    services.boards[:] = [stored for stored in services.boards if stored["slug"] != "kafka"]
    board.boards.reload()
    staff, post = join("olga", is_staff=True, language=language), services.article(writer_id=7)["id"]
    join("mina").post(f"/report/article/{post}", reason="spam")
    # "log" has no slash because its page is /modlog. The Korean words are the same four Kafka terms.
    for path in ("", "/overview", "/settings", "/closed", "/u", "/u/mina", "/sign-up", "/boards", "log", f"/article/{post}"):
        page = staff.get(f"/mod{path}")
        assert page.status == 200 and not re.findall("(?i)kafka|broker|partition|offset|카프카|브로커|파티션|오프셋", page.html)


def test_members_cannot_change_settings(join: Callable[..., Visitor]) -> None:
    member, before = join("mina"), current.load()
    for path in (PAGE, "/mod/overview", "/mod/reading"):
        assert member.get(path).status == member.post(path, "/rules", mode="club", action="hide").status == 403
    assert current.load() is before and "/mod/settings" not in member.get("/modlog").html
