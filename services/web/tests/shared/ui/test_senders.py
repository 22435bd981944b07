"""Tests of CSRF failures: a cross-site form never gets a token back, while the board's own expired form keeps its text.

The request's headers tell who sent a form: another site (FOREIGN), this site (OWN), or it cannot be told (UNKNOWN). A form of
unknown origin gets its text back, but no token. Tests post through `visitor.client`, which sends no CSRF token, and `Page` wraps
the response.
"""

import re
from collections.abc import Callable

import pytest
from board_services import BoardServices
from django.conf import settings
from page_visitor import Page, Visitor

OURS = "http://testserver"
TEXT = {"content": "a long text", "title": "a title", "name": "somebody"}
FOREIGN = [
    {"Origin": "https://other.example", "Sec-Fetch-Site": "cross-site"},
    {"Origin": f"{OURS}:8001", "Sec-Fetch-Site": "same-site"},
    {"Origin": f"{OURS}:8001"},
    {"Origin": "null"},
    {"Sec-Fetch-Site": "cross-site"},
    {"Origin": OURS, "Sec-Fetch-Site": "cross-site"},
    {"Referer": f"{OURS}.other.example/"},
]
UNKNOWN = [{}, {"Referer": "http://["}, {"Origin": "https://testserver"}, {"Origin": "null", "Sec-Fetch-Site": "same-origin"}]
OWN = [{"Origin": OURS, "Sec-Fetch-Site": "same-origin"}, {"Origin": OURS}, {"Sec-Fetch-Site": "same-origin"}, {"Referer": OURS}]


def has_token(page: Page) -> bool:
    return "csrfmiddlewaretoken" in page.html or settings.CSRF_COOKIE_NAME in page.response.cookies


@pytest.mark.full
@pytest.mark.parametrize("is_logged_in", [True, False])
def test_response_to_a_cross_site_form_has_neither_a_token_nor_its_text(
    join: Callable[..., Visitor], guest: Visitor, services: BoardServices, is_logged_in: bool
) -> None:
    visitor, post = join("olga", is_staff=True) if is_logged_in else guest, services.article()["id"]
    paths = [f"/a/{post}/delete", f"/a/{post}/comments", "/b/free/new", "/login", "/settings/password", "/learn/1", "/nowhere"]
    for path in paths:
        for headers in FOREIGN + UNKNOWN:
            for fields in (TEXT, {}):
                page = Page(visitor.client.post(path, fields, headers=headers))
                assert page.status == (404 if path == "/nowhere" else 403)
                assert not has_token(page), (path, headers)
                assert (TEXT["content"] in page.html) == (bool(fields) and headers in UNKNOWN), (path, headers)
    assert post in services.now.articles


def test_error_page_of_a_csrf_exempt_view_has_no_token(guest: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("board_web.forum.pages.views.preferences.safe_next", lambda request: 1 / 0)
    page = Page(guest.client.post("/preferences", TEXT, headers=FOREIGN[0]))
    assert (page.status, has_token(page)) == (500, False)


@pytest.mark.ci
@pytest.mark.parametrize("headers", OWN)
def test_an_expired_form_of_the_board_is_sent_again_with_one_click(
    join: Callable[..., Visitor], services: BoardServices, headers: dict[str, str]
) -> None:
    olga, post = join("olga"), services.article()["id"]
    page = Page(olga.client.post(f"/a/{post}/comments", {"content": "a long text"}, headers=headers))
    assert (page.status, "a long text</textarea>" in page.html) == (403, True)
    token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', page.html)[-1]
    olga.client.post(f"/a/{post}/comments", {"content": "a long text", "csrfmiddlewaretoken": token}, headers=headers)
    assert [comment["content"] for comment in services.now.comments[post]] == ["a long text"]


def test_an_expired_form_without_a_text_is_not_offered_again(join: Callable[..., Visitor], services: BoardServices) -> None:
    page = Page(join("olga", is_staff=True).client.post(f"/a/{services.article()['id']}/delete", headers=OWN[0]))
    assert (page.status, "<form" in page.html.partition("<main")[2].partition("</main>")[0]) == (403, False)
