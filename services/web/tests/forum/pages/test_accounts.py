"""Tests of the sign-up, login and logout pages: sessions, redirects, and forms whose session or CSRF token has expired.

`visitor.client.post` sends no token. `services.now.articles` has the posts in a fake of the other services. The sample post has
the title "제목" and the text "긴 글".
"""

import re
from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices
from django.conf import settings
from page_visitor import PASSWORD, Page

# The headers that a browser sends with a form of the board's own pages.
FROM_THE_BOARD = {"Origin": "http://testserver"}
Join = Callable[..., Any]


def test_visitor_can_sign_up_log_out_and_log_in(guest: Any) -> None:
    assert guest.post("/signup", name="소나무", password=PASSWORD, next="/b/free").location == "/b/free"
    assert "소나무" in guest.get("/").text
    assert guest.post("/logout", form_at="/").status == 303
    assert "로그인" in guest.get("/").text  # Korean: "log in"
    assert guest.post("/login", name="소나무", password=PASSWORD).status == 303
    assert "소나무" in guest.get("/").text


def test_form_errors_are_shown_and_keep_the_name_but_not_the_password(guest: Any, join: Join) -> None:
    join("minji")
    page = guest.post("/signup", name="ＭＩＮＪＩ", password="12345678")
    assert page.status == 422 and "이미 사용 중인 닉네임입니다" in page.text  # Korean: "this name is taken"
    page = guest.post("/signup", name="jun_h", password="12345678")
    # Korean: "password"
    assert page.status == 422 and "비밀번호" in page.text and 'value="jun_h"' in page.html and "12345678" not in page.html
    page = guest.post("/login", name="minji", password="wrong")
    # Korean: "wrong name or password"
    assert page.status == 422 and "닉네임이나 비밀번호가 올바르지 않습니다" in page.text and 'value="minji"' in page.html


@pytest.mark.full
@pytest.mark.parametrize(
    ("name", "expected"),
    # Korean: "enter a name", "must begin with", "already taken", "cannot be used".
    [("", "닉네임을 입력해"), ("7up", "시작해야 합니다"), ("Minji", "이미 사용 중인"), ("admin", "사용할 수 없는")],
)
def test_sign_up_shows_all_errors_at_once(name: str, expected: str, guest: Any, join: Join) -> None:
    join("minji")
    page = guest.post("/signup", name=name, password="short")
    assert page.status == 422 and expected in page.text and "8자 이상이어야" in page.text  # Korean: "at least 8 characters"


def test_errors_of_a_field_share_one_element_id(guest: Any) -> None:
    """A password with two errors must have a single element for its field to refer to."""
    page = guest.post("/signup", name="jun_h", password="1234")
    assert page.html.count('class="wrong"') >= 2 and page.html.count('id="id_password_error"') == 1


def test_login_page_says_which_action_needs_it(guest: Any, services: BoardServices) -> None:
    article = services.article()
    heart, comment = re.findall(r'href="(/login[^"]+(?:like|composer))"', guest.get(f"/a/{article['id']}").html)
    # Korean: "to like", "to comment"
    assert "좋아요를 누르려면" in guest.get(heart).text and "댓글을 쓰려면" in guest.get(comment).text
    assert "글을 쓰려면" in guest.get(guest.get("/b/free/new").location).text  # Korean: "to write a post"
    assert "려면" not in guest.get("/login?next=/b/free").text  # Korean: "in order to"


def test_editor_page_carries_the_user_id_for_drafts(join: Join) -> None:
    """scripts/drafts.js keeps drafts in the browser, which several people may use."""
    minji = join("minji")
    assert f'data-user="{minji.id}"' in minji.get("/b/free/new").html


@pytest.mark.ci
def test_login_is_blocked_after_ten_wrong_passwords(guest: Any, join: Join) -> None:
    join("minji")
    for _ in range(10):
        assert "올바르지 않습니다" in guest.post("/login", name="Minji", password="guess").text  # Korean: "is wrong"
    page = guest.post("/login", name="minji", password=PASSWORD)
    assert page.status == 422 and "분 후에 다시" in page.text  # Korean: "again in ... minutes"


@pytest.mark.ci
def test_a_new_password_ends_other_sessions(join: Join, guest: Any) -> None:
    minji, new = join("minji"), "a new and longer one"
    guest.post("/login", name="minji", password=PASSWORD)
    assert "/settings/password" in minji.get("/settings").html
    wrong = minji.post("/settings/password", password="guess", new_password=new)
    assert wrong.status == 422 and "현재 비밀번호가 올바르지 않습니다" in wrong.text  # Korean: "the current password is wrong"
    # Korean: "at least 8 characters"
    assert "8자 이상" in minji.post("/settings/password", password="guess", new_password="short").text
    common = minji.post("/settings/password", password=PASSWORD, new_password="password")
    assert common.status == 422 and 'id="id_new_password_error"' in common.html
    assert minji.post("/settings/password", password=PASSWORD, new_password=new).location == "/settings?password=changed"
    assert "비밀번호를 변경했습니다" in minji.get("/settings?password=changed").text  # Korean: "the password was changed"
    assert "minji" in minji.get("/").text and "로그인" in guest.get("/").text  # Korean: "log in"
    assert guest.post("/login", name="minji", password=PASSWORD).status == 422
    assert guest.post("/login", name="minji", password=new).status == 303


@pytest.mark.full
@pytest.mark.parametrize(
    "address", ["https://evil.example/", "//evil.example", "/\\evil.example", "javascript:alert(1)", "http:evil"]
)
def test_next_parameter_cannot_redirect_to_another_site(address: str, guest: Any, join: Join) -> None:
    join("minji")
    assert guest.post("/login", name="minji", password=PASSWORD, next=address).location == "/"
    assert guest.post("/preferences", form_at="/", theme="dark", next=address).location == "/"


def test_login_replaces_the_session_key(guest: Any, join: Join) -> None:
    """This prevents session fixation."""
    join("minji")
    session = guest.client.session
    session["planted"] = True
    session.save()
    guest.client.cookies[settings.SESSION_COOKIE_NAME] = session.session_key
    guest.post("/login", name="minji", password=PASSWORD)
    assert guest.client.cookies[settings.SESSION_COOKIE_NAME].value != session.session_key
    assert not session.exists(session.session_key)


def test_a_form_without_its_token_is_shown_again_with_its_text(join: Join, services: BoardServices) -> None:
    """A login in another tab replaces the CSRF token. Nothing is saved until the form is sent again."""
    minji = join("minji")
    answer = minji.client.post("/b/free/new", {"board": "free", "title": "제목", "content": "긴 글"}, headers=FROM_THE_BOARD)
    page = answer.content.decode()
    # Korean: "has expired"
    assert answer.status_code == 403 and "만료되었습니다" in page and "긴 글</textarea>" in page and 'value="제목"' in page
    assert services.now.articles == {}


def test_form_sent_without_any_cookie_is_shown_again_with_login_fields(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    minji.client.cookies.clear()
    fields = {"board": "free", "title": "제목", "content": "긴 글"}
    page = Page(minji.client.post("/b/free/new", fields, headers=FROM_THE_BOARD))
    assert page.status == 403 and "긴 글</textarea>" in page.html and 'name="login-password"' in page.html
    sent = minji.post("/b/free/new", form_at="/login", **fields, **{"login-name": "minji", "login-password": PASSWORD})
    assert sent.status == 303 and len(services.now.articles) == 1


def test_login_without_a_csrf_token_is_shown_again(guest: Any, join: Join) -> None:
    join("minji")
    page = Page(guest.client.post("/login", {"name": "minji", "password": PASSWORD, "next": "/b/free"}, headers=FROM_THE_BOARD))
    assert page.status == 422 and "쿠키" in page.text and PASSWORD not in page.html  # Korean: "cookie"
    assert 'value="minji"' in page.html and 'name="next" value="/b/free"' in page.html
    assert "로그인" in guest.get("/").text  # Korean: "log in"


def test_csrf_failure_behind_an_unconfigured_proxy_logs_the_missing_setting(guest: Any, caplog: pytest.LogCaptureFixture) -> None:
    """The browser uses HTTPS, which this process cannot know without BOARD_PROXY."""
    guest.get("/login")
    answer = guest.client.post("/login", {"name": "minji", "password": PASSWORD}, headers={"Origin": "https://testserver"})
    assert answer.status_code == 403 and "BOARD_PROXY" in caplog.text


def test_form_sent_after_the_session_ended_can_be_resent_with_a_login(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    minji.client.cookies.pop(settings.SESSION_COOKIE_NAME)
    page = minji.post("/b/free/new", form_at="/login", board="free", title="제목", content="긴 글")
    # Korean: "you were logged out"
    assert page.status == 403 and "로그인이 풀렸습니다" in page.text and "긴 글</textarea>" in page.html
    fields = {"board": "free", "title": "제목", "content": "긴 글", "login-name": "minji"}
    page = minji.post("/b/free/new", form_at="/login", **fields, **{"login-password": "wrong"})
    assert page.status == 403 and "긴 글</textarea>" in page.html and "올바르지 않습니다" in page.text  # Korean: "is wrong"
    assert minji.post("/b/free/new", form_at="/login", **fields, **{"login-password": PASSWORD}).status == 303
    assert len(services.now.articles) == 1


def test_language_and_theme_are_kept(guest: Any) -> None:
    assert '<html lang="ko" data-accent="indigo">' in guest.get("/").html
    assert guest.post("/preferences", form_at="/", language="en", next="/b/free").location == "/b/free"
    guest.post("/preferences", form_at="/", theme="dark", next="/")
    page = guest.get("/")
    assert '<html lang="en" data-accent="indigo" data-theme="dark">' in page.html
    assert "Log in" in page.text and "Free talk" in page.text
    guest.post("/preferences", form_at="/", theme="", next="/")
    assert '<html lang="en" data-accent="indigo">' in guest.get("/").html


def test_language_defaults_to_the_browsers_accept_language(database: Any, services: BoardServices) -> None:
    from page_visitor import Visitor

    assert '<html lang="en" data-accent="indigo">' in Visitor("en-GB,en;q=0.9").get("/").html
    assert '<html lang="ko" data-accent="indigo">' in Visitor("de").get("/").html
