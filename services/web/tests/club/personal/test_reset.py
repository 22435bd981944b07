"""Tests of password reset links: made by staff, made by the operator, or mailed through a real SMTP server.

A request for a link stores a `ResetMail` row, and enqueues its task in the outbox table (`OutboxEvent`). `RetrySweeper` is the
periodic job that enqueues lost tasks again. A used, expired or invalid link redirects to /reset/ended.
"""

import email
import email.policy
import logging
import re
import socket
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from io import StringIO
from types import SimpleNamespace
from typing import Any

import pytest
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from board_rules.decisions.models import Decision
from board_web.accounts import limits, resetting, standing
from board_web.accounts.models import Revocation, User
from board_web.base import task_rows
from board_web.base.site.current import Current
from board_web.base.site.models import Site
from board_web.club.personal import leaving, retry_sweeper
from board_web.forum.mail import mailer, reset_mail, smtp
from board_web.forum.mail.models import ResetMail
from django.core.management import CommandError, call_command
from django.db import connection
from mail_server import certified, text_of
from page_visitor import PASSWORD, Page, Visitor
from servicekit.outbox import tasks
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import now
from tinykraft.testing.ports import free_ports
from web_tasks import run_tasks

Join = Callable[..., Visitor]
SITE = "https://board.example.org"
NEW_PASSWORD = "a quite different one"
SMTP_PASSWORD = "p@ss/word"


@pytest.fixture(autouse=True)
def _public(settings: Any) -> None:
    settings.PUBLIC_URL, settings.DEFAULT_FROM_EMAIL = SITE, "독서 모임 <board@example.org>"


def path_in(text: str) -> str:
    """Return the path of the only reset link in a text."""
    (path,) = re.findall(rf"{SITE}(/reset\?key=[\w-]+)", text)
    return str(path)


def link_of(name: str) -> str:
    """Make a reset link with the operator's management command."""
    output = StringIO()
    call_command("reset_link", name, stdout=output)
    return path_in(output.getvalue())


def use_link(link: str, password: str = NEW_PASSWORD) -> Page:
    """Open a link in a new browser, and set the password if the link is valid. Return the last response."""
    visitor = Visitor()
    opened = visitor.get(link)
    return visitor.post("/reset", new_password=password) if opened.location == "/reset" else opened


def can_log_in(name: str, password: str) -> bool:
    return Visitor().post("/login", name=name, password=password).status == 303


def test_link_works_once_and_resets_sessions_tokens_and_login_limits(join: Join, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)
    minji, link, other_link = join("민지"), link_of("민지"), link_of("민지")
    # Use up the log-in attempts, so that even the right password is refused.
    for _ in range(limits.PER_NAME_AND_NETWORK):
        limits.begin_log_in("민지", "127.0.0.1")
    assert not can_log_in("민지", PASSWORD)
    assert use_link(link, "password").status == 422  # Too weak a password.
    assert use_link(f"{link}.").location == "/reset/done"  # A full stop that was copied with the link does no harm.
    assert can_log_in("민지", NEW_PASSWORD) and not can_log_in("민지", PASSWORD)
    assert minji.get("/settings/email").status == 302
    assert Revocation.objects.get().user_id == int(minji.id)  # The account's API tokens are revoked.
    assert use_link(link).location == use_link(other_link).location == "/reset/ended"
    assert "/reset" in caplog.text and link.rpartition("-")[2] not in caplog.text  # The link's secret is not logged.


def test_a_link_works_in_a_browser_whose_session_has_ended(join: Join) -> None:
    minji = join("minji")
    # The new password ends minji's session, but her browser still sends its cookie.
    assert use_link(link_of("minji"), "chosen by a thief").location == "/reset/done"
    assert minji.get(link_of("minji")).location == "/reset"
    assert minji.post("/reset", new_password=NEW_PASSWORD).location == "/reset/done"


def test_a_link_expires_and_cannot_be_altered(join: Join, monkeypatch: pytest.MonkeyPatch) -> None:
    minji, jun = join("minji"), join("jun")
    link = link_of("minji")
    for altered_link in (
        link[:-1],
        link.replace(minji.id, jun.id),
        "/reset?key=",
        "/reset?key=1-%00-한",
        f"/reset?key={'9' * 30}-a-b",
    ):
        assert use_link(altered_link).location == "/reset/ended"
    assert Visitor().get("/reset").location == "/reset/ended"
    start_time = resetting.Tokens()._now()
    monkeypatch.setattr(resetting.Tokens, "_now", lambda _: start_time + timedelta(hours=24, seconds=2))
    assert use_link(link).location == "/reset/ended"
    with pytest.raises(CommandError, match="nobody has signed up as 'minjy'"):
        link_of("minjy")


@pytest.mark.parametrize("made_at", [datetime(2027, 3, 27, 12, tzinfo=UTC), datetime(2027, 10, 30, 12, tzinfo=UTC)])
def test_a_link_lasts_24_hours_across_a_change_of_the_clocks(
    made_at: datetime, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def set_clock(moment: datetime) -> None:
        monkeypatch.setattr(resetting, "datetime", SimpleNamespace(now=moment.astimezone))

    settings.BOARD_ZONE, user = "Europe/Berlin", User(id=1)
    set_clock(made_at)
    token = resetting.Tokens().make_token(user)
    for minutes, is_valid in ((-1, True), (1, False)):
        set_clock(made_at + timedelta(hours=24, minutes=minutes))
        assert resetting.Tokens().check_token(user, token) == is_valid


def test_staff_can_make_links_for_members_but_not_for_other_staff(join: Join) -> None:
    olga, minji = join("olga", is_staff=True), join("minji")
    join("tom", is_staff=True)
    assert minji.post("/mod/reset/minji").status == olga.post("/mod/reset/tom").status == 403
    assert olga.get("/mod/reset/nobody").status == 404
    assert "?key=" not in olga.get("/mod/reset/minji").html and not Decision.objects.exists()  # `Decision` is the moderation log.
    page = olga.post("/mod/reset/minji")
    assert "no-store" in page.response["Cache-Control"]
    assert list(Decision.objects.values_list("action", "subject_id", "staff_id")) == [("reset_link", int(minji.id), int(olga.id))]
    assert Visitor().get(path_in(page.html)).location == "/reset"
    # The link stops working when its member becomes staff, or olga could take over a staff account.
    standing.set_staff(User.objects.get(name="minji"), True, by=None)
    assert use_link(path_in(page.html)).location == "/reset/ended"


def test_a_new_password_lifts_no_suspension(join: Join) -> None:
    join("minji")
    standing.suspend(User.objects.get(), by=None, reason="광고")
    assert use_link(link_of("minji")).location == "/reset/done"
    assert User.objects.get().check_password(NEW_PASSWORD) and not can_log_in("minji", NEW_PASSWORD)


def test_without_a_mail_server_people_are_sent_to_the_staff(guest: Visitor) -> None:
    assert 'href="/forgot"' in guest.get("/login").html
    assert "운영진에게 요청하면" in guest.get("/forgot").text  # "If you ask the staff"
    assert 'name="email"' not in guest.get("/signup").html


class Mailbox:
    """An aiosmtpd handler that collects mail."""

    def __init__(self) -> None:
        self.received: list[Any] = []
        # Address -> the answer to it, if that is a refusal.
        self.refusals: dict[str, str] = {}
        # The name that the last sender gave in HELO or EHLO.
        self.greeting = ""

    async def handle_RCPT(self, server: Any, session: Any, envelope: Any, address: str, options: Any) -> str:
        envelope.rcpt_tos.append(address)
        return self.refusals.get(address, "250 OK")

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:
        self.greeting = session.host_name
        self.received.append(email.message_from_bytes(envelope.content, policy=email.policy.default))
        return "250 OK"

    def take(self) -> list[Any]:
        """Run the new tasks, and return the mails received since the last call."""
        run_tasks()
        mails, self.received = self.received, []
        return mails


@pytest.fixture
def configure(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Callable[[str], None]:
    """Return a function that sets the SMTP server's URL."""

    def configure(url: str) -> None:
        monkeypatch.setenv("BOARD_SMTP_URL", url)
        settings.SMTP = smtp.server()

    return configure


@contextmanager
def serving(**options: Any) -> Iterator[tuple[Mailbox, int]]:
    """Run an SMTP server with these options of aiosmtpd's `Controller`, and yield its mailbox and port."""
    mailbox, (port,) = Mailbox(), free_ports(1)
    controller = Controller(mailbox, hostname="127.0.0.1", port=port, server_hostname="mail", **options)
    controller.start()
    try:
        yield mailbox, port
    finally:
        controller.stop()


@pytest.fixture
def mailbox(configure: Callable[[str], None]) -> Iterator[Mailbox]:
    with serving() as (handler, port):
        configure(f"smtp://127.0.0.1:{port}")
        yield handler


def longer_ago_than(limit):
    """Return a time just over `limit` ago. Without the extra millisecond, `now()` might not have advanced by the check."""
    return now() - limit - timedelta(milliseconds=1)


def request_reset(text: str, language: str = "ko") -> Page:
    """Submit the "forgot password" form with a name or an e-mail address."""
    visitor = Visitor(language)
    visitor.client.defaults["HTTP_HOST"] = "localhost"
    return visitor.post("/forgot", name_or_email=text)


@pytest.mark.ci
def test_member_with_an_email_address_gets_a_link_in_their_language(guest: Visitor, mailbox: Mailbox) -> None:
    assert guest.post("/signup", name="민지", password=PASSWORD, email="민지@example.org").status == 422
    assert guest.post("/signup", name="민지", password=PASSWORD, email=" Minji@example.org ").status == 303
    # The address appears neither in the events for Kafka nor on the profile page.
    assert not any(b"example.org" in bytes(row.value) for row in OutboxEvent.objects.all())
    assert "example.org" not in Visitor().get("/u/민지").html.replace(SITE, "")
    request_reset("minji@EXAMPLE.org", "en")
    request_reset("민지")
    english, korean = mailbox.take()
    assert (english["Subject"], korean["Subject"]) == ("[board] A new password for 민지", "[board] 민지 님의 비밀번호 재설정")
    assert (korean["From"], korean["To"]) == ("독서 모임 <board@example.org>", "Minji@example.org")
    assert "한 번만" in text_of(korean)  # "only once"
    assert use_link(path_in(text_of(korean))).location == "/reset/done" and can_log_in("민지", NEW_PASSWORD)


@pytest.mark.parametrize(
    ("url", "host"),
    [(f"{SITE}:8443", "board.example.org"), ("http://10.0.0.2", "[10.0.0.2]"), ("http://[fd00::2]:81", "[IPv6:fd00::2]")],
)
@pytest.mark.full
def test_mail_has_the_site_name_in_its_subject_and_the_public_host_in_helo_and_message_id(
    join: Join, mailbox: Mailbox, settings: Any, monkeypatch: pytest.MonkeyPatch, url: str, host: str
) -> None:
    # Start with an empty cache of the site's settings.
    monkeypatch.setattr(mailer, "current", Current())
    settings.PUBLIC_URL = url
    Site.objects.create(name="토요 등산 모임 서울 북부 산 사람들")
    User.objects.filter(id=join("minji").id).update(email="minji@example.org")
    request_reset("minji")
    (message,) = mailbox.take()
    assert message["Subject"] == "[토요 등산 모임 서울 북부 산 사람들] minji 님의 비밀번호 재설정"
    assert mailbox.greeting == host and message["Message-ID"].endswith(f"@{host}>")


@pytest.mark.ci
def test_changing_the_address_needs_the_password_and_ends_links(join: Join, mailbox: Mailbox) -> None:
    minji = join("minji")
    assert minji.post("/settings/email", email="a@example.org", password="wrong").status == 422
    assert User.objects.get().email == ""
    assert minji.post("/settings/email", email="a@example.org", password=PASSWORD).status == 303
    assert "a@example.org" in minji.get("/settings").text
    request_reset("minji")
    (message,) = mailbox.take()
    assert minji.post("/settings/email", email="", password=PASSWORD).status == 303
    request_reset("minji")
    events = [bytes(row.value) for row in OutboxEvent.objects.exclude(topic=tasks.QUEUE).order_by("id")]
    assert b"user.updated" in events[-1] and not any(b"example.org" in event for event in events)
    assert mailbox.take() == [] and use_link(path_in(text_of(message))).location == "/reset/ended"


@pytest.mark.ci
def test_response_does_not_reveal_whether_an_account_exists_and_mail_is_rate_limited(
    join: Join, mailbox: Mailbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "RESET_REQUESTS_PER_NETWORK", 6)
    monkeypatch.setattr(limits, "MAILS_PER_ADDRESS", 2)
    User.objects.filter(id=join("minji").id).update(email="minji@example.org")
    join("jun")
    typed = ("minji", "jun", "nobody", "nobody@example.org", "minji@example.org", "MINJI")
    assert {request_reset(text).location for text in typed} == {"/forgot/sent"}
    assert len(mailbox.take()) == 2
    assert "시도" in request_reset("nobody").text  # "attempts", as in "too many attempts"


def test_response_does_not_wait_for_a_silent_smtp_server(
    join: Join, configure: Callable[[str], None], caplog: pytest.LogCaptureFixture
) -> None:
    User.objects.filter(id=join("minji").id).update(email="minji@example.org")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        configure(f"smtp://127.0.0.1:{silent.getsockname()[1]}")
        assert request_reset("minji").location == "/forgot/sent"
        with ThreadPoolExecutor(1) as worker:
            # Run the task in a thread, and close that thread's database connection. The task hangs on the silent server.
            attempts = worker.submit(lambda: (run_tasks(), connection.close())[0])
            with silent.accept()[0]:
                assert request_reset("nobody").location == "/forgot/sent" and "not sent" not in caplog.text
    assert attempts.result()[0] is not None  # The server has hung up, so the task asks for a retry.
    assert "was not sent through BOARD_SMTP_URL" in caplog.text and "minji" not in caplog.text


def give_address(visitor: Visitor, address: str) -> None:
    User.objects.filter(id=visitor.id).update(email=address)


def test_every_request_enqueues_the_same_task_and_stores_nothing_that_was_typed(join: Join, mailbox: Mailbox) -> None:
    give_address(join("minji"), "minji@example.org")
    OutboxEvent.objects.all().delete()
    for typed in ("minji", "minji@example.org", "nobody", "nobody@example.org"):
        request_reset(typed)
    values = [bytes(row.value) for row in OutboxEvent.objects.all()]
    assert values == [b'{"task": "board_web.tasks.send_reset_mail", "arguments": []}'] * 4
    assert not re.search("minji|nobody", str(list(ResetMail.objects.values())))
    assert len(mailbox.take()) == 2 and not ResetMail.objects.exists()


def test_mail_is_retried_with_backoff_and_is_counted_and_sent_once(join: Join, mailbox: Mailbox) -> None:
    give_address(join("minji"), "minji@example.org")
    mailbox.refusals["minji@example.org"] = "451 try again later"
    request_reset("minji")
    pauses = []
    for minutes in (0, 1, 2, 4, 8, 16, 600):
        ResetMail.objects.update(created_at=now() - timedelta(minutes=minutes))
        pauses += run_tasks(again=True)
    # Retries do not count towards the limit of mails per address. The pauses grow strictly, up to the maximum.
    assert len(pauses) > limits.MAILS_PER_ADDRESS and pauses == sorted(set(pauses)) and pauses[-1] == task_rows.PAUSE_MAX
    mailbox.refusals.clear()
    assert run_tasks(again=True) == run_tasks(again=True) == [None]
    (message,) = mailbox.take()
    assert use_link(path_in(text_of(message))).location == "/reset/done"


@pytest.mark.full
def test_mail_is_dropped_on_a_permanent_error_account_deletion_or_after_a_day(join: Join, mailbox: Mailbox) -> None:
    for name, answer in (("refused", "550 no such person"), ("leaver", "451 later"), ("late", "451 later")):
        give_address(join(name), f"{name}@example.org")
        mailbox.refusals[f"{name}@example.org"] = answer
        request_reset(name)
    assert [pause is not None for pause in run_tasks()] == [False, True, True]
    mailbox.refusals.clear()
    leaving.account_delete(User.objects.get(name="leaver"), by=None)
    ResetMail.objects.filter(id=ResetMail.objects.latest("id").id).update(created_at=longer_ago_than(reset_mail.RETRY_TIMEOUT))
    assert run_tasks(again=True) == [None] * 3 and mailbox.take() == []
    retry_sweeper.RetrySweeper().sweep()
    assert not ResetMail.objects.exists()


def test_lost_task_is_enqueued_again_and_a_duplicate_sends_nothing(join: Join, mailbox: Mailbox) -> None:
    give_address(join("minji"), "minji@example.org")
    request_reset("minji")
    sweeper, enqueued = retry_sweeper.RetrySweeper(), OutboxEvent.objects.filter(topic=tasks.QUEUE)
    overdue = longer_ago_than(retry_sweeper.OVERDUE)
    ResetMail.objects.update(created_at=overdue, due_at=overdue)
    OutboxEvent.objects.update(created_at=overdue)
    sweeper.sweep()
    assert enqueued.count() == 1 and "1 reset mails are late" in str(sweeper.warning())
    # A late task counts as lost only after it has left the outbox. Other events that are still unsent do not matter.
    enqueued.update(sent_at=now())
    assert OutboxEvent.objects.filter(sent_at=None).exists()
    sweeper.sweep()
    assert enqueued.count() == 2
    tasks.renew_lost()  # Enqueues the unfinished tasks once more.
    assert run_tasks(again=True) == [None] * 3 and len(mailbox.take()) == 1


def test_a_program_without_a_worker_can_wait_for_its_mails(join: Join, mailbox: Mailbox) -> None:
    give_address(join("minji"), "minji@example.org")
    request_reset("minji")
    # Send the pending mail without `run_tasks()`. Running the task afterwards, in `take()`, sends no second copy.
    reset_mail.sender.waiting.join()
    assert len(mailbox.received) == 1 and len(mailbox.take()) == 1


@pytest.mark.usefixtures("guest")
def test_waiting_mails_are_bounded(mailbox: Mailbox, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reset_mail, "WAITING_MAX", 2)
    assert {request_reset("nobody").location for _ in range(3)} == {"/forgot/sent"}
    assert len(run_tasks()) == 2


@pytest.mark.full
@pytest.mark.parametrize("scheme", ["smtp+starttls", "smtps"])
def test_smtp_password_is_sent_only_to_a_trusted_server_and_never_logged(
    scheme: str, request: pytest.FixtureRequest, join: Join
) -> None:
    configure, monkeypatch, caplog, tmp_path = map(request.getfixturevalue, ("configure", "monkeypatch", "caplog", "tmp_path"))
    User.objects.filter(id=join("minji").id).update(email="minji@example.org")
    # `certified` writes a self-signed certificate to the file, and returns a TLS context for the server.
    context, tried_passwords = certified(tmp_path / "server.pem"), list[str]()

    def authenticate(server: Any, session: Any, envelope: Any, mechanism: str, credentials: Any) -> AuthResult:
        tried_passwords.append(credentials.password.decode())
        return AuthResult(success=tried_passwords[-1] == SMTP_PASSWORD, handled=False)

    # aiosmtpd recognizes only STARTTLS as encryption, so with implicit TLS (smtps) it must be told to allow AUTH.
    tls = {"ssl_context": context, "auth_require_tls": False} if scheme == "smtps" else {"tls_context": context}
    with serving(authenticator=authenticate, **tls) as (mailbox, port):

        def mails_with(password: str) -> int:
            configure(f"{scheme}://me@example.org:{password}@127.0.0.1:{port}")
            request_reset("minji")
            return len(mailbox.take())

        # This is SMTP_PASSWORD, URL-encoded. The certificate is not trusted until SSL_CERT_FILE names it.
        assert mails_with("p%40ss%2Fword") == 0 and not tried_passwords and "CERTIFICATE_VERIFY_FAILED" in caplog.text
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "server.pem"))
        assert mails_with("mistyped") == 0 and "refused user and password (535)" in caplog.text
        assert mails_with("p%40ss%2Fword") == 1
    own_log = " ".join(record.getMessage() for record in caplog.records if record.name.startswith("board_web"))
    assert "mistyped" not in own_log and SMTP_PASSWORD not in own_log


@pytest.mark.parametrize(
    ("url", "sender", "words"),
    [
        ("me:hunter2@mail.example.org", "a@example.org", "begins with smtp+starttls://"),
        ("smtp://me:hunter2@mail.example.org", "a@example.org", "unencrypted; use smtp+starttls://"),
        ("smtps://me:hunter2/x@mail.example.org", "a@example.org", "%2F"),
        ("smtps://me:hunter2", "a@example.org", "begins with"),
        ("smtps://me:hunter2한@mail.example.org", "a@example.org", "ASCII"),
        ("smtps://me@mail.example.org", "a@example.org", "user and password, or neither"),
        ("smtps://mail.example.org?password=hunter2", "a@example.org", "nothing follows"),
        ("smtps://mail.example.org", "", "BOARD_MAIL_FROM=''"),
        ("smtps://mail.example.org", "Our club", "such as board@example.org"),
        ("smtps://mail.example.org", "게시판@example.org", "such as board@example.org"),
    ],
)
def test_a_wrong_setting_is_refused_with_its_fix(
    url: str, sender: str, words: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("BOARD_SMTP_URL", url)
    monkeypatch.setenv("BOARD_MAIL_FROM", sender)
    with pytest.raises(SystemExit):
        _ = smtp.server(), smtp.sender()
    printed = capsys.readouterr().err
    assert words in printed and "hunter2" not in printed
