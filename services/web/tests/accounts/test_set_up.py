"""Tests of the one-time set-up link, which creates the first staff account of a new board.

`set_up.new_link()` returns `/setup?key=<secret>`, or None if the board has staff. Opening it stores a digest of the key in the
session, and redirects to the form. `guest` and `Visitor()` are browsers with cookies, whose `post(path, form_at, **fields)`
submits a form with the CSRF token of the page `form_at`. `/mod` has the staff's pages.
"""

import threading
from datetime import timedelta
from io import StringIO
from typing import Any

import pytest
from board_web.accounts import admission, services, set_up, standing
from board_web.accounts.models import SetUp, User
from board_web.forum.mail.models import ConfirmationMail
from django.core.management import call_command
from django.db import connection
from django.utils import timezone
from mail_server import MailServer
from page_visitor import PASSWORD, Visitor, guest
from servicekit.service.management.commands import load_rows

__all__ = ["guest"]
URL = "https://board.example.org"


def new_link() -> str:
    path = set_up.new_link()
    assert path is not None
    return path


def use(visitor: Visitor, link: str, name: str = "olga") -> int:
    """Open the link, submit the set-up form, and return the status: 303 on success."""
    visitor.get(link)
    # The CSRF token comes from /login, because /setup shows no form for an invalid link.
    return visitor.post("/setup", "/login", name=name, password=PASSWORD).status


@pytest.mark.parametrize("mode", admission.MODES)
def test_link_creates_one_staff_account_whatever_the_sign_up_mode(guest: Visitor, mode: str) -> None:
    admission.set_mode(mode)
    admission.set_approval(True)
    link, second = new_link(), Visitor()
    guest.get(link)
    second.get(link)
    assert guest.post("/setup", name="olga", password=PASSWORD).location == "/mod/overview"
    assert guest.get("/mod").status == 200 and guest.get("/setup").location == "/mod/overview"
    assert use(second, link, "mina") == 403
    assert list(User.objects.values_list("name", "is_staff", "is_waiting")) == [("olga", True, False)]
    assert set_up.new_link() is None


def test_the_chairs_address_is_subscribed_and_gets_a_confirmation(guest: Visitor, settings: Any) -> None:
    settings.SMTP = {"host": "127.0.0.1", "port": MailServer().port}
    guest.get(new_link())
    assert 'name="frequency"' in guest.get("/setup").html
    assert guest.post("/setup", name="olga", password=PASSWORD, email="olga@example.org", frequency="at_once").status == 303
    subscription = ConfirmationMail.objects.get().subscription
    assert (subscription.user.name, subscription.frequency, subscription.is_limited) == ("olga", "at_once", True)


def test_a_restore_ends_the_link_that_the_backup_has(guest: Visitor) -> None:
    link = new_link()
    load_rows._after_restore()
    assert use(guest, link) == 403 and use(guest, new_link()) == 303


def test_the_key_is_neither_stored_nor_on_a_page(guest: Visitor) -> None:
    link = new_link()
    key = link.partition("=")[2]
    assert (guest.get(link).status, guest.get(link).location) == (303, "/setup")
    page = guest.get("/setup")
    assert page.status == 200 and key not in page.html + str(SetUp.objects.values()) + str(dict(guest.client.session))


def test_rejected_form_keeps_the_name_and_the_link_stays_valid(guest: Visitor) -> None:
    link = new_link()
    guest.get(link)
    page = guest.post("/setup", name="olga", password="short")
    assert page.status == 422 and 'value="olga"' in page.html
    assert use(guest, link) == 303


@pytest.mark.parametrize("link", ["/setup", "/setup?key=", "/setup?key=%00%ED%95%9C", f"/setup?key={'0' * 32}"])
def test_wrong_key_is_rejected(guest: Visitor, link: str) -> None:
    assert use(guest, link) == 403
    new_link()
    assert use(guest, link) == 403 and "setup-link" in guest.get("/setup").text
    assert not User.objects.exists()


def test_link_is_invalid_once_replaced_or_expired(guest: Visitor) -> None:
    first, second = new_link(), new_link()
    assert use(guest, first) == 403
    guest.get(second)
    SetUp.objects.update(expires_at=timezone.now() - timedelta(seconds=1))
    assert use(guest, second) == 403


def test_link_stays_invalid_when_all_staff_are_removed_again(guest: Visitor) -> None:
    link, mina = new_link(), services.account_create(name="mina", password=PASSWORD)
    standing.set_staff(mina, True, by=None)
    standing.set_staff(mina, False, by=None)
    assert use(guest, link) == 403
    assert use(guest, new_link()) == 303


def test_staff_accounts_without_a_password_do_not_prevent_set_up(guest: Visitor, settings: Any) -> None:
    settings.PUBLIC_URL, printed = URL, StringIO()
    call_command("setup_link", stdout=printed)
    services.sample_account_ensure(name="board-staff", is_staff=True)
    assert printed.getvalue().startswith(f"{URL}/setup?key=")
    assert use(guest, printed.getvalue().strip().removeprefix(URL)) == 303


def test_only_one_of_several_concurrent_requests_can_use_the_link(database: Any) -> None:
    digest, barrier, refused = set_up.digest_of(new_link().partition("=")[2]), threading.Barrier(4), []

    def use_link_with_the_others(name: str) -> None:
        barrier.wait()
        try:
            services.account_create(name=name, password=PASSWORD, is_staff=True, set_up_digest=digest)
        except set_up.InvalidLink:
            refused.append(name)
        finally:
            connection.close()

    threads = [threading.Thread(target=use_link_with_the_others, args=(name,)) for name in ("olga", "mina", "jun", "sora")]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert (User.objects.count(), len(refused)) == (1, 3)
