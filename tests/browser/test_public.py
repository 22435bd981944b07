"""Tests of a public board behind a real Caddy proxy with TLS and docs/Caddyfile. The board is given only its public URL.

`public.board` is the running site (`ask` calls a service directly), and `public.proxy.ask` sends a request through Caddy.
`visitor()` returns a new browser profile: `sign_up()` creates an account, `write()` writes a post, and `press(label)` clicks a
button.

Korean labels: 콘솔 (console), 사이트 이름 (site name), 이용 규칙 (rules), 저장 (save), 주소 (address), 한국어 이름 (Korean name),
게시판 만들기 (create a board), 위로 (move up), 제목 (title), 사진 (picture), 내용 (content), 사진 넣기 (add a picture),
등록 (submit).
"""

import os
import re
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import log_guard
import pytest
import requests
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD, Visitor
from peers.caddy import Caddy
from photos import photo
from playwright.sync_api import Browser, expect
from running_board import OPEN_FORUM, EmbeddedBoard, embedded_board
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board
WRONG_PASSWORDS_MAX = 10
# Routes for other services and for the operator, which the proxy must not publish.
INTERNAL = re.compile(
    r"/v1/(outbox|comparison|replays|entries|articles/(states|access|cursors|slice|total|gone)|comments/states|comment-counts/new"
    r"|reading(/articles)?|internal/(mail|staff|blocks|mentions|comment-counts/new|articles/1/(likers|closed)))$"
)
# Routes that several services have are published under the service's name.
SHARED = ("/v1/decisions", "/v1/openapi")
# Notification has these routes too, but at the board's address web serves them and passes them on.
THROUGH_WEB = ("/v1/blocks", "/v1/threads/1/read")


@dataclass(frozen=True)
class Public:
    """The running site and the proxy in front of it."""

    board: EmbeddedBoard
    proxy: Caddy

    def command(self, *arguments: str) -> str:
        """Return the output of `./board …` run without the public URL in the environment."""
        done = subprocess.run(self.board.command(*arguments), capture_output=True, text=True, env=os.environ, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def account(self) -> dict[str, Any]:
        answer = self.proxy.ask("POST", "/v1/accounts", {"name": f"api{secrets.token_hex(4)}", "password": PASSWORD})
        assert answer.status == 201, answer.text
        return dict(answer.json())


@pytest.fixture(scope="module")
def public(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Public]:
    proxy = Caddy(tmp_path_factory.mktemp("caddy"))
    if not proxy.is_installed:
        pytest.skip("there is no Caddy; on Debian and Ubuntu: apt-get install caddy")
    environment = {"BOARD_PUBLIC_URL": f"{proxy.url.upper()}/"}  # Upper case and a trailing slash, which must be normalized.
    with (
        embedded_board(tmp_path_factory.mktemp("public"), brokers=1, environment=environment | OPEN_FORUM) as board,
        proxy.before(board.layout.port_base),  # Runs Caddy in front of the site's ports.
    ):
        yield Public(board, proxy)


@pytest.fixture
def visitor(public: Public, chromium: Browser) -> Iterator[NewVisitor]:
    with ExitStack() as stack:
        yield lambda **profile: stack.enter_context(Visitor(chromium, public.proxy.url, any_certificate=True, **profile))


def test_people_sign_up_write_and_see_each_other_live(public: Public, visitor: NewVisitor) -> None:
    writer, reader = visitor(), visitor()
    writer.sign_up()
    assert {cookie["secure"] for cookie in writer.page.context.cookies()} == {True}
    path = writer.write("인터넷의 첫 글")
    with reader.page.expect_response("**/live?*"):
        reader.open(path)
    writer.comment(path, "프록시를 거친 댓글")
    expect(reader.comment_of("프록시를 거친 댓글")).to_be_visible()

    # On a public site the first account is not made staff, and sees neither the staff's pages nor anything about Kafka.
    expect(writer.page.locator("a[href^='/console'], a[href^='/learn'], a[href^='/mod/'], .brokers, .address")).to_have_count(0)
    assert public.proxy.ask("GET", "/live/page?of=/console").status == 404
    public.command("staff", writer.name)
    expect(writer.open("/mod/system").get_by_role("link", name="콘솔")).to_be_visible()
    # As staff, name the site and write its rules. Then create a board ("hikes", 산행) and move it above "notices" (공지).
    for section, label, text in (("#look", "사이트 이름", "토요 등산 모임"), ("#rules", "이용 규칙", "광고는 안 됩니다.")):
        form = writer.open("/mod/settings").locator(section)
        form.get_by_label(label).fill(text)
        form.get_by_role("button", name="저장").click()
        form.get_by_role("status").wait_for()
    expect(reader.open("/signup")).to_have_title("가입 · 토요 등산 모임")
    expect(reader.page.locator("main .prose")).to_have_text("광고는 안 됩니다.")

    writer.open("/mod/boards").get_by_label("주소").fill("hikes")
    writer.page.get_by_label("한국어 이름").fill("산행")
    writer.press("게시판 만들기")
    writer.page.locator("#board-hikes").get_by_role("button").first.click()
    writer.page.get_by_role("button", name="위로").click()
    expect(writer.page.locator("#boards li").last).to_contain_text("공지")
    # The menu lists "free", "questions", "show", "hikes" and "notices".
    expect(reader.open("/").locator(".side a[href^='/b/']")).to_contain_text(["자유", "질문", "자랑", "산행", "공지"])
    writer.write("첫 산행", board="hikes")


def test_pictures_pass_the_proxy_and_a_text_survives_one_that_is_too_large(visitor: NewVisitor, tmp_path: Path) -> None:
    writer, file = visitor(script=False), tmp_path / "photo.jpg"
    writer.sign_up()
    page = writer.open("/b/free/new")
    page.get_by_label("제목").fill("사진")
    page.get_by_label("내용").fill("남는 글")
    # A file over the limit shows an error, and a smaller one the picture.
    for size, expected_selector in ((110 * 10**6, ".wrong.strip"), (3 * 10**6, ".prose img")):
        file.write_bytes(photo())
        os.truncate(file, size)
        page.get_by_label("사진 넣기").set_input_files(file)
        writer.press("등록")
        expect(page.locator(expected_selector)).to_be_visible()
    expect(page.locator("article .prose")).to_have_text("남는 글")


def test_rest_api_is_served_under_the_public_host_name(public: Public) -> None:
    ask, token = public.proxy.ask, {"Authorization": f"Bearer {public.account()['token']}"}
    article = ask("POST", "/v1/articles", {"board_id": "1", "title": "제목", "content": "본문"}, headers=token).json()
    assert ask("POST", "/v1/comments", {"article_id": article["id"], "content": "댓글"}, headers=token).status == 201
    assert ask("PUT", f"/v1/articles/{article['id']}/likes/me", headers=token).json()["like_count"] == 1
    wait_until(lambda: ask("GET", f"/read-view/v1/articles/{article['id']}").json()["comment_count"] == 1, "the comment's count")
    assert ask("GET", "/v1/site").json()["url"] == public.proxy.url
    large = ask("POST", "/v1/articles", {"content": "x" * (1 << 20)}, headers=token)
    assert (large.status, large.json()["code"]) == (413, "too_large")
    assert ask("POST", "/v1/articles", headers=token | {"Content-Length": "3000000"}).status == 413


def test_every_route_of_every_service_is_published_or_known_to_be_internal(public: Public) -> None:
    """A new route fails this test until it is added to `routes` in its service's pyproject.toml, or to INTERNAL."""
    for service, url in public.board.urls.items():
        document = requests.get(f"{url}/v1/openapi", headers={"Accept": "application/vnd.oai.openapi+json"}, timeout=60).json()
        for route in (*document["paths"], "/v1/openapi"):
            path = re.sub(r"\{\w+\}", "1", route)
            # read-view has the same paths as the article service, so all its routes are published under /read-view.
            has_prefix = service == "read-view" or (path in SHARED and service != "web")
            # TRACE changes nothing, so it is safe on every route. The response's `Allow` header shows which view answered.
            serving_url = public.board.urls["web"] if path in THROUGH_WEB else url
            direct_response = requests.request("TRACE", serving_url + path, timeout=60)
            proxied_response = public.proxy.ask("TRACE", f"/{service}{path}" if has_prefix else path)
            if INTERNAL.match(path):
                assert proxied_response.status == 404, (service, path)
                assert proxied_response.json()["title"].startswith("this path is not published; routes in "), (service, path)
            else:
                assert (proxied_response.status, proxied_response.headers["Allow"]) == (
                    direct_response.status_code,
                    direct_response.headers["Allow"],
                ), (service, path)
    # Internal routes cannot be reached through a prefix, a double slash or dot segments either.
    for path in (
        "/readyz",
        "/article/v1/outbox",
        "//v1/outbox",
        "/v1/articles/1/../../outbox",
        "/v1/articles/1/..%2f..%2foutbox",
    ):
        assert public.proxy.ask("GET", path).status == 404, path


def test_proxy_shows_an_error_page_while_the_board_is_down(tmp_path: Path) -> None:
    proxy = Caddy(tmp_path)
    if not proxy.is_installed:
        pytest.skip("there is no Caddy; on Debian and Ubuntu: apt-get install caddy")
    # The site's ports are reserved, but the site is never started.
    with proxy.before(EmbeddedBoard(tmp_path / "data").layout.port_base):
        page = proxy.ask("GET", "/reset?key=secret-key", headers={"Referer": f"{proxy.url}/signup?invitation=secret-key"})
        assert (page.status, page.headers.get_content_type()) == (502, "text/html")
        assert "잠시 접속할 수 없습니다" in page.text and "not available right now" in page.text
        for path in ("/v1/articles", "/read-view/v1/articles"):
            answer = proxy.ask("GET", path)
            assert (answer.status, answer.json()["code"]) == (502, "unavailable")
        wait_until(lambda: "connection refused" in (tmp_path / "caddy.log").read_text("utf-8"), "the cause in Caddy's log")
    assert "secret-key" not in (tmp_path / "caddy.log").read_text("utf-8")


def test_rate_limits_use_the_real_client_address_and_ignore_a_forged_header(public: Public) -> None:
    name = public.account()["name"]

    def log_in(password: str, source: str, claimed: str) -> int:
        """Log in from the loopback address `source`, with `claimed` as a forged X-Forwarded-For. Return the status."""
        headers = {"X-Forwarded-For": claimed}
        return public.proxy.ask("POST", "/v1/tokens", {"name": name, "password": password}, headers=headers, source=source).status

    assert {log_in("wrong", "127.0.0.2", f"192.0.2.{number}") for number in range(WRONG_PASSWORDS_MAX)} == {401}
    assert log_in(PASSWORD, "127.0.0.2", "127.0.0.3") == 429
    assert log_in(PASSWORD, "127.0.0.3", "127.0.0.2") == 201


def test_commands_and_programs_on_the_machine_keep_working(public: Public) -> None:
    log_guard.expect("web", "was redirected to HTTPS")
    assert public.command("status").endswith("\nhealthy\n")
    token = {"Authorization": f"Bearer {public.command('token', 'script').strip()}"}
    assert public.board.ask("article", "POST", "articles", {"board_id": "1", "title": "t", "content": "c"}, headers=token).ok
    assert public.board.ask("web", "POST", "accounts", {"name": "local", "password": PASSWORD}).status_code == 201
    pages = requests.get(f"{public.board.urls['web']}/b/free", allow_redirects=False, timeout=60)
    assert pages.headers["Location"] == f"{public.proxy.url}/b/free"
    assert f"{public.proxy.url}/" in public.command("invite")
