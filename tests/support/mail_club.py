"""A fixture for web's tests of mail: a member, a real SMTP server, and fakes of the other services."""

import email
import email.policy
import re
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from board_web.accounts.models import User
from board_web.forum.mail import smtp
from board_web.forum.mail.mail_collector import make_mail_collector
from board_web.forum.mail.models import MailItem
from board_web.forum.notifications import service
from board_web.shared.clients import board
from mail_server import MailServer
from page_visitor import Visitor
from servicekit.envelope import format_time
from servicekit.outbox.publishing import now
from web_tasks import run_tasks

WRITTEN_AT, EDITED_AT = "2026-03-01T09:00:00.000Z", "2026-03-01T09:00:00.001Z"
SITE = "https://a-club-with-a-long-name.example.org"


class Club(MailServer):
    """A subscribing member, the SMTP server that gets their mail, and a fake of the notification service.

    The fake's queue ignores acknowledgements, as if the worker always died before sending one. `unreadable` has the causes that
    the member may no longer read, and `is_delayed` makes the service report that it lags.
    """

    def __init__(self, member: Visitor) -> None:
        super().__init__()
        self.member = member
        self.queue = []
        self.unreadable = set()
        self.is_delayed = False
        self.posts, self.comments = {}, {}  # By id, as the article and comment services would return them.
        self.subjects = {}  # Cause -> (post id, comment id or None).

    def notify(self, cause: str, kind: str = "thread") -> None:
        """Queue a notification and run the collector. An unknown cause gets a comment (댓글) on a post titled "<cause> 제목"."""
        if cause not in self.subjects:
            post = str(1000 + len(self.subjects))
            self.subjects[cause] = post, post
            self.posts[post] = {"id": post, "title": f"{cause}\n제목", "content": ""}
            self.comments[post] = {"id": post, "content": "**댓글**", "hidden_reason": ""}
        self.queue.append(
            {"id": "1", "user_id": self.member.id, "cause": cause, "created_at": format_time(now()), "is_bulk": False}
            | {"kind": kind}
        )
        make_mail_collector().run_once(threading.Event())

    def write(self, post: str, text: str, *, title: str = "Hike", is_comment: bool = True) -> str:
        """Notify the member of a comment, or of the post itself. Return the comment's id."""
        self.posts.setdefault(
            post, {"id": post, "title": title, "content": "" if is_comment else text, "modified_at": WRITTEN_AT}
        )
        comment_id = str(100 + len(self.subjects)) if is_comment else None
        if comment_id:
            self.comments[comment_id] = {"id": comment_id, "content": text, "hidden_reason": ""}
        cause = f"comment:{comment_id}" if comment_id else f"article:{post}"
        self.subjects[cause] = post, comment_id
        self.notify(cause)
        return comment_id or ""

    def announce(self, post: str) -> None:
        """Notify the member of a post as a notice from staff."""
        self.subjects[f"notice:{post}"] = post, None
        self.notify(f"notice:{post}")

    def selection(self, user: User, causes: list[str]) -> Any:
        """Fake `service.selection`. Its titles and excerpts are "outdated", because mail must use the present texts instead."""
        items = []
        for cause in (entry["cause"] for entry in self.queue if entry["cause"] in set(causes) - self.unreadable):
            post, comment_id = self.subjects[cause]
            ids = {"article_id": post, "comment_id": comment_id, "first_comment_id": comment_id, "actor_id": self.member.id}
            outdated = {"title": "outdated", "excerpt": "outdated", "action": "", "reason": ""}
            kind = "thread" if comment_id else "notice" if cause.startswith("notice:") else "post"
            items.append(ids | outdated | {"kind": kind, "cause": cause, "count": 1})
        return {"items": items[:50], "unread": len(items), "delayed": self.is_delayed}

    def retry(self) -> list[str]:
        """Make all waiting mail due now, whether it waits for a retry or a digest. Return the texts of the mails sent."""
        MailItem.objects.exclude(due_at=None).update(due_at=now())
        return self.new_mail()

    def messages(self) -> list[Any]:
        """Return the mails of the last `new_mail()` as parsed messages."""
        return [email.message_from_bytes(raw, policy=email.policy.default) for raw in self.received[-len(self.texts) :]]

    def new_mail(self) -> list[str]:
        """Run the collector and all tasks, and return the texts of the mails that this sends."""
        self.texts.clear()
        make_mail_collector().run_once(threading.Event())
        run_tasks(again=True)
        return self.texts

    def confirmation_link(self) -> str:
        """Send the pending request to confirm an address, and return the path of its link."""
        (text,) = self.new_mail()
        return re.findall(rf"{SITE}(/mail/confirm\S+)", text)[0]

    def subscribe(self, frequency: str = "at_once", language: str = "en") -> None:
        self.member.post("/settings/mail", frequency=frequency, language=language)
        assert Visitor().post(self.confirmation_link()).status == 200


@pytest.fixture
def club(join: Callable[..., Visitor], settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Club]:
    fake_club = Club(join("minji"))
    User.objects.update(email="minji@example.org")
    for name, value in fake_club.environment.items():
        monkeypatch.setenv(name, value)
    settings.SMTP, settings.DEFAULT_FROM_EMAIL, settings.PUBLIC_URL = smtp.server(), smtp.sender(), SITE
    monkeypatch.setattr(service, "selection", fake_club.selection)
    for name, texts in (("article_states", fake_club.posts), ("comment_states", fake_club.comments)):
        monkeypatch.setattr(board, name, lambda ids, user, texts=texts: [texts[key] for key in ids if key in texts])
    monkeypatch.setattr(service, "ask_as_service", lambda *_: {"items": fake_club.queue, "has_more": False})
    with fake_club.up():
        yield fake_club
