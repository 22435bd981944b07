"""Digests, and the end of links and suspensions, on a real board whose clock the tests move forward.

The clock is that of `tests/year`. All mail goes to a server with STARTTLS, its own certificate and a log-in.
"""

import email
import html
import re
import secrets
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import log_guard
import pytest
import requests
from mail_server import MailServer
from running_board import ANSWER_TIMEOUT_SECONDS, OPEN_FORUM, EmbeddedBoard, embedded_board, given_board
from waiting import wait_until
from year import clock
from year.club import PASSWORD, Member
from year.curves import database

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.skipif(sys.platform != "linux" or shutil.which("cc") is None, reason="the shifted clock needs Linux and cc"),
    pytest.mark.timeout(600),
]
ZONE = ZoneInfo("Asia/Kathmandu")  # It is neither the board's default nor a whole number of hours from UTC.
SMTP_PASSWORD = "for-the-mail-server"
MAIL_TASK_TABLES = ("reset_mail", "confirmation_mail", "mail_batch")
ENGLISH = {"Accept-Language": "en"}
DAY = timedelta(days=1)
# The tests look this long before and after an end. The clock goes on meanwhile, also on a slow machine.
MARGIN = timedelta(minutes=10)


class Site:
    """A board with its mail server and its clock."""

    def __init__(self, board: EmbeddedBoard, mail: MailServer, shifted: clock.ShiftedClock) -> None:
        self.board, self.mail, self.clock = board, mail, shifted

    def jump_to(self, moment: datetime) -> None:
        """Set the clock once no mail task is left. A task that is still ending would be logged as overdue."""

        def is_idle() -> bool:
            with database(self.board, "web") as connection:
                return not any(connection.execute(f"SELECT 1 FROM {table}").fetchall() for table in MAIL_TASK_TABLES)

        wait_until(is_idle, "the end of the mail tasks")
        self.clock.set(moment)

    def member(self) -> Member:
        return Member(self.board, f"member-{secrets.token_hex(4)}")

    def subscriber(self, frequency: str) -> Member:
        """Return a new member who follows the board "free", and has confirmed their address."""
        member = self.member()
        member.send("/b/free/follow")
        member.send("/settings/mail", frequency=frequency, language="en")
        member.send(self.mailed_link(member.address, "/mail/confirm"))
        return member

    def mails_to(self, address: str) -> list[str]:
        return [text for raw, text in zip(self.mail.received, self.mail.texts, strict=False) if address.encode() in raw]

    def mail_with(self, address: str, words: str) -> str:
        """Wait for a mail to this address that has the words, assert that there is only one, and return its text."""
        wait_until(lambda: any(words in text for text in self.mails_to(address)), f"a mail with {words!r}")
        (text,) = (text for text in self.mails_to(address) if words in text)
        return text

    def mailed_link(self, address: str, path: str) -> str:
        return link_in(self.mail_with(address, f"{path}?"), path)

    def sent_at(self, text: str) -> datetime:
        message = email.message_from_bytes(self.mail.received[self.mail.texts.index(text)])
        return parsedate_to_datetime(message["Date"]).replace(tzinfo=UTC)  # Django writes UTC as -0000, which has no zone.


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    log_guard.expect("supervisor", "without https:// passwords cross the network")
    directory, mail = tmp_path_factory.mktemp("shifted"), MailServer(password=SMTP_PASSWORD)
    environment = clock.build(directory) | mail.environment
    environment |= {
        "BOARD_SMTP_URL": f"smtp+starttls://board:{SMTP_PASSWORD}@127.0.0.1:{mail.port}",
        "SSL_CERT_FILE": str(directory / "mail.pem"),
        "BOARD_ZONE": ZONE.key,
        # On a public board, signing up first makes nobody staff.
        "BOARD_PUBLIC_URL": "http://board.example.org",
        "BOARD_SECURE": "off",
        **OPEN_FORUM,
        "BOARD_PURGE_SECONDS": str(365 * 86_400),  # Otherwise each jump of a day would start a purge.
    }
    with (
        mail.up("smtp+starttls", directory / "mail.pem"),
        embedded_board(directory / "board", brokers=1, environment=environment) as board,
    ):
        yield Site(board, mail, clock.ShiftedClock(Path(environment["BOARD_YEAR_CLOCK"])))


@pytest.fixture
def staff(site: Site) -> Iterator[Member]:
    member = site.member()
    site.board.must("staff", member.name)
    yield member
    site.board.must("staff", member.name, "--revoke")  # Only a board without staff has a set-up link.


@contextmanager
def by_invitation(site: Site) -> Iterator[None]:
    site.board.must("signup", "invitation")
    try:
        yield
    finally:
        site.board.must("signup", "open")


def link_in(text: str, path: str) -> str:
    return re.findall(rf"{path}\?\w+=[\w.-]+", text)[0]


def hidden_and_ticked_fields(page: str) -> dict[str, str]:
    hidden = re.findall(r'type="hidden" name="([\w-]+)" value="([^"]*)"', page)
    ticked = re.findall(r'name="([\w-]+)" value="([^"]*)" ?checked', page)
    return {name: html.unescape(value) for name, value in hidden + ticked}


def assert_link_lasts(site: Site, link: str, lifetime: timedelta, refusal: str, **fields: str) -> None:
    """Open a new link shortly before its end. Shortly after that, the open form and the link must both show `refusal`."""
    url, end = site.board.urls["web"] + link, site.clock.now() + lifetime
    with requests.Session() as browser:
        browser.headers.update(ENGLISH | {"Connection": "close"})
        site.jump_to(end - MARGIN)
        form = browser.get(url, timeout=ANSWER_TIMEOUT_SECONDS)
        assert form.ok and refusal not in form.text
        site.jump_to(end + MARGIN)
        assert (
            refusal in browser.post(form.url, hidden_and_ticked_fields(form.text) | fields, timeout=ANSWER_TIMEOUT_SECONDS).text
        )
        assert refusal in browser.get(url, timeout=ANSWER_TIMEOUT_SECONDS).text


def assert_invitation_lasts(site: Site, link: str, lifetime: timedelta) -> None:
    account = {"name": "latecomer", "password": PASSWORD, "email": "latecomer@example.org"}
    with by_invitation(site):
        assert_link_lasts(site, link, lifetime, "has expired", **account)
        assert "invitation_invalid" in site.board.ask("web", "POST", "accounts", account | {"invitation": link}).text
    assert site.board.ask("web", "POST", "tokens", account).status_code == 401


def test_a_digest_comes_at_eight_with_what_is_still_unread_as_it_is_then(site: Site) -> None:
    eight = (site.clock.now().astimezone(ZONE) + 2 * DAY).replace(hour=8, minute=0, second=0, microsecond=0)
    site.jump_to(eight - timedelta(hours=20))
    writer, patient, eager = site.member(), site.subscriber("daily"), site.subscriber("at_once")

    def write(title: str) -> str:
        post_id = writer.post(title, "The first draft")
        site.mail_with(eager.address, title)  # By then the post is also queued for the digest.
        return post_id

    edited, read, deleted = map(write, ("Topic edited", "Topic read", "Topic deleted"))
    writer.send(f"/a/{edited}/edit", title="Topic edited", content="The final text", version="1")
    writer.send(f"/a/{deleted}/delete")
    patient.get(f"/a/{read}")
    wait_until(lambda: " data-unseen>1</span>" in patient.get("/rules"), "a badge for the edited post alone")
    site.jump_to(eight - MARGIN)
    write("Topic early")

    site.jump_to(eight)
    digest = site.mail_with(patient.address, "Topic early")
    assert site.sent_at(digest) >= eight
    assert sorted(re.findall(r"Topic (\w+)", digest)) == ["early", "edited"] and "The final text" in digest

    write("Topic late")
    site.jump_to(eight + DAY)
    digest = site.mail_with(patient.address, "Topic late")
    assert site.sent_at(digest) >= eight + DAY and re.findall(r"Topic (\w+)", digest) == ["late"]
    assert len(site.mails_to(patient.address)) == 3  # The first one has confirmed the address.


def test_a_mailed_reset_link_lasts_a_day(site: Site) -> None:
    member = site.member()
    member.send("/forgot", name_or_email=member.name)
    link = site.mailed_link(member.address, "/reset")
    assert_link_lasts(site, link, DAY, "no longer valid", new_password="a quite different one")
    assert member.ask_for_token().ok  # The old password still works.
    assert set(site.mail.passwords) == {SMTP_PASSWORD} and SMTP_PASSWORD not in site.board.logs(lines=sys.maxsize)


def test_a_confirmation_link_lasts_a_day_and_a_new_one_can_be_requested(site: Site) -> None:
    member = site.member()
    member.send("/settings/mail", frequency="at_once", language="en")
    assert_link_lasts(site, site.mailed_link(member.address, "/mail/confirm"), DAY, "no longer valid")
    assert member.send("/settings/mail", frequency="at_once", language="en").endswith("sent=1")
    wait_until(lambda: len(site.mails_to(member.address)) == 2, "another link")
    member.send(link_in(site.mails_to(member.address)[1], "/mail/confirm"))
    assert member.send("/settings/mail", frequency="at_once", language="en").endswith("saved=1")


def test_the_set_up_link_lasts_a_day(site: Site) -> None:
    link, account = link_in(site.board.must("setup-link"), "/setup"), {"name": "olga", "password": PASSWORD}
    assert_link_lasts(site, link, DAY, "This link does not work", **account)
    assert site.board.ask("web", "POST", "tokens", account).status_code == 401


def test_an_invitation_lasts_the_days_that_staff_chose(site: Site, staff: Member) -> None:
    form = hidden_and_ticked_fields(staff.get("/mod/sign-up")) | {"days": "3", "uses": "1"}
    assert_invitation_lasts(site, link_in(staff.request("POST", "/mod/sign-up/invitations", data=form).text, "/signup"), 3 * DAY)


def test_a_mailed_invitation_lasts_thirty_days(site: Site, staff: Member) -> None:
    form, file = hidden_and_ticked_fields(staff.get("/mod/list")), ("members.csv", "name,email\nSora,sora@example.org\n")
    preview = staff.request("POST", "/mod/list", data=form, files={"file": file}).text
    staff.send("/mod/list", **hidden_and_ticked_fields(preview))
    # The thirty days begin when the board has recorded the mail.
    wait_until(lambda: "Mail sent" in staff.request("GET", "/mod/sign-up", headers=ENGLISH).text, "the invitation to be sent")
    assert_invitation_lasts(site, site.mailed_link("sora@example.org", "/signup"), 30 * DAY)


def test_a_suspension_ends_by_itself_but_earlier_log_ins_stay_ended(site: Site, staff: Member) -> None:
    board, member, witness = site.board, site.subscriber("at_once"), site.subscriber("at_once")
    account = {"name": member.name, "password": PASSWORD}
    token, app = member.token(), board.ask("web", "POST", "tokens", account | {"stay_logged_in": True}).json()

    def statuses(token: dict[str, str]) -> set[int]:
        paths = {"article": "boards", "comment": "decisions", "read-view": "articles", "popular": "popular"}
        paths |= {"notification": "notifications", "search": "search?q=hike", "web": "saved"}
        return {board.ask(service, "GET", path, headers=token).status_code for service, path in paths.items()}

    def log_in_elsewhere() -> str:
        with requests.Session() as browser:
            url = f"{board.urls['web']}/login"
            form = hidden_and_ticked_fields(browser.get(url, timeout=ANSWER_TIMEOUT_SECONDS).text)
            return browser.post(url, form | account, timeout=ANSWER_TIMEOUT_SECONDS).text

    assert statuses(token) == {200} and member.name in witness.get("/members")
    staff.send(f"/mod/u/{member.name}", action="suspend", reason="rude", days="1")
    end = site.clock.now() + DAY
    wait_until(lambda: statuses(token) == {401}, "every service to refuse the token")

    site.jump_to(end - MARGIN)
    assert member.ask_for_token().json()["code"] == "suspended" and member.name not in witness.get("/members")
    assert "rude" in log_in_elsewhere()
    staff.post("Written during the suspension", "Text")
    site.mail_with(witness.address, "Written during the suspension")

    site.jump_to(end + MARGIN)
    assert not member.is_logged_in()
    assert board.ask("web", "POST", "tokens/refresh", {"refresh_token": app["refresh_token"]}).status_code == 401
    member.log_in()
    assert statuses(member.token()) == {200} and member.name in witness.get("/members")
    member.comment(member.post("Back again", "Text"), "Text")
    staff.post("Written after the suspension", "Text")
    site.mail_with(member.address, "Written after the suspension")
    assert not any("Written during" in text for text in site.mails_to(member.address))
