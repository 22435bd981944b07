"""Tests of the site's name, tagline and rules, which staff edit.

The form is at /mod/site. `current.site` is the process's cached copy of the `Site` row, so that pages need no query for it.
"""

from collections.abc import Callable, Iterator

import pytest
from board_web.base.site.current import current
from board_web.base.site.models import RULES_MAX, Site
from django.db import connection
from django.test.utils import CaptureQueriesContext
from page_visitor import Visitor

Join = Callable[..., Visitor]
FORM = {
    "site_name": "등산 <모임>",  # "Hiking <club>"
    "tagline": "토요일마다 산에 갑니다",
    "content": "1. **광고** 금지\r\n2. <script>예의</script>",  # The rules, in Markdown.
}


@pytest.fixture(autouse=True)
def _forget_the_site() -> Iterator[None]:
    yield
    current.site = Site()


@pytest.mark.ci
@pytest.mark.usefixtures("web_cache")
def test_staff_name_the_board_and_every_page_follows_at_once(join: Join, guest: Visitor) -> None:
    assert "<title>board</title>" in guest.get("/").html and "규칙이 없습니다" in guest.get("/rules").text  # "There are no rules"
    staff = join("olga", is_staff=True)
    assert staff.post("/mod/site", **FORM).status == 303
    home = guest.get("/")
    assert "<title>등산 &lt;모임&gt;</title>" in home.html and FORM["tagline"] in home.text
    for path in ("/rules", "/signup"):
        with CaptureQueriesContext(connection) as queries:
            page = guest.get(path)
        assert "<strong>광고</strong>" in page.html and "&lt;script&gt;" in page.html
        assert not [query for query in queries if '"site"' in query["sql"]]
    # The error page for a body that is no form has the new name too.
    assert "등산 &lt;모임&gt;" in guest.client.post("/login", "{}", content_type="application/json").content.decode()
    assert guest.client.get("/v1/site").json()["name"] == FORM["site_name"]
    assert FORM["tagline"] in staff.get("/mod/site").html


@pytest.mark.usefixtures("database")
def test_site_saved_by_another_process_is_seen_after_a_reload() -> None:
    Site.objects.create(name="Hikers")
    assert (current.site.name, current.load().name, current.site.name) == ("board", "Hikers", "Hikers")


def test_members_cannot_change_the_site(join: Join, guest: Visitor) -> None:
    member = join("mina")
    assert guest.get("/mod/site").location.startswith("/login")
    assert (member.get("/mod/site").status, member.post("/mod/site", "/rules", **FORM).status) == (403, 403)
    assert not Site.objects.exists()


@pytest.mark.parametrize("change", [{"site_name": " "}, {"site_name": "가" * 41}, {"content": "x" * (RULES_MAX + 1)}])
@pytest.mark.full
def test_a_refused_form_keeps_its_text(join: Join, change: dict[str, str]) -> None:
    page = join("olga", is_staff=True).post("/mod/site", **FORM | change)
    assert page.status == 422 and FORM["tagline"] in page.html and f'id="id_{next(iter(change))}_error"' in page.html
    assert not Site.objects.exists()
