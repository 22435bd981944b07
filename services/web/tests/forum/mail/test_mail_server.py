"""Tests of the page on which staff configure the SMTP server. Each test starts a real SMTP server on this machine.

Saving the form sends a test message, and stores the settings only if the server accepts it. `MailServer` is the test's server: it
records mails in `texts` (plain text) and `received` (raw), and tried logins in `passwords`; `refusals` maps an SMTP command to
its error reply. `smtp._has_stored` caches whether settings are stored, so resetting it imitates another process. Stored settings
are "paused" (unused) in a restored or copied site, so that a copy mails nobody.

`smtp.load()` returns the server in use, or None, and `smtp.stored()` the saved one, even if it is paused. `smtp.is_tested()` says
whether the server in use has accepted a test message. `server.up()` runs the test's server within a `with` block. In the form,
`password_of_server` is the SMTP password, and leaving it empty means "keep the stored one".
"""

import asyncio
import email
import email.policy
import logging
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.club.staff import system
from board_web.forum.mail import mail_status, mailer, server_form, smtp, smtp_replies, subscriptions
from board_web.forum.mail.mail_collector import make_mail_collector
from board_web.forum.mail.models import MailServer as StoredServer
from board_web.server import startup
from django.db import connection
from django.template import Context, Template
from django.test.utils import CaptureQueriesContext
from django.utils import translation
from mail_server import MailServer
from page_visitor import PASSWORD, Page, Visitor
from servicekit.outbox.models import OutboxEvent
from web_tasks import run_tasks

pytestmark = pytest.mark.full
SECRET = "p@ss/word of mail"


class Chair:
    """The chair of a club, who is a member of staff, and the SMTP server whose details they type."""

    def __init__(self, visitor: Visitor, server: MailServer) -> None:
        self.visitor, self.server = visitor, server

    def save(self, **changes: Any) -> Page:
        """Submit the form with valid values, except for `changes`.

        `password` is the chair's own, and `off="1"` turns mail off.
        """
        fields = {"host": "127.0.0.1", "port": self.server.port, "encryption": smtp.PLAIN, "sender": "Club <club@example.org>"}
        fields |= {"username": "club", "password_of_server": SECRET, "recipient": "chair@example.org", "password": PASSWORD}
        return self.visitor.post("/mod/mail", **fields | changes)

    def reset_mails(self) -> int:
        """Ask for a link to reset the chair's password, and return how many mails arrive. This shows whether mail works."""
        before = len(self.server.texts)
        Visitor().post("/forgot", "/login", name_or_email="chair")
        run_tasks()
        return len(self.server.texts) - before


@pytest.fixture
def chair(join: Callable[..., Visitor], monkeypatch: pytest.MonkeyPatch) -> Iterator[Chair]:
    monkeypatch.setattr(smtp, "_has_stored", False)
    new_chair = Chair(join("chair", is_staff=True, language="en"), MailServer(password=SECRET))
    User.objects.update(email="chair@example.org")
    with new_chair.server.up():
        yield new_chair


def test_a_saved_server_sends_all_mail_until_it_is_turned_off(chair: Chair, guest: Visitor) -> None:
    # The sign-up form asks for an email address only while the site can send mail.
    assert 'name="email"' not in guest.get("/signup").html and chair.reset_mails() == 0
    assert "has accepted the test message" in chair.visitor.get(chair.save().location).text
    assert "Mail works." in chair.server.texts[0] and smtp.is_tested() and 'name="email"' in guest.get("/signup").html
    assert chair.reset_mails() == 1 and all(b"From: Club <club@example.org>" in raw for raw in chair.server.received)
    assert chair.save(off="1", password="wrong").status == 422 and smtp.is_configured()
    assert "Mail is turned off" in chair.visitor.get(chair.save(off="1", host="", password_of_server="").location).text
    assert not StoredServer.objects.exists() and not smtp.is_configured() and not smtp.is_tested() and chair.reset_mails() == 0


def test_other_processes_find_the_saved_server_and_pages_do_not_query_it(
    chair: Chair, guest: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert make_mail_collector().is_standby()  # The worker that mails notifications idles while there is no server.
    chair.save()
    monkeypatch.setattr(smtp, "_has_stored", False)
    assert not make_mail_collector().is_standby() and smtp.is_configured()
    with CaptureQueriesContext(connection) as queries:
        assert {guest.get("/signup").status, guest.get("/forgot").status, chair.visitor.get("/settings").status} == {200}
    assert not any("mail_server" in query["sql"] for query in queries)


def test_the_page_about_the_system_says_that_mail_is_paused(chair):
    chair.save()
    subscriptions.skip_restored_mail()  # Runs after a backup is restored, and pauses the stored server.
    # A finding is one line of the staff's page about the system's health.
    finding = system._mail()
    assert finding.state == "needs-attention" and finding.link[0].endswith("#mail")


def test_web_process_loads_the_saved_server_at_start(chair, monkeypatch):
    chair.save()
    monkeypatch.setattr(smtp, "_has_stored", False)
    monkeypatch.setattr("board_web.base.site.current.threading.Timer.start", lambda timer: None)
    # The web process calls this at its start. The patch keeps it from scheduling the next reload.
    startup.follow_site()
    assert smtp.is_configured()


def test_form_can_be_embedded_by_its_template_tag(chair: Chair) -> None:
    chair.save()
    html = Template("{% load mail_server %}{% mail_server_form %}").render(
        Context({"user": User.objects.get(), "csrf_token": "t"})
    )
    assert html.startswith('<form class="sheet setting" id="mail" method="post" action="/mod/mail"')
    assert 'value="t"' in html and 'value="127.0.0.1"' in html and 'value="chair@example.org"' in html


def test_smtp_password_appears_in_no_page_log_or_table(chair: Chair, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG, "board_web")
    pages = [chair.save(), chair.visitor.get("/mod/mail"), chair.save(sender="")]
    chair.server.refusals["DATA"] = f"554 no mail with {SECRET}"
    # The last two pages could echo the password: the server's refusal, and the form that is shown again to a logged-out sender.
    pages += [chair.save(), Visitor().post("/mod/mail", "/login", host="kept.example.org", password_of_server=SECRET)]
    assert "554 no mail with …" in pages[-2].text and "kept.example.org" in pages[-1].html
    stored_data = [
        *StoredServer.objects.values(),
        *(bytes(row.value) for row in OutboxEvent.objects.all()),
        smtp.load(),
        caplog.text,
    ]
    assert SECRET not in str([stored_data, [page.html for page in pages]])


def test_stored_password_is_reused_only_for_the_same_server_and_user(chair: Chair) -> None:
    chair.save()
    other = MailServer(password=SECRET)
    with other.up():
        for change in ({"port": other.port}, {"host": "localhost"}, {"username": "other"}, {"encryption": smtp.STARTTLS}):
            assert "Enter the mail password." in chair.save(password_of_server="", **change).text
        assert chair.save(password_of_server="", sender="new@example.org").status == 303
        # The password must not follow a port that was changed in the database either.
        StoredServer.objects.update(port=other.port)
        chair.reset_mails()
    assert other.passwords == [] and chair.server.passwords == [SECRET, SECRET]


def test_change_requires_staff_and_their_own_password(chair: Chair, join: Callable[..., Visitor]) -> None:
    assert Chair(join("member"), chair.server).save().status in (403, 404)
    for _ in range(limits.PER_NAME_AND_NETWORK):
        assert "The current password is incorrect." in chair.save(password="a guess").text
    assert "Too many attempts." in chair.save().text and chair.server.passwords == [] and not StoredServer.objects.exists()


def test_number_of_test_messages_is_limited(chair: Chair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server_form, "TESTS_MAX", 2)
    assert [chair.save(recipient=f"a{n}@example.org").status for n in range(3)] == [303, 303, 422]
    assert len(chair.server.texts) == 2


@pytest.mark.parametrize(
    ("change", "refusals", "message"),
    [
        ({"password_of_server": "mistyped"}, {}, "refused the user name or the password"),
        ({"encryption": smtp.STARTTLS}, {}, "does not offer this encryption"),
        ({"encryption": smtp.TLS}, {}, "The encryption does not fit the port."),
        ({}, {"MAIL": "553 5.7.1 not yours"}, "refused the sender. Use an address"),
        ({}, {"MAIL": "530 5.7.0 Must issue a STARTTLS command first"}, "wants encryption"),
        ({}, {"RCPT": "553 5.7.1 Sender address rejected"}, "refused the sender."),
        ({}, {"RCPT": "550 5.1.1 No such user"}, "refused the address for the test"),
        ({}, {"DATA": "554 <b>quota"}, "The server said: 554 &lt;b&gt;quota"),
        ({"host": "smtp://127.0.0.1/"}, {}, "such as smtp.example.org"),
        ({"host": "a..b"}, {}, "such as smtp.example.org"),
        ({"host": "127.0.0.1:1"}, {}, "without the port"),
        ({"port": "70000"}, {}, "from 1 to 65535"),
        ({"username": ""}, {}, "Enter the user name"),
        ({"password_of_server": "비밀번호"}, {}, "Only Latin letters"),
        ({"sender": "a@example.org\r\nBcc: b@example.org"}, {}, "Enter an address such as"),
        ({"sender": "a@example.org, b@example.org"}, {}, "Enter an address such as"),
        ({"sender": "모임@example.org"}, {}, "Enter an address such as"),
        ({"recipient": "nobody"}, {}, "Enter an address such as"),
    ],
)
def test_a_failure_is_explained_and_changes_nothing(chair: Chair, change: Any, refusals: Any, message: str) -> None:
    chair.save()
    saved_server = smtp.load()
    chair.server.refusals = refusals
    page = chair.save(**{"sender": "typed@example.org"} | change)
    assert page.status == 422 and message in page.text and smtp.load() == saved_server and smtp.is_tested()
    # The form keeps the typed sender, unless the case itself has replaced that field.
    assert "sender" in change or 'value="typed@example.org"' in page.html


def test_password_is_rejected_for_an_unencrypted_remote_server(chair: Chair) -> None:
    fields = {"host": "mail.invalid", "encryption": smtp.PLAIN, "username": "club", "password_of_server": SECRET}
    assert "encryption" in server_form.ServerForm(fields, User.objects.get()).errors


def test_port_can_be_given_after_the_host_name(chair: Chair) -> None:
    assert chair.save(host=f" 127.0.0.1:{chair.server.port} ", port="", sender="산악회 <club@example.org>").status == 303


@pytest.mark.parametrize("encryption", [smtp.STARTTLS, smtp.TLS])
def test_an_untrusted_server_gets_no_password(
    chair: Chair, encryption: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    chair.server = MailServer(password=SECRET)
    with chair.server.up(encryption, tmp_path / "server.pem"):
        assert "certificate is not trusted" in chair.save(encryption=encryption).text and chair.server.passwords == []
        # Once the server's certificate is trusted, the same settings work.
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "server.pem"))
        assert chair.save(encryption=encryption).status == 303 and chair.reset_mails() == 1


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has the address 127.0.0.2")
@pytest.mark.parametrize("encryption", [smtp.STARTTLS, smtp.TLS])
def test_a_trusted_certificate_for_another_host_gets_no_password(
    chair: Chair, encryption: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    chair.server = MailServer("127.0.0.2", SECRET)  # Its certificate is for 127.0.0.1.
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "server.pem"))
    with chair.server.up(encryption, tmp_path / "server.pem"):
        assert "is for another name" in chair.save(host="127.0.0.2", encryption=encryption).text
    assert chair.server.passwords == chair.server.texts == []


@pytest.mark.parametrize(
    ("encryption", "has_certificate", "cause"),
    [
        (smtp.STARTTLS, False, "STARTTLS extension not supported"),
        (smtp.STARTTLS, True, "CERTIFICATE_VERIFY_FAILED"),
        (smtp.TLS, False, "[SSL"),
        (smtp.TLS, True, "CERTIFICATE_VERIFY_FAILED"),
    ],
)
def test_mail_waits_while_the_saved_server_lacks_encryption_or_a_trusted_certificate(
    chair: Chair, encryption: str, has_certificate: bool, cause: str, request: pytest.FixtureRequest
) -> None:
    monkeypatch, tmp_path = map(request.getfixturevalue, ("monkeypatch", "tmp_path"))
    chair.server = server = MailServer(password=SECRET)  # It would also take a password and mail without encryption.
    trusted = tmp_path / "trusted.pem"
    monkeypatch.setenv("SSL_CERT_FILE", str(trusted))
    with server.up(encryption, trusted):
        assert chair.save(encryption=encryption).status == 303
    server.passwords.clear()

    with server.up(encryption, tmp_path / "untrusted.pem") if has_certificate else server.up():
        assert chair.reset_mails() == 0 and server.passwords == []
    assert cause in mail_status.failure()

    with server.up(encryption, trusted):
        run_tasks(again=True)
    assert server.passwords == [SECRET] and "/reset?key=" in server.texts[-1] and mail_status.failure() is None


@pytest.mark.parametrize("greeting", [b"220-wait\r\n", b"SSH-2.0-internal\r\n"], ids=["endless", "another program"])
def test_test_message_times_out_and_a_non_smtp_reply_is_not_shown(
    chair: Chair, greeting: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(mailer, "TEST_SECONDS", 0.5)

    def greet() -> None:
        with listener.accept()[0] as peer, suppress(OSError):
            while True:
                peer.sendall(greeting)
                time.sleep(0.05)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=greet, daemon=True)
        thread.start()
        page = chair.save(port=listener.getsockname()[1])
    thread.join(5)
    assert "No mail server answered." in page.text and "internal" not in page.html and not thread.is_alive()


def test_a_server_that_is_down_or_unknown_is_named(chair: Chair) -> None:
    assert "No mail server answered." in chair.save(port=MailServer().port).text
    with translation.override("en"):
        assert "No server with this name" in smtp_replies.explain(socket.gaierror(), "", "")


@pytest.mark.parametrize("how", ["restore", "LOCAL_URL", "PUBLIC_URL", "SESSION_COOKIE_NAME"])
def test_restored_or_copied_board_sends_no_mail_until_staff_resume_it(chair: Chair, settings: Any, how: str) -> None:
    """`how` is a restore from a backup, or the name of a setting whose new value shows that the site is a copy."""
    chair.save()
    if how == "restore":
        subscriptions.skip_restored_mail()
    else:
        setattr(settings, how, "http://localhost:18000" if how.endswith("URL") else "session_of_a_copy")
    assert smtp.load() is None and not smtp.is_tested() and chair.reset_mails() == 0
    # A new cookie name has ended the chair's session. Saving the form again resumes mail.
    chair.visitor.post("/login", name="chair", password=PASSWORD)
    assert "Mail is paused" in chair.visitor.get("/mod/mail").text
    assert chair.save(password_of_server="").status == 303 and chair.reset_mails() == 1


def test_stored_password_is_unreadable_with_another_secret_key(chair: Chair, settings: Any) -> None:
    chair.save()
    settings.SECRET_KEY = "another"
    assert smtp.stored().password == ""


def test_smtp_variables_override_the_stored_server_and_can_be_tested(
    chair: Chair, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    chair.save()
    configured_server = MailServer()
    for name, value in configured_server.environment.items():
        monkeypatch.setenv(name, value)
    settings.SMTP, settings.DEFAULT_FROM_EMAIL = smtp.server(), smtp.sender()
    page = chair.visitor.get("/mod/mail")
    assert "BOARD_SMTP_URL" in page.text and page.html.count(" disabled") == 5 and 'type="password"' not in page.html
    assert smtp.is_configured() and not smtp.is_tested()
    # The form now only sends a test message to the variables' server, and changes nothing that is stored. The reset mail goes
    # there too, so the chair's server gets none.
    with configured_server.up():
        assert chair.save(password="", off="1").status == 303 and smtp.is_tested() and chair.reset_mails() == 0
    assert len(configured_server.texts) == 2 and len(chair.server.texts) == 1 and smtp.stored().port == chair.server.port


def test_sender_variable_applies_to_the_stored_server(chair: Chair, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_MAIL_FROM", "given@example.org")
    settings.DEFAULT_FROM_EMAIL = smtp.sender()
    assert "BOARD_MAIL_FROM" in chair.visitor.get(chair.save().location).text
    assert b"From: given@example.org" in chair.server.received[0]


def test_a_server_that_is_slow_to_confirm_can_be_saved(chair: Chair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mailer, "TEST_SECONDS", 1.0)
    chair.server.after_data = lambda server: asyncio.sleep(5, "250 OK")
    assert chair.save().status == 303 and smtp.is_tested() and len(chair.server.texts) == 1


def test_the_senders_name_is_everything_before_the_address(chair: Chair) -> None:
    for name in ("Fell, Dale & Co", "한빛 산악회(서울)", "[Club] staff", 'The "A" team: a\\b <3', '"A" & "B"', "산@서울, 등산"):
        assert chair.save(sender=f"{name} <club@example.org>").status == 303
        message = email.message_from_bytes(chair.server.received[-1], policy=email.policy.default)
        assert [(sender.display_name, sender.addr_spec) for sender in message["From"].addresses] == [(name, "club@example.org")]
        # The form shows the stored header, which must stay the same when it is saved again.
        assert smtp.from_header(smtp.load().sender) == smtp.load().sender
    assert smtp.from_header("club@example.org (Club)") == "Club <club@example.org>"
