"""End-to-end tests of following boards and posts, and of the mail that results, on a members-only site with its own mail server.

`club` is the whole running application. A `Member` is a new, logged-in user: `send` submits a form, `get` opens a page, and
`wait_for_badge` waits for the count of unseen notifications. Korean titles and texts are arbitrary samples, which the mails must
repeat.
"""

import email
import re
from collections.abc import Iterator
from pathlib import Path

import log_guard
import pytest
import requests
from e2e.test_notifications import PASSWORD, Member
from mail_server import MailServer
from running_board import EmbeddedBoard, embedded_board, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),
]


@pytest.fixture
def server() -> Iterator[MailServer]:
    found = MailServer()
    with found.up():
        yield found


@pytest.fixture
def club(server: MailServer, tmp_path: Path) -> Iterator[EmbeddedBoard]:
    environment = server.environment | {"BOARD_READING": "members", "BOARD_SIGN_UP": "open"}
    with embedded_board(tmp_path / "board", brokers=1, environment=environment) as board:
        yield board


def mail_with(server: MailServer, words: str) -> str:
    """Wait for a mail that contains the words, assert that there is only one, and return its text."""
    wait_until(lambda: any(words in text for text in server.texts), f"a mail with {words!r}")
    (text,) = (text for text in server.texts if words in text)
    return text


def follower(board: EmbeddedBoard, server: MailServer) -> Member:
    """Return a new member who has confirmed an address, gets mail at once, and follows the board "free"."""
    member = Member(board)
    member.send("/settings/email", email="minji@example.org", password=PASSWORD)
    member.send("/settings/mail", frequency="at_once", language="en")
    member.send(re.findall(r"/mail/confirm\S+", mail_with(server, "/mail/confirm"))[0])
    assert "You follow this board" in member.send("/b/free/follow").text
    return member


def test_a_follower_gets_mail_and_staff_hear_of_a_report(club: EmbeddedBoard, server: MailServer) -> None:
    minji, jun = follower(club, server), Member(club)
    club.must("staff", jun.name)
    post = jun.post("회의록")
    minji.send(f"/report/article/{post}", reason="spam")
    assert f"/a/{post}" in mail_with(server, "New post on a board you follow: 회의록")
    assert "You follow this post" in minji.send(f"/a/{post}/follow").text
    assert "회의록" in minji.get("/notifications/following").text
    assert "has been announced" in jun.send(f"/a/{post}/announce").text
    jun.comment(post, "덧붙임")
    mail_with(server, "덧붙임")
    minji.wait_for_badge("3")  # The post, its announcement and the comment.
    wait_until(lambda: "덧붙임" in minji.get(f"/a/{post}").text, "the comment on the page")
    minji.wait_for_badge("")  # Reading the post has cleared them.
    wait_until(lambda: "1 new report" in jun.get("/notifications").text, "the notification of the report")
    # Unsubscribe as a mail provider does (RFC 8058): with one POST and no cookies.
    with requests.Session() as provider:
        provider.trust_env = False
        link = email.message_from_bytes(server.received[-1])["List-Unsubscribe"].strip("<>")
        response = provider.post(link, {"List-Unsubscribe": "One-Click"}, allow_redirects=False, timeout=TIMEOUT_SECONDS)
    exported = minji.send("/settings/data").json()
    assert (response.status_code, exported["mail"][0]["frequency"], len(exported["follows"])) == (200, "never", 2)
    assert club.must("verify").endswith("no difference\n")


@pytest.mark.soak
def test_post_moved_from_a_staff_board_is_mailed_after_a_quota_error_and_applicants_get_mail(
    club: EmbeddedBoard, server: MailServer
) -> None:
    log_guard.expect("web-worker", "Daily user sending limit exceeded|is refusing mail|has taken none of")
    minji, jun, colleague = follower(club, server), Member(club), Member(club)
    for member in (colleague, jun):
        club.must("staff", member.name)
    as_staff = {"Authorization": f"Bearer {club.must('token', jun.name).strip()}"}

    def ask(method: str, path: str, **body: str) -> str:
        response = club.ask("article", method, path, body, headers=as_staff)
        assert response.ok, response.text
        return str(response.json()["id"])

    # Until web has sent the list of staff, the notification service takes the colleague for a member.
    minji.send(f"/report/article/{jun.post('reported')}", reason="spam")
    wait_until(lambda: "1 new report" in colleague.get("/notifications").text, "the list of staff")
    # A post on a staff-only board mentions Minji, who may not read it yet.
    committee = ask("POST", "boards", slug="committee", name_ko="운영", name_en="Committee", reading="staff")
    content = f"@{minji.name} ~~8시~~ 9시에 만나요.\n\n1. [지도](https://example.org/map)\n2. 물"
    post = ask("POST", "articles", board_id=committee, title="산행 변경", content=content)
    wait_until(lambda: club.ask("notification", "PUT", f"notices/{post}", headers=as_staff).ok, "the notice to staff")
    wait_until(lambda: "Notice from staff" in colleague.get("/notifications").text, "the colleague's notification")
    # The post moves to a public board while the mail server refuses mail. The mail about the mention must be retried.
    server.refusals["DATA"] = "550 5.4.5 Daily user sending limit exceeded"
    ask("PUT", f"articles/{post}/board", board_id="1")
    wait_until(lambda: server.refusals["DATA"] in club.run("status").stdout, "the refusal in the status")
    assert club.run("status").returncode == 1
    server.refusals.clear()
    assert "~~8시~~ 9시에 만나요." in mail_with(server, "1 mention of you: 산행 변경")
    # A staff notice is mailed to somebody who already got the post by mail only if the post was edited since.
    ask("PATCH", f"articles/{post}", content=f"{content}\n3. 간식")
    assert "has been announced" not in jun.get(f"/a/{post}/announce").text
    jun.send(f"/a/{post}/announce")
    assert "1. 지도 (https://example.org/map)" in mail_with(server, "Notice from staff: 산행 변경")
    minji.send(f"/a/{post}/follow")
    jun.comment(post, "> I can drive\n\nI cannot.")
    assert "> I can drive" in mail_with(server, "I cannot.")
    # With approval switched on, staff hear of an applicant, who gets a mail once approved.
    jun.send("/mod/sign-up", mode="open", approval="on")
    colleague.send("/logout")
    colleague.send("/signup", "/signup", name="applicant", password=PASSWORD, email="new@example.org")
    wait_until(lambda: "1 account waits for approval" in jun.get("/notifications").text, "the notification of the applicant")
    jun.send(re.findall(r"/members/\d+/approve", jun.get("/members?show=waiting").text)[0])
    assert "applicant" in mail_with(server, "/login")
    wait_until(lambda: club.run("status").returncode == 0, "a healthy board")
    assert club.must("verify").endswith("no difference\n")


@pytest.mark.soak
def test_maintenance_commands_keep_follows_and_send_no_mail_twice(
    club: EmbeddedBoard, server: MailServer, tmp_path: Path
) -> None:
    minji, jun = follower(club, server), Member(club)
    minji.send("/settings/mail", frequency="daily", language="en")
    jun.post("waiting in the backup")
    minji.wait_for_badge("1")
    club.must("backup", str(tmp_path / "backup.zip"))
    minji.send("/settings/mail", frequency="at_once", language="en")
    # Both commands publish all events again, which must not repeat any mail. `mail_with` fails on a duplicate.
    for command in ("republish", "purge"):
        club.must(command)
        jun.post(f"after the {command}")
        mail_with(server, f"after the {command}")
    club.down()
    minji.board = jun.board = restored = EmbeddedBoard(tmp_path / "restored", brokers=1, environment=server.environment)
    restored.must("restore", str(tmp_path / "backup.zip"))
    try:
        restored.up()
        minji.send("/login", "/login", name=minji.name, password=PASSWORD)
        minji.send("/settings/mail", frequency="at_once", language="en")
        jun.post("after the restore")
        for words in ("after the restore", "after the republish", "waiting in the backup"):
            mail_with(server, words)
        assert restored.must("verify").endswith("no difference\n")
    finally:
        restored.down()
