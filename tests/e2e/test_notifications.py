"""Notifications on a real board, as a browser without JavaScript gets them.

The badge is the count of unseen notifications on every page. A notification is "seen" once the list was opened, and "read" once
it was followed. Korean names and texts are arbitrary samples.
"""

import re
import secrets
from pathlib import Path
from typing import Any

import pytest
import requests
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import GROUPS, SERVICES
from board_cli.upkeep.republishing import follow
from running_board import EmbeddedBoard, embedded_board, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [pytest.mark.ci, pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's")]
PASSWORD = "outbox before broker"


class Member:
    """Somebody with a token for the API, and a session for the pages."""

    def __init__(self, board: EmbeddedBoard) -> None:
        self.board, self.name, self._browser = board, f"민지{secrets.token_hex(4)}", requests.Session()
        self._browser.trust_env = False
        self._browser.headers.update({"Connection": "close", "Accept-Language": "en"})
        token = board.ask("web", "POST", "accounts", {"name": self.name, "password": PASSWORD}).json()["token"]
        self._headers = {"Authorization": f"Bearer {token}"}
        self.send("/login", "/login", name=self.name, password=PASSWORD)

    def get(self, path: str) -> requests.Response:
        return self._browser.get(self.board.urls["web"] + path, timeout=TIMEOUT_SECONDS)

    def send(self, path: str, form_at: str = "/rules", **fields: str) -> requests.Response:
        """Submit a form to `path`, with the CSRF token of the page `form_at`. Every page has such a token."""
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', self.get(form_at).text)[0]
        answer = self._browser.post(
            self.board.urls["web"] + path, {"csrfmiddlewaretoken": token, **fields}, timeout=TIMEOUT_SECONDS
        )
        assert answer.ok, answer.text
        return answer

    def ask(self, service: str, method: str, path: str, body: Any = None) -> Any:
        answer = self.board.ask(service, method, path, body, headers=self._headers)
        assert answer.ok, answer.text
        return answer.json() if answer.content else None

    def post(self, title: str) -> str:
        return str(self.ask("article", "POST", "articles", {"board_id": "1", "title": title, "content": "본문"})["id"])

    def comment(self, article_id: str, content: str = "댓글") -> str:
        return str(self.ask("comment", "POST", "comments", {"article_id": article_id, "content": content})["id"])

    def all(self) -> list[Any]:
        """Return all notifications without their texts, which a response omits while the worker lags."""
        return [
            notification | {"title": "", "excerpt": ""}
            for notification in self.ask("notification", "GET", "notifications/all")["items"]
        ]

    def wait_for_badge(self, shown: str) -> None:
        wait_until(lambda: f" data-unseen>{shown}</span>" in self.get("/rules").text, f"the badge {shown!r}")


def test_comment_appears_in_the_badge_and_the_list_which_links_to_it(own_board: EmbeddedBoard) -> None:
    minji, jun, troll = Member(own_board), Member(own_board), Member(own_board)
    post, muted = minji.post("<b>제목</b>"), minji.post("조용히")  # "Title" and "Quietly"
    assert "This post is muted." in minji.send(f"/a/{muted}/notifications").text
    minji.send(f"/u/{troll.name}/block")
    jun.comment(muted)
    troll.comment(post, "from a troll")
    first = jun.comment(post, "첫 댓글")
    jun.comment(post, "**둘째** 댓글")
    # All four comments are stored, but the muted post and the blocked troll do not count in the badge.
    wait_until(lambda: len(minji.all()) == 4, "all four causes")
    minji.wait_for_badge("2")
    wait_until(lambda: not minji.ask("notification", "GET", "notifications")["delayed"], "the worker at the end of the log")
    page = minji.get("/notifications").text
    assert all(part in page for part in ("2 comments on your post", "&lt;b&gt;제목", "둘째 댓글", 'class="unseen"'))
    assert " data-unseen></span>" in page and "troll" not in page and "조용히" not in page
    minji.wait_for_badge("")
    page = minji.get("/notifications").text
    assert "Unread" in page and 'class="unseen"' not in page
    # Only its recipient can follow a notification. It leads to the first of the two comments.
    (address,) = re.findall(r'href="(/notifications/\d+)"', page)
    assert jun.get(address).url.endswith("/notifications?gone=1")
    assert minji.get(address).url.endswith(f"/a/{post}#c{first}")
    assert "Unread" not in minji.get("/notifications").text
    assert "조용히" in minji.get("/notifications/muted").text
    exported = minji.send("/settings/data").json()
    assert (len(exported["notifications"]), exported["mutes"]) == (4, [{"article_id": muted}])


@pytest.mark.full
def test_an_app_reads_a_thread_marks_it_and_blocks_at_either_port(own_board: EmbeddedBoard) -> None:
    minji, jun = Member(own_board), Member(own_board)
    post = jun.post(f"@{minji.name}")

    def on_home() -> dict[str, Any]:
        return next((item for item in minji.ask("web", "GET", "home")["items"] if item["id"] == post), {})

    wait_until(lambda: on_home().get("is_unread") and minji.all(), "the post and its mention")
    assert minji.ask("web", "PUT", f"threads/{post}/read", {})["unread"] == 0
    assert not on_home()["is_unread"]
    comment_ids = [jun.comment(post), jun.comment(post)]
    minji.ask("web", "PUT", f"articles/{post}/likes/me")
    thread = minji.ask("web", "GET", f"threads/{post}?order=newest")
    assert [comment["id"] for comment in thread["comments"]] == comment_ids[::-1]
    assert (thread["article"]["writer_name"], thread["article"]["is_liked"]) == (jun.name, True)
    wait_until(lambda: on_home()["new_comments"] == 2, "the new comments")
    minji.ask("web", "PUT", f"threads/{post}/read", {})
    assert on_home()["new_comments"] == 0

    jun_id = thread["article"]["writer_id"]
    minji.ask("web", "PUT", "blocks", {"user_ids": [jun_id]})
    assert jun.name in minji.get("/settings/blocks").text
    assert on_home() == {}
    minji.ask("web", "DELETE", f"blocks/{jun_id}")
    assert on_home()
    assert not minji.all()[0]["article_blocked"]


@pytest.mark.full
def test_verify_passes_after_a_member_blocks_another(own_board: EmbeddedBoard) -> None:
    minji, jun = Member(own_board), Member(own_board)
    post = jun.ask("article", "POST", "articles", {"board_id": "1", "title": "제목", "content": f"@{minji.name} 보세요"})["id"]
    jun.ask("comment", "POST", "comments", {"article_id": post, "content": "답글", "parent_id": minji.comment(post)})
    wait_until(lambda: len(minji.all()) == 2, "the mention and the reply")
    minji.send(f"/u/{jun.name}/block")
    wait_until(lambda: all(notification["article_blocked"] for notification in minji.all()), "the block")
    assert own_board.must("verify").endswith("no difference\n")


@pytest.mark.full
def test_each_comment_notifies_exactly_once_despite_kills_and_a_rebuild(own_board: EmbeddedBoard) -> None:
    minji, jun = Member(own_board), Member(own_board)
    post = minji.post("제목")
    comments = [jun.comment(post)]
    minji.wait_for_badge("1")
    minji.ask("notification", "POST", "notifications/read", {})
    with own_board.stopped("notification", "notification worker"):
        comments += [jun.comment(post, f"@{minji.name}님") for _ in range(5)]
        assert minji.get(f"/a/{post}").ok
    own_board.kill("notification worker")
    comments += [jun.comment(post) for _ in range(5)]
    follow(own_board.layout, SERVICES["notification"], ("rebuild", "--json"))  # Runs `manage.py rebuild`, which replays the log.
    minji.wait_for_badge("10")
    own_board.wait_ready()
    assert wait_for_groups(own_board.bootstrap_servers, ["notification"], TIMEOUT_SECONDS) == []
    assert sorted((notification["comment_id"], notification["read"]) for notification in minji.all()) == [
        (comment_id, comment_id == comments[0]) for comment_id in comments
    ]


@pytest.mark.soak
@pytest.mark.timeout(900)
def test_read_state_survives_a_republish_a_purge_and_a_restore(tmp_path: Path) -> None:
    with embedded_board(tmp_path / "board", brokers=1) as board:
        minji, jun = Member(board), Member(board)
        board.must("seed", "--small")
        post = minji.post("제목")
        jun.comment(post, "read")
        minji.wait_for_badge("1")
        minji.ask("notification", "POST", "notifications/read", {})
        jun.ask("comment", "DELETE", f"comments/{jun.comment(post, 'deleted')}")
        staff = {"Authorization": f"Bearer {board.staff_token()}"}
        assert board.ask("article", "PUT", f"articles/{post}/locked", {"reason": "그만"}, headers=staff).ok
        jun.comment(jun.post("다른 글"), f"@{minji.name}님")
        minji.wait_for_badge("2")
        wait_until(
            lambda: sorted(notification["kind"] for notification in minji.all()) == ["comment", "decision", "mention"],
            "these three",  # "decision" is staff locking the post.
        )
        before = minji.all()
        for command in ("republish", "purge"):
            board.must(command)
            assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
            assert minji.all() == before, command
        assert board.must("verify").endswith("no difference\n")
        board.must("backup", str(tmp_path / "backup.zip"))
    restored = EmbeddedBoard(tmp_path / "restored", brokers=1)
    restored.must("restore", str(tmp_path / "backup.zip"))
    try:
        restored.up()
        assert restored.must("verify").endswith("no difference\n")
        minji.board = restored
        assert minji.all() == before
        minji.send("/login", "/login", name=minji.name, password=PASSWORD)
        minji.wait_for_badge("2")
    finally:
        restored.down()
