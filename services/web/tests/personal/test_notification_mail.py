"""Notifications by mail, through a real SMTP server. The notification service is a stand-in here."""

import email
import re
import threading
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any

import pytest
from board_web import smtp
from board_web.accounts import standing
from board_web.accounts.models import User
from board_web.notifications import service
from board_web.personal import leaving, notification_mail, subscriptions
from board_web.personal.mail_collector import make_mail_collector
from board_web.personal.models import MailItem, Subscription
from django.test import Client
from django.utils import timezone
from mail_server import MailServer
from page_visitor import PASSWORD, Visitor
from private_reading import Reading, reading
from servicekit.envelope import format_time
from servicekit.outbox.publishing import now
from web_tasks import run_tasks

__all__ = ["reading"]
pytestmark = pytest.mark.full
SITE = "https://a-club-with-a-long-name.example.org"


class Club(MailServer):
    """A member and their inbox. The queue ignores acknowledgements, as if the worker always died before sending one."""

    def __init__(self, member: Visitor) -> None:
        super().__init__()
        self.member, self.queue, self.unreadable, self.is_delayed = member, [], set(), False

    def notify(self, cause: str) -> None:
        self.queue.append(
            {"id": "1", "user_id": self.member.id, "cause": cause, "created_at": format_time(now()), "is_bulk": False}
        )
        make_mail_collector().run_once(threading.Event())

    def selection(self, user: User, causes: list[str]) -> Any:
        fields = {
            "kind": "thread",
            "count": 1,
            "article_id": "5",
            "first_comment_id": "6",
            "actor_id": None,
            "action": "",
            "reason": "",
        }
        items = [fields | {"title": f"{one}\n제목", "excerpt": "**댓글**"} for one in causes if one not in self.unreadable]
        return {"items": items, "unread": len(items), "delayed": self.is_delayed}

    def new_mail(self) -> list[str]:
        self.texts.clear()
        make_mail_collector().run_once(threading.Event())
        run_tasks(again=True)
        return self.texts

    def confirmation_link(self) -> str:
        (text,) = self.new_mail()
        return re.findall(rf"{SITE}(/mail/confirm\S+)", text)[0]

    def subscribe(self, frequency: str = "at_once", language: str = "en") -> None:
        self.member.post("/settings/mail", frequency=frequency, language=language)
        assert Visitor().post(self.confirmation_link()).status == 200


@pytest.fixture
def club(join: Callable[..., Visitor], settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Club]:
    found = Club(join("minji"))
    User.objects.update(email="minji@example.org")
    for name, value in found.environment.items():
        monkeypatch.setenv(name, value)
    settings.SMTP, settings.DEFAULT_FROM_EMAIL, settings.PUBLIC_URL = smtp.server(), smtp.sender(), SITE
    monkeypatch.setattr(service, "selection", found.selection)
    monkeypatch.setattr(service, "ask_as_service", lambda *_: {"items": found.queue, "has_more": False})
    with found.up():
        yield found


def test_mail_goes_once_and_only_to_the_confirmed_address(club: Club, guest: Visitor) -> None:
    club.member.post("/settings/mail", frequency="at_once", language="ko")
    link = club.confirmation_link()
    assert [guest.get(one).status for one in (link, link + "x", "/mail/confirm?key=%00")] == [200, 410, 410]
    club.notify("early")
    guest.post(link)
    club.notify("first")
    (text,) = club.new_mail()
    assert text.splitlines()[:2] == ["구독한 글에 댓글 1개: first 제목", "댓글"] and "early" not in text
    assert club.new_mail() == []
    club.notify("waiting")
    club.member.post("/settings/email", email="other@example.org", password=PASSWORD)
    assert club.confirmation_link() != link and guest.get(link).status == 410
    assert "minji@" not in str(Subscription.objects.values())
    leaving.account_delete(User.objects.get(), by=None, reason="asked")
    assert not Subscription.objects.exists() and not MailItem.objects.exists()


def test_one_click_unsubscribes_also_on_a_site_for_members(club: Club, reading: Reading) -> None:
    reading.set(site="members")
    club.subscribe()
    club.notify("first")
    club.new_mail()
    sent = email.message_from_bytes(club.received[-1])
    (path,) = re.findall(rf"^<{SITE}(\S+)>$", sent["List-Unsubscribe"])
    assert sent["List-Unsubscribe-Post"] == "List-Unsubscribe=One-Click"
    provider = Client(enforce_csrf_checks=True)
    assert provider.get(path).status_code == 200 and provider.post("/mail/unsubscribe").status_code == 410
    assert Subscription.objects.get().is_active
    club.notify("waiting")
    assert provider.post(path, {"List-Unsubscribe": "One-Click"}).status_code == 200
    club.notify("later")
    assert club.new_mail() == []


def test_a_digest_has_what_is_still_readable_in_the_morning(club: Club, monkeypatch: pytest.MonkeyPatch) -> None:
    club.subscribe("daily")
    noon = timezone.localtime().replace(hour=12) + timedelta(days=1)
    monkeypatch.setattr(subscriptions, "now", lambda: noon)
    for cause in ("first", "second", "private"):
        club.notify(cause)
    club.unreadable.add("private")
    monkeypatch.setattr(notification_mail, "now", lambda: noon + timedelta(hours=19))
    assert club.new_mail() == []
    monkeypatch.setattr(notification_mail, "now", lambda: noon + timedelta(hours=20))
    (text,) = club.new_mail()
    assert re.findall(r"you follow: (\w+)", text) == ["first", "second"]


def test_mail_waits_for_the_server_and_the_worker(club: Club, settings: Any) -> None:
    club.subscribe()
    club.notify("first")
    working, settings.SMTP = settings.SMTP, None
    assert club.new_mail() == []
    settings.SMTP, club.is_delayed = working, True
    assert club.new_mail() == []
    club.is_delayed = False
    assert len(club.new_mail()) == 1


def test_a_restore_and_a_suspension_drop_waiting_mail(club: Club) -> None:
    club.subscribe()
    club.notify("in the backup")
    subscriptions.skip_restored_mail()
    assert club.new_mail() == []
    club.notify("after the restore")
    assert len(club.new_mail()) == 1
    club.notify("waiting")
    standing.suspend(User.objects.get(), by=None, reason="spam")
    assert club.new_mail() == []
