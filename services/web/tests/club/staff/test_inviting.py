"""Tests of inviting the people of a member list, from the upload to their sign-up, with a real SMTP server."""

import html
import logging
import re
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any
from unittest.mock import Mock

import pytest
from board_web.accounts import admission, expiry
from board_web.accounts.models import Invitation, User
from board_web.club.staff import inviting, member_list
from board_web.forum.mail import invitation_mail, mail_status, notification_mail, pacing, subscriptions
from board_web.forum.mail.models import ConfirmationMail, MailBatch
from board_web.forum.pages.views.admission import PAGE_SIZE
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import connection
from django.test.utils import CaptureQueriesContext
from mail_server import MailServer
from page_visitor import PASSWORD, Page, Visitor
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import now
from web_tasks import run_tasks

pytestmark = pytest.mark.ci
LIST = "이름,이메일\n김민지,minji@example.org\n박준,jun@example.org\n이하나,\n"
LINK = re.compile(r"/signup\?invitation=\w+")


@pytest.fixture
def server(settings: Any) -> MailServer:
    found = MailServer()
    settings.SMTP, settings.DEFAULT_FROM_EMAIL = {"host": "127.0.0.1", "port": found.port}, "board@example.org"
    return found


@pytest.fixture
def running(server: MailServer) -> Iterator[MailServer]:
    with server.up():
        yield server


def preview(staff: Visitor, text: str = LIST) -> Page:
    return staff.post("/mod/list", file=SimpleUploadedFile("members.csv", text.encode("cp949")))


def confirm(staff: Visitor, page: Page) -> Page:
    fields = re.findall(r'name="(person-\d+)" value="([^"]*)" ?checked', page.html) + re.findall(
        r'"(key)" value="(\w+)"', page.html
    )
    return staff.post("/mod/list", **{name: html.unescape(value) for name, value in fields})


def deliver() -> None:
    notification_mail.begin_batch(is_bulk=True)
    while run_tasks():
        pass


def states() -> dict[str, str]:
    return dict(Invitation.objects.values_list("note", "delivery"))


def press(staff: Visitor, button: str, name: str) -> Page:
    return staff.post("/mod/sign-up/invitations", "/mod/sign-up", **{button: Invitation.objects.get(note=name).id})


def sign_up(link: str, name: str, email: str) -> bool:
    """Sign up, and return whether the address counts as confirmed."""
    fields = {"invitation": link, "name": name, "email": email, "password": PASSWORD, "frequency": "at_once"}
    assert Visitor().post("/signup", link, **fields).status == 303
    subscription = subscriptions.subscription_of(User.objects.get(name=name))
    is_confirmed = subscription is not None and subscription.is_confirmed
    assert not (is_confirmed and ConfirmationMail.objects.filter(subscription=subscription).exists())
    return is_confirmed


def test_each_person_is_invited_once(staff: Visitor, running: MailServer, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "board_web")
    admission.set_mode(admission.BY_INVITATION)
    page = preview(staff, LIST + "Olga,\n민지,MINJI@example.org\n")
    assert "Row 5: Already a member" in page.text and "Row 6: Duplicate (Row 2)" in page.text and not states()
    (passed_on,) = LINK.findall(confirm(staff, page).html)
    deliver()
    assert LINK.findall(confirm(staff, page).html) == [passed_on]  # A second tap shows the same link.
    assert preview(staff).text.count("Already invited") == 3
    deliver()
    assert states() == {"김민지": "sent", "박준": "sent", "이하나": "link"}
    minji, jun = (LINK.findall(text)[0] for text in sorted(running.texts))
    opened = Visitor().get(minji).html
    assert 'value="김민지"' in opened and 'value="minji@example.org"' in opened
    assert sign_up(minji, "민지", "Minji@example.org") and not sign_up(jun, "jun", "other@example.org")
    assert Visitor().get(minji).status == 403
    assert [mail.subscription.user.name for mail in ConfirmationMail.objects.all()] == ["jun"]
    again = preview(staff)
    assert "Row 2: Already a member" in again.text and "Row 3: Somebody with this name" in again.text
    confirm(staff, again)
    assert states() == {"이하나": "link"}
    logged = "".join(record.getMessage() for record in caplog.records if record.name != "mail.log")  # That is the SMTP server's.
    assert "invitation" in logged
    written = logged + "".join(bytes(event.value).decode() for event in OutboxEvent.objects.all())
    assert not any(secret in written for secret in ("@example.org", "이하나", minji[-32:], passed_on[-32:]))


def test_without_a_server_staff_get_links_that_confirm_no_address(staff: Visitor, join: Callable[..., Visitor]) -> None:
    assert join("jo").get("/mod/list").status == 403
    minji, jun, _hana = LINK.findall(confirm(staff, preview(staff)).html)
    assert not sign_up(minji, "김민지", "minji@example.org") and User.objects.get(name="김민지").email == "minji@example.org"
    admission.set_mode(admission.BY_INVITATION)
    (renewed,) = LINK.findall(press(staff, "link", "박준").html)
    assert Visitor().get(jun).status == 403 and 'value="박준"' in Visitor().get(renewed).html
    admission.set_mode(admission.CLOSED)
    assert "sign-up is closed" in preview(staff).text


def deliver_later() -> None:
    Invitation.objects.exclude(due_at=None).update(due_at=now())
    notification_mail.begin_batch(is_bulk=True)
    run_tasks(again=True)


def test_mail_waits_for_the_server_and_a_refused_one_is_shown(staff: Visitor, server: MailServer) -> None:
    confirm(staff, preview(staff, "김민지,minji@example.org"))
    deliver()
    assert states() == {"김민지": "waiting"}
    with server.up():
        server.refusals = {"RCPT": "550 5.1.1 no such user"}
        deliver_later()
        assert "Mail failed" in staff.get("/mod/sign-up").text
        assert all("whose mail has failed: 1" in staff.get(path).text for path in ("/mod/system", "/mod/overview"))
        press(staff, "mail", "김민지")
        server.refusals = {}
        deliver()
    assert states() == {"김민지": "sent"} and len(server.texts) == 1
    assert "whose mail has failed" not in staff.get("/mod/system").text


def test_a_deferred_mail_waits_behind_the_others(staff: Visitor, running: MailServer) -> None:
    confirm(staff, preview(staff))
    running.refusals, running.refused_text = {"DATA": "451 4.7.1 quota"}, "minji@example.org"
    deliver()
    assert states() == {"김민지": "waiting", "박준": "sent", "이하나": "link"}
    notification_mail.begin_batch(is_bulk=True)
    assert not MailBatch.objects.exists() and "451 4.7.1 quota" in str(mail_status.failure())
    running.refused_text = ""
    for command, reply in (("RCPT", "450 4.2.0 greylisted"), ("RCPT", "452 4.2.2 mailbox is full"), ("MAIL", "421 closing")):
        running.refusals = {command: reply}
        deliver_later()
        assert states()["김민지"] == "waiting"
    press(staff, "mail", "박준")
    Invitation.objects.exclude(due_at=None).update(due_at=now())
    assert [invitation.note for invitation in invitation_mail.waiting()] == ["박준", "김민지"]
    running.refusals = {}
    pacing.resume()  # The 421 has paused bulk mail.
    deliver()
    assert states()["김민지"] == "sent" and len(running.texts) == 3 and mail_status.failure() is None


def test_a_mail_that_is_deferred_for_three_days_has_failed(staff: Visitor, running: MailServer) -> None:
    confirm(staff, preview(staff, "김민지,minji@example.org"))
    Invitation.objects.update(expires_at=now() + admission.PERSONAL_LIFETIME - timedelta(days=3))
    running.refusals = {"RCPT": "550 5.7.1 not today"}
    deliver()
    assert states() == {"김민지": "failed"}


def test_the_mail_of_a_killed_worker_counts_as_failed(staff: Visitor, running: MailServer, monkeypatch: Any) -> None:
    confirm(staff, preview(staff, "김민지,minji@example.org"))
    monkeypatch.setattr(invitation_mail, "unit_of_work", Mock(side_effect=SystemExit))  # The outcome is never stored.
    with pytest.raises(SystemExit):
        deliver()
    expiry.sweep()
    assert states() == {"김민지": "sending"}
    monkeypatch.setattr(expiry, "now", lambda: now() + invitation_mail.CLAIM)
    expiry.sweep()
    assert states() == {"김민지": "failed"}


def test_the_preview_names_an_address_that_is_not_used(staff: Visitor) -> None:
    assert "Not used: mum@example.org" in preview(staff, "Name,Parent email,Email\nAnn,mum@example.org,ann@example.org").text


def test_a_restored_backup_sends_nothing(staff: Visitor, running: MailServer) -> None:
    confirm(staff, preview(staff))
    notification_mail.begin_batch(is_bulk=True)
    assert MailBatch.objects.count() == 1  # However long the list is, it takes one thread.
    subscriptions.skip_restored_mail()
    deliver()
    assert states() == {"김민지": "failed", "박준": "failed", "이하나": "link"} and not running.texts


def test_an_ended_invitation_is_deleted_and_calls_for_a_purge(staff: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(member_list, "OPEN_MAX", 2)
    page = preview(staff)
    assert "Row 4: Too many" in page.text
    confirm(staff, page)
    staff.post(f"/mod/sign-up/invitations/{Invitation.objects.get(note='박준').id}/revoke", "/mod/sign-up")
    Invitation.objects.update(expires_at=now() - timedelta(seconds=1))
    expiry.sweep()
    assert not states()
    assert sum(b'"user.updated"' in bytes(event.value) for event in OutboxEvent.objects.all()) == 2


def submit(staff: Visitor, page: Page, fields: dict[str, Any]) -> Page:
    """Send a page's hidden fields and ticked people, and these fields."""
    hidden = re.findall(r'type="hidden" name="((?!csrf)[\w-]+)" value="([^"]*)"', page.html)
    ticked = re.findall(r'name="(person-\d+)" value="([^"]*)" ?checked', page.html)
    return staff.post("/mod/list", **{name: html.unescape(value) for name, value in hidden + ticked} | fields)


def test_somebody_who_is_excluded_anywhere_in_the_file_is_not_invited(staff: Visitor, monkeypatch: Any) -> None:
    monkeypatch.setattr(member_list, "OPEN_MAX", 2)  # Unticked people take nobody's room.
    page = preview(staff, "Name,Email,Status\nMax,m@x.org,\nBo,b@x.org,\nAnn,a@x.org,\nM.,M@x.org,banned\nBo,,resigned")
    assert "Row 2: The file says “Status: banned” (Row 5)" in page.text
    confirm(staff, page)
    assert states() == {"Ann": "link"}


@pytest.mark.parametrize("is_large", [False, True])
def test_a_changed_choice_is_previewed_before_anybody_is_invited(staff: Visitor, monkeypatch: Any, is_large: bool) -> None:
    if is_large:
        monkeypatch.setattr(inviting, "PACKED_MAX", 10)
    content = "Name,Email\nJiří,j@x.org".encode("cp1250")
    page = staff.post("/mod/list", file=SimpleUploadedFile("members.csv", content))
    assert "Select the same file" in submit(staff, page, {"packed": "damaged"}).text
    fields = {"choice-encoding": "cp1250", "key": "1"}
    page = submit(staff, page, fields)
    if is_large:
        assert "Select the same file" in page.text
        page = submit(staff, page, {"file": SimpleUploadedFile("members.csv", content)})
    assert not states()
    submit(staff, page, fields)
    assert states() == {"Jiří": "link"}


def test_the_mail_has_the_personal_message_and_leads_to_a_valid_name(staff: Visitor, running: MailServer) -> None:
    page = preview(staff, 'Name,Email\n"Hill, Bob",bob@example.org')
    assert 'name="message"' in page.html
    assert submit(staff, page, {"key": "1", "message": "a" * 2001}).status == 422 and not states()
    submit(staff, page, {"key": "1", "message": "Our list closes.\r\n\r\n<b>100%</b> of us move."})
    deliver()
    (text,) = running.texts
    assert text.startswith("Bob Hill, ") and {"Our list closes.", "<b>100%</b> of us move."} <= set(text.splitlines())
    assert 'value="Bob Hill"' in Visitor().get(LINK.findall(text)[0]).html


def long_list(count: int) -> str:
    return "Name,Email\n" + "".join(f"Guest {number},guest{number}@example.org\n" for number in range(count))


def test_the_invitations_of_a_list_are_stored_together(staff: Visitor) -> None:
    page = preview(staff, long_list(50))
    with CaptureQueriesContext(connection) as queries:
        links = LINK.findall(confirm(staff, page).html)
    assert len(set(links)) == Invitation.objects.count() == 50
    assert sum("account_invitation" in query["sql"] for query in queries) == 3  # Those before, the new ones, and their links.


def test_unused_invitations_are_listed_in_pages_and_a_button_returns_to_its_page(staff: Visitor) -> None:
    def listed_ids(page: Page) -> list[str]:
        return re.findall(r'id="invitation-(\d+)"', page.html)

    confirm(staff, preview(staff, long_list(PAGE_SIZE + 2)))
    first, second = staff.get("/mod/sign-up"), staff.get("/mod/sign-up?page=2")
    assert len(listed_ids(first)) == PAGE_SIZE and 'href="/mod/sign-up?page=2#unused"' in first.html
    renewed_id, revoked_id = listed_ids(second)
    assert 'name="page" value="2"' in second.html
    renewed = staff.post("/mod/sign-up/invitations", "/mod/sign-up", link=renewed_id, page="2")
    assert listed_ids(renewed) == [renewed_id, revoked_id]
    revoked = staff.post(f"/mod/sign-up/invitations/{revoked_id}/revoke", "/mod/sign-up", page="2")
    assert listed_ids(staff.get(revoked.location)) == [renewed_id]
