"""Tests of the second factor at every way to a session or a token, and of the download of backups, which needs it."""

import html
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from io import StringIO
from pathlib import Path
from typing import Any

import pyotp
import pytest
from board_web.accounts import limits, second_factor, standing
from board_web.accounts.models import Attempts, Revocation, SecondFactor, User
from board_web.club.personal import leaving
from board_web.club.staff import backups
from board_web.forum.mail import subscriptions
from django.core.management import CommandError, call_command
from django.db import connection
from mail_server import MailServer
from page_visitor import PASSWORD, Page, Visitor

pytestmark = pytest.mark.ci
PAGE, NEW_PASSWORD = "/settings/second-factor", "a quite different one"
Join = Callable[..., Visitor]


@dataclass
class Phone:
    """The authenticator app of olga, whose browser is `visitor`. The board's clock for codes is `time`."""

    visitor: Visitor
    time: datetime
    totp: Any = None
    recovery_codes: Any = None

    def next_code(self) -> str:
        self.time += timedelta(seconds=30)
        return str(self.totp.at(self.time))

    def scan(self) -> None:
        self.totp = pyotp.parse_uri(html.unescape(re.findall(r'href="(otpauth:[^"]+)', self.visitor.get(PAGE).html)[0]))

    def turn_on(self) -> None:
        self.scan()
        page = self.visitor.post(PAGE, password=PASSWORD, code=self.next_code())
        self.recovery_codes = re.findall(r"(?:[0-9a-f]{4}-){4}[0-9a-f]{4}", page.text)


@pytest.fixture
def new_phone(join: Join, monkeypatch: pytest.MonkeyPatch) -> Phone:
    phone = Phone(join("olga", is_staff=True, language="en"), datetime(2026, 3, 1, tzinfo=UTC))
    monkeypatch.setattr(second_factor, "now", lambda: phone.time)
    return phone


@pytest.fixture
def phone(new_phone: Phone) -> Phone:
    new_phone.turn_on()
    return new_phone


def olga() -> User:
    return User.objects.get(name="olga")


def manage(*arguments: str) -> str:
    call_command(*arguments, stdout=(output := StringIO()))
    return output.getvalue()


def log_in(code: str = "", password: str = PASSWORD) -> Page:
    return Visitor("en").post("/login", name="olga", password=password, code=code)


@pytest.mark.full
def test_turning_it_on_needs_password_and_code_and_ends_other_sessions_and_tokens(new_phone: Phone, join: Join) -> None:
    browser, other = new_phone.visitor, Visitor()
    other.post("/login", name="olga", password=PASSWORD)
    assert join("mina").get(PAGE).status == 403
    new_phone.scan()
    assert new_phone.totp.secret in browser.get(PAGE).text  # A reload keeps the key.
    for password, code in ((PASSWORD, ""), (PASSWORD, "12345"), ("not the password", new_phone.next_code())):
        assert browser.post(PAGE, password=password, code=code).status == 422
    assert not SecondFactor.objects.exists()
    new_phone.turn_on()
    assert (browser.get(PAGE).status, other.get(PAGE).status, Revocation.objects.get().user_id) == (200, 302, olga().id)
    stored = str(list(SecondFactor.objects.values()))
    assert len(set(new_phone.recovery_codes)) == 10 and new_phone.totp.secret not in stored
    assert not any(code in stored or code.replace("-", "") in stored for code in new_phone.recovery_codes)
    assert log_in(new_phone.totp.at(new_phone.time)).status == 422  # Turning it on has used this code.


@pytest.mark.full
def test_each_code_logs_in_once_however_it_is_typed(phone: Phone) -> None:
    assert "together with a code" in log_in().text
    code = phone.next_code()
    assert "name or password is incorrect" in log_in(code, "not the password").text
    wide = code.translate({ord("0") + digit: 0xFF10 + digit for digit in range(10)})
    assert (log_in(f" {wide[:3]} {wide[3:]}").status, log_in(code).status) == (303, 422)
    assert log_in(phone.totp.at(phone.time + timedelta(seconds=60))).status == 422
    assert log_in(phone.totp.at(phone.time + timedelta(seconds=30))).status == 303
    recovery = phone.recovery_codes[3]
    assert [log_in(typed).status for typed in (recovery.upper().replace("-", " "), recovery, "-", "한")] == [303, 422, 422, 422]
    page = phone.visitor.get(PAGE)
    assert "Recovery codes left: 9." in page.text and 'name="off">Turn off<' in page.html


def test_only_one_of_concurrent_uses_of_a_code_succeeds(phone: Phone) -> None:
    def use(code: str) -> bool:
        try:
            second_factor.verify(olga(), code)
        except second_factor.WrongCode:
            return False
        finally:
            connection.close()
        return True

    for code in (phone.next_code(), phone.recovery_codes[0]):
        Attempts.objects.all().delete()
        with ThreadPoolExecutor(4) as threads:
            assert sum(threads.map(use, [code] * 4)) == 1


@pytest.mark.full
def test_guesses_are_limited_for_minutes_and_for_the_day(phone: Phone) -> None:
    for _ in range(limits.CODES_PER_DAY // limits.CODES_PER_WINDOW):
        for _ in range(limits.CODES_PER_WINDOW):
            with pytest.raises(second_factor.WrongCode):
                second_factor.verify(olga(), "1234567")
        assert "Too many attempts" in log_in(phone.next_code()).text
        Attempts.objects.filter(subject__startswith="code:").delete()  # Five minutes pass.
    assert "Too many attempts" in log_in(phone.next_code()).text


def test_tokens_and_the_log_in_beside_a_kept_form_need_the_code(phone: Phone) -> None:
    def token(**fields: str) -> Any:
        return Visitor().client.post("/v1/tokens", {"name": "olga", "password": PASSWORD, **fields}, "application/json")

    code = phone.next_code()
    assert [token(**fields).status_code for fields in ({}, {"code": "000"}, {"code": code}, {"code": code})] == [
        401,
        401,
        201,
        401,
    ]
    assert token().json()["code"] == "wrong_code"
    guest, fields = Visitor(), {"login-name": "olga", "login-password": PASSWORD}
    assert guest.post("/settings/profile", "/login", **fields).status == 403
    assert guest.get(PAGE).status == 302
    guest.post("/settings/profile", "/login", **fields, **{"login-code": phone.next_code()})
    assert guest.get(PAGE).status == 200


@pytest.mark.full
def test_a_reset_needs_a_code_and_keeps_the_factor(phone: Phone) -> None:
    guest = Visitor()
    guest.get(re.findall(r"/reset\?key=\S+", manage("reset_link", "olga"))[0])
    assert 'name="code"' in guest.get("/reset").html
    for code in ("", "1234567"):
        assert guest.post("/reset", new_password=NEW_PASSWORD, code=code).status == 422
    assert olga().check_password(PASSWORD)
    assert guest.post("/reset", new_password=NEW_PASSWORD, code=phone.next_code()).location == "/reset/done"
    assert (guest.get(PAGE).status, log_in("", NEW_PASSWORD).status) == (302, 422)
    assert log_in(phone.next_code(), NEW_PASSWORD).status == 303


def test_removing_staff_status_does_not_get_around_it(phone: Phone, join: Join) -> None:
    rival = join("ivan", is_staff=True)
    assert rival.post("/mod/u/olga", action="revoke_staff").status == 303
    page = rival.post("/mod/reset/olga", "/mod/u/olga")
    assert page.status == 403 and "/reset?key=" not in page.html and log_in().status == 422
    assert PAGE in phone.visitor.get("/settings").html


def test_turning_it_off_needs_password_and_code(phone: Phone) -> None:
    for password, code in ((PASSWORD, ""), ("not the password", phone.next_code())):
        assert phone.visitor.post(PAGE, password=password, code=code, off="").status == 422
    assert phone.visitor.post(PAGE, password=PASSWORD, code=phone.next_code(), off="").status == 303
    assert 'name="on">Turn on<' in phone.visitor.get(PAGE).html and log_in().status == 303


@pytest.mark.full
def test_the_operator_removes_it_and_logs_the_lost_phone_out(phone: Phone) -> None:
    assert "password alone" in manage("staff", "--second-factor=remove", "olga")
    assert (phone.visitor.get(PAGE).status, log_in().status, olga().is_staff) == (302, 303, True)


@pytest.mark.full
def test_recovery_codes_outlast_the_boards_keys(phone: Phone, settings: Any) -> None:
    settings.SECRET_KEY = "another key, which is as long as Django wants it to be: 0123456789"
    assert (log_in(phone.next_code()).status, log_in(phone.recovery_codes[0]).status) == (422, 303)


@pytest.fixture
def archive(settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> bytes:
    monkeypatch.setattr("board_web.base.site.set_up_note.moment", lambda: 0.0)  # The archives are newer than the set-up.
    settings.DATA_DIRECTORY, content = str(tmp_path), b"PK" * 100_000
    (tmp_path / "backups").mkdir()
    (tmp_path / "backups/nightly-2026-02-28T190000Z.zip").write_bytes(b"older")
    (tmp_path / "backups/nightly-2026-03-01T190000Z.zip").write_bytes(content)
    return content


def download(phone: Phone, **fields: str) -> bytes | None:
    """Return the downloaded file, or None if the board shows a page instead."""
    client = phone.visitor.client
    fields = {"csrfmiddlewaretoken": re.findall(r'token" value="(\w+)', phone.visitor.get("/settings").html)[0], **fields}
    response = client.post(
        "/mod/backup", {"password": PASSWORD, "code": phone.next_code(), **fields}, HTTP_ACCEPT_ENCODING="gzip"
    )
    if not response.streaming:
        return None
    pieces = list(response.streaming_content)
    assert max(map(len, pieces)) <= 1 << 16 and "no-store" in response["Cache-Control"]
    return b"".join(pieces)


def test_a_download_needs_permission_password_and_code(new_phone: Phone, archive: bytes) -> None:
    with pytest.raises(CommandError, match="turn on a second factor"):
        manage("staff", "--second-factor=allow", "olga")
    new_phone.scan()
    assert download(new_phone) is None
    new_phone.turn_on()
    assert download(new_phone) is None and "staff olga --backups allow" in new_phone.visitor.get("/mod/backup").text
    manage("staff", "--second-factor=allow", "olga")
    assert download(new_phone, code="") is download(new_phone, password="not the password") is None
    assert backups.recent_downloads().state == "well"
    assert not backups.has_copy()
    assert download(new_phone) == archive and backups.has_copy()


@pytest.mark.full
@pytest.mark.parametrize("cause", ["forbid", "remove", "staff"])
def test_the_permission_ends_and_does_not_come_back(phone: Phone, archive: bytes, cause: str) -> None:
    manage("staff", "--second-factor=allow", "olga")
    if cause == "staff":
        standing.set_staff(olga(), False, by=None)
        standing.set_staff(olga(), True, by=None)
    else:
        manage("staff", f"--second-factor={cause}", "olga")
    if cause == "remove":
        phone.visitor.post("/login", name="olga", password=PASSWORD)
        phone.turn_on()
    assert SecondFactor.objects.exists() and download(phone) is None


@pytest.mark.full
def test_the_other_staff_are_told_for_good(phone: Phone, archive: bytes, join: Join, settings: Any, caplog: Any) -> None:
    ivan, _mina, server = join("ivan", is_staff=True, language="en"), join("mina"), MailServer()
    for name in ("olga", "ivan", "mina"):
        User.objects.filter(name=name).update(email=f"{name}@example.org")
    settings.SMTP, settings.DEFAULT_FROM_EMAIL = {"host": "127.0.0.1", "port": server.port}, "board@example.org"
    manage("staff", "--second-factor=allow", "olga")
    assert download(phone) == archive  # The mail server is down.
    assert re.search(r"backup mail for user \d+ was not sent .*; it is not tried again", caplog.text)
    with server.up():
        assert download(phone) == archive
        (mail,) = server.received
        subscriptions.choose(User.objects.get(name="ivan"), frequency="never", language="ko")
        assert download(phone) == archive and "백업" in server.texts[1]
    assert b"To: ivan@example.org" in mail and "olga downloaded a backup" in server.texts[0]
    assert "olga" in backups.recent_downloads().text
    leaving.account_delete(olga(), by=olga())
    assert backups.recent_downloads().state == "needs-attention" and "Backup downloaded" in ivan.get("/modlog").text
