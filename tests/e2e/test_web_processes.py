"""A write through one process of web shows in the very next request to another.

The two servers are replicas, so that a test can choose the process.
"""

import re
import secrets
from collections.abc import Iterator
from typing import Any

import log_guard
import pytest
import requests
from cached_responses import is_hit
from mail_server import MailServer
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard, embedded_board
from two_webs import further_web
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # The first test also starts the board.
PASSWORD = "outbox before broker"
HITS = 30  # More than the first server has in all these tests.


class Browser:
    """A visitor who sends forms to the first server, and reads pages from the second. Cookies do not depend on the port."""

    def __init__(self, servers: tuple[str, str]) -> None:
        self.first, self.second = servers
        self.name = self.id = self.token = ""
        self._session = requests.Session()
        self._session.trust_env = False
        self._session.headers.update({"Connection": "close", "Accept-Language": "en"})

    def sign_up(self) -> "Browser":
        self.name = f"member{secrets.token_hex(4)}"
        account = self.api("POST", "accounts", {"name": self.name, "password": PASSWORD})
        self.id, self.token = account["id"], account["token"]
        self.send("/login", "/login", name=self.name, password=PASSWORD)
        return self

    def get(self, server: str, path: str, **headers: str) -> requests.Response:
        return self._session.get(server + path, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS)

    def read(self, path: str) -> str:
        return self.get(self.second, path).text

    def send(self, path: str, form_at: str = "/rules", **fields: str) -> None:
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', self.get(self.first, form_at).text)[0]
        form = {"csrfmiddlewaretoken": token, **fields}
        response = self._session.post(self.first + path, form, timeout=ANSWER_TIMEOUT_SECONDS, allow_redirects=False)
        assert response.status_code == 303, response.text

    def api(self, method: str, path: str, body: object = None) -> Any:
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        response = requests.request(method, f"{self.first}/v1/{path}", json=body, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS)
        assert response.ok, response.text
        return response.json() if response.content else None

    def post(self, board_id: str = "1") -> str:
        """Write a post, and return its id once the lists have it."""
        post_id = str(self.api("POST", "articles", {"board_id": board_id, "title": "title", "content": "text"})["id"])
        wait_until(lambda: f'data-article="{post_id}"' in self.read("/"), "the post in the list")
        return post_id


@pytest.fixture(scope="module")
def board(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedBoard]:
    with embedded_board(tmp_path_factory.mktemp("processes") / "data", brokers=1) as board:
        yield board


@pytest.fixture(scope="module")
def servers(board: EmbeddedBoard, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, str]]:
    with further_web(board, tmp_path_factory.mktemp("web")) as second:
        wait_until(lambda: is_hit(Browser((second, second)).get(second, "/").headers), "the subscription to the feed")
        yield board.urls["web"], second


@pytest.fixture(scope="module")
def staff(board: EmbeddedBoard, servers: tuple[str, str]) -> Browser:
    member = Browser(servers).sign_up()
    board.must("staff", member.name)
    return member


@pytest.fixture
def guest(servers: tuple[str, str]) -> Browser:
    return Browser(servers)


@pytest.fixture
def mina(servers: tuple[str, str]) -> Browser:
    return Browser(servers).sign_up()


@pytest.fixture
def jun(servers: tuple[str, str]) -> Browser:
    return Browser(servers).sign_up()


def test_the_name_of_the_site(staff: Browser, guest: Browser) -> None:
    for name in ("Chess club", "Book club"):
        staff.send("/mod/site", site_name=name)
        assert name in staff.read("/rules") and name in guest.read("/")


def test_who_may_sign_up(staff: Browser, guest: Browser) -> None:
    for mode in ("closed", "open"):
        staff.send("/mod/sign-up", mode=mode)
        assert ('href="/signup' in guest.read("/login")) == (mode == "open")


def test_whether_the_board_sends_mail(staff: Browser, guest: Browser) -> None:
    server = MailServer()
    with server.up():
        account = {"host": "127.0.0.1", "port": str(server.port), "encryption": "smtp", "sender": "board@example.org"}
        staff.send("/mod/mail", password=PASSWORD, recipient="chair@example.org", **account)
        assert 'name="email"' in guest.read("/signup")
        staff.send("/mod/mail", password=PASSWORD, off="1")
        assert 'name="email"' not in guest.read("/signup")


def test_a_boards_name_and_readers(staff: Browser, guest: Browser) -> None:
    staff.send("/mod/boards", name_en="Chess", slug="chess", listed="on")
    assert "Chess" in guest.read("/b/chess")
    staff.send("/mod/boards/chess", name_en="Openings", listed="on")
    assert "Openings" in guest.read("/b/chess")
    for audience in 3 * ("everybody", "staff"):
        staff.send("/mod/boards/chess", name_en="Openings", listed="on", reading=audience)
        assert ("Openings" in guest.read("/rules")) == (audience == "everybody")


def test_a_new_name_a_block_and_a_log_out(mina: Browser, jun: Browser) -> None:
    post_id = jun.post()
    assert jun.name in mina.read(f"/a/{post_id}")
    new_name = f"renamed{secrets.token_hex(4)}"
    jun.api("PUT", "accounts/me/name", {"name": new_name, "password": PASSWORD})
    assert new_name in mina.read(f"/a/{post_id}")
    mina.send(f"/u/{new_name}/block")
    assert f'data-article="{post_id}"' not in mina.read("/")
    mina.send("/logout")
    assert mina.name not in mina.read("/rules")


def test_a_suspension(staff: Browser, mina: Browser) -> None:
    assert mina.name in mina.read("/rules")
    staff.send(f"/mod/u/{mina.name}", action="suspend", reason="spam", days="1")
    assert f'data-user="{mina.id}"' not in mina.read("/rules")
    assert mina.get(mina.second, "/v1/saved", Authorization=f"Bearer {mina.token}").status_code in (401, 403)


def test_a_like(mina: Browser, jun: Browser) -> None:
    post_id = jun.post()
    for method in 2 * ("PUT", "DELETE"):
        mina.api(method, f"articles/{post_id}/likes/me")
        thread = mina.get(mina.second, f"/v1/threads/{post_id}", Authorization=f"Bearer {mina.token}").json()
        assert thread["article"]["is_liked"] == (method == "PUT")


def test_an_opened_post_is_no_longer_unread(mina: Browser, jun: Browser) -> None:
    post_ids = [jun.post() for _ in range(4)]  # A process writes its first visit at once, and buffers the next ones.
    for post_id in post_ids:
        is_unread = re.compile(rf'data-article="{post_id}"\s+class="unread"').search
        assert is_unread(mina.read("/"))
        mina.get(mina.first, f"/a/{post_id}")
        assert not is_unread(mina.read("/"))


def test_the_count_of_unseen_notifications(mina: Browser, jun: Browser) -> None:
    jun.api("POST", "comments", {"article_id": mina.post(), "content": "comment"})
    wait_until(lambda: " data-unseen>1</span>" in mina.read("/rules"), "the badge")
    mina.get(mina.first, "/notifications")
    assert " data-unseen></span>" in mina.read("/rules")


def test_a_client_polls_for_changes_at_both_in_turn(servers: tuple[str, str], guest: Browser, jun: Browser) -> None:
    last_event_id = guest.get(guest.first, "/v1/changes").json()["last_event_id"]
    for server in 2 * servers[::-1]:
        post_id = jun.post()
        changes = guest.get(server, "/v1/changes", **{"Last-Event-ID": last_event_id}).json()
        assert not changes["reload"]
        assert [change["article_id"] for change in changes["items"] if change["type"] == "article.created"] == [post_id]
        last_event_id = changes["last_event_id"]


def test_a_feed_is_modified_when_a_deletion_brings_its_old_content_back(guest: Browser, jun: Browser) -> None:
    def dated_feed(server: str) -> requests.Response:
        wait_until(lambda: "Last-Modified" in guest.get(server, "/feed.atom", Pragma="no-cache").headers, "a date")
        return guest.get(server, "/feed.atom", Pragma="no-cache")

    jun.post()
    without_post = dated_feed(guest.second).text
    post_id = jun.post()
    with_post = dated_feed(guest.first)
    jun.api("DELETE", f"articles/{post_id}")
    wait_until(lambda: post_id not in guest.read("/"), "the deletion")
    response = guest.get(guest.second, "/feed.atom", **{"If-Modified-Since": with_post.headers["Last-Modified"]})
    assert (response.status_code, response.text) == (200, without_post)


def test_the_console_counts_the_hits_of_both(staff: Browser, guest: Browser) -> None:
    for _ in range(HITS):
        wait_until(lambda: is_hit(guest.get(guest.second, "/v1/home").headers), "a hit")
    hits = re.findall(r"<dd>([\d,]+) / [\d,]+</dd>", staff.get(staff.first, "/console").text)[-1]
    assert int(hits.replace(",", "")) >= HITS


def test_the_warning_about_a_proxy(guest: Browser) -> None:
    def warning() -> str:
        return str(guest.get(guest.second, "/readyz").json().get("warnings", {}).get("proxy", ""))

    log_guard.expect("web", "Invalid HTTP_HOST header: 'board.example.org'", traceback=True)
    assert guest.get(guest.first, "/rules", Host="board.example.org", Via="1.1 proxy").status_code == 400
    assert "BOARD_PUBLIC_URL" in warning()
    assert guest.get(guest.first, "/v1/site", Via="1.1 proxy").ok
    assert warning() == ""
