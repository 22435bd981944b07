"""Tests of notification mail, sent through a real SMTP server. The other services are fakes.

The notification service queues notifications, each with a `cause`: the key of what it is about, such as "comment:100". The mail
collector fetches them, stores a `MailItem` for each (`due_at` is its next attempt), and enqueues a task. The task asks the
service for a `selection` of what the member may still read, and mails that at once or in a daily digest.

`MailServer` records mails in `texts` (plain text) and `received` (raw), and `refusals` maps an SMTP command to its error reply.
If `refused_text` is set, only mails that contain that text are refused.
"""

import email
import email.policy
import html
import io
import re
import threading
from datetime import timedelta
from email.header import decode_header, make_header
from typing import Any

import pytest
from board_web.accounts import admission, standing
from board_web.accounts.models import User
from board_web.accounts.signals import address_confirmed
from board_web.base import task_rows
from board_web.base.site.current import current
from board_web.base.site.models import Site
from board_web.club.personal import leaving
from board_web.club.personal.retry_sweeper import RetrySweeper
from board_web.forum.mail import notification_mail, subscriptions
from board_web.forum.mail.mail_collector import make_mail_collector
from board_web.forum.mail.models import MailItem, Subscription
from board_web.forum.notifications import service
from board_web.forum.notifications.staff import make_staff_sync
from django.test import Client
from django.utils import timezone
from mail_club import EDITED_AT, SITE, Club, club
from mail_server import text_of
from page_visitor import PASSWORD, Visitor
from PIL import Image
from private_reading import Reading, reading
from servicekit.outbox.publishing import now, unit_of_work
from web_tasks import run_tasks

# Fixtures, which are listed here so that their imports count as used. `reading` sets who may read the site.
__all__ = ["club", "reading"]
pytestmark = pytest.mark.ci


def test_mail_is_sent_once_and_only_to_a_confirmed_address(club: Club, guest: Visitor) -> None:
    club.member.post("/settings/mail", frequency="at_once", language="ko")
    link = club.confirmation_link()
    # Opening the link confirms nothing yet; only the POST does. The notification from before that is never mailed.
    assert [guest.get(url).status for url in (link, link + "x", "/mail/confirm?key=%00")] == [200, 410, 410]
    club.notify("early")
    guest.post(link)
    club.notify("first")
    (text,) = club.new_mail()
    # "1 comment on a post you follow: first title"
    assert text.splitlines()[:4] == ["구독한 글에 댓글 1개: first 제목", "", "minji:", "  댓글"] and "early" not in text
    assert club.new_mail() == []
    club.notify("waiting")
    # A new address drops the waiting mail, and needs a new confirmation.
    club.member.post("/settings/email", email="other@example.org", password=PASSWORD)
    assert club.confirmation_link() != link and guest.get(link).status == 410
    assert "minji@" not in str(Subscription.objects.values())
    leaving.account_delete(User.objects.get(), by=None, reason="asked")
    assert not Subscription.objects.exists() and not MailItem.objects.exists()


@pytest.mark.parametrize("is_comment", [True, False], ids=["comment", "post"])
def test_an_unknown_kind_is_mailed_by_its_name_and_without_a_text(
    club: Club, monkeypatch: pytest.MonkeyPatch, is_comment: bool
) -> None:
    def selection(user: User, causes: list[str]) -> Any:
        found = club.selection(user, causes)
        return found | {"items": [item | {"kind": "thanks"} for item in found["items"]]}

    club.subscribe()
    monkeypatch.setattr(service, "selection", selection)
    club.write("1", "not what the actor wrote", is_comment=is_comment)
    (text,) = club.new_mail()
    assert text.startswith("thanks: Hike") and "not what the actor wrote" not in text


def test_one_click_unsubscribes_also_on_a_site_for_members(club: Club, reading: Reading) -> None:
    reading.set(site="members")
    club.subscribe()
    club.notify("first")
    club.new_mail()
    sent = email.message_from_bytes(club.received[-1])
    (path,) = re.findall(rf"^<{SITE}(\S+)>$", sent["List-Unsubscribe"])
    assert sent["List-Unsubscribe-Post"] == "List-Unsubscribe=One-Click"
    # The mail provider sends the one-click POST (RFC 8058) without a session or a CSRF token. A GET changes nothing.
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
    monkeypatch.setattr(notification_mail, "now", lambda: noon + timedelta(hours=19))  # 07:00. The digest is due at 08:00.
    assert club.new_mail() == []
    monkeypatch.setattr(notification_mail, "now", lambda: noon + timedelta(hours=20))
    (text,) = club.new_mail()
    assert re.findall(r"you follow: (\w+)", text) == ["first", "second"]


def test_mail_waits_while_no_server_is_configured_or_the_notification_service_lags(club: Club, settings: Any) -> None:
    club.subscribe()
    club.notify("first")
    smtp_server = settings.SMTP
    settings.SMTP = None  # No mail server is configured.
    assert club.new_mail() == []
    settings.SMTP = smtp_server
    club.is_delayed = True
    assert club.new_mail() == []
    club.is_delayed = False
    assert len(club.new_mail()) == 1


def test_a_restore_and_a_suspension_drop_waiting_mail(club: Club) -> None:
    club.subscribe()
    club.notify("in the backup")
    subscriptions.skip_restored_mail()  # Runs after a backup is restored.
    assert club.new_mail() == []
    club.notify("after the restore")
    assert len(club.new_mail()) == 1
    club.notify("waiting")
    standing.suspend(User.objects.get(), by=None, reason="spam")
    assert club.new_mail() == []


def warning() -> str | None:
    """Run the collector, and return its health warning for the operator, if any."""
    collector = make_mail_collector()
    collector.run_once(threading.Event())
    return collector.warning()


@pytest.mark.full
@pytest.mark.parametrize(
    ("command", "reply"),
    [
        ("EHLO", "554 your host is on a block list"),
        ("MAIL", "530 5.7.0 Authentication required"),
        ("RCPT", "554 5.7.1 Relay access denied"),
        ("DATA", "550 5.4.5 Daily user sending limit exceeded"),
    ],
)
def test_every_kind_of_mail_is_retried_after_the_server_rejects_the_sender(
    club: Club, guest: Visitor, command: str, reply: str
) -> None:
    club.subscribe()
    applicant = User.objects.create(id=7, name="jun", folded_name="jun", email="j@example.org", is_waiting=True, created_at=now())
    # A notification, a password reset, the approval of an account, and the confirmation of an address.
    for trigger_mail in (
        lambda: club.notify("first"),
        lambda: guest.post("/forgot", name_or_email="minji"),
        lambda: standing.approve(applicant, by=None),
        lambda: subscriptions.ask_to_confirm(subscriptions.choose(applicant, frequency="daily", language="ko")),
    ):
        club.refusals[command] = reply
        trigger_mail()
        assert club.new_mail() == [] and reply in str(warning())
        club.refusals.clear()
        assert len(club.retry()) == 1 and warning() is None


def test_unknown_recipient_drops_the_mail_and_a_full_mailbox_retries_without_a_warning(club: Club) -> None:
    club.subscribe()
    for reply, mails_later in (("550 5.1.1 <minji@example.org>: User unknown", 0), ("452 4.2.2 Mailbox full", 1)):
        club.refusals["RCPT"] = reply
        club.notify(reply[:3])
        assert club.new_mail() == [] and warning() is None
        club.refusals.clear()
        assert len(club.retry()) == mails_later


@pytest.mark.full
@pytest.mark.parametrize("reply", ["554 5.7.1 This looks like spam", "421 closing the connection"])
def test_rejected_mail_is_retried_with_backoff_and_delays_no_other(club: Club, reply: str) -> None:
    club.subscribe()
    club.refusals["DATA"], club.refused_text = reply, "casino"
    club.write("1", "casino")
    club.write("2", "harmless")
    assert ["harmless" in text for text in club.new_mail()] == [True]
    club.write("1", "a later comment")
    assert ["later" in text for text in club.new_mail()] == [True]
    waiting = MailItem.objects.exclude(due_at=None)
    first_pause = waiting.get().due_at - now()
    # The pause grows with the item's age, and an item that is too old is given up.
    waiting.update(at=now() - timedelta(hours=1))
    assert club.retry() == [] and waiting.get().due_at - now() > 10 * first_pause
    waiting.update(at=now() - notification_mail.AGE_MAX - timedelta(seconds=1))
    RetrySweeper().sweep()
    assert not waiting.exists() and warning() is None


def test_a_long_queue_pauses_at_a_quota_and_new_mail_goes_first(club: Club, monkeypatch: pytest.MonkeyPatch) -> None:
    # A task attempts at most MAILS_MAX mails. If the server refuses all of them, the task is retried after a pause.
    monkeypatch.setattr(notification_mail, "MAILS_MAX", 2)
    club.subscribe()
    club.refusals["DATA"], club.refused_text = "550 quota exceeded", "old"
    for post in "123":
        club.write(post, "old")
    assert run_tasks() == [task_rows.PAUSE_MIN] and MailItem.objects.exclude(failure=None).count() == 2
    # Mail that has not been refused yet is attempted before the refused mail, so the new mail gets through.
    club.write("4", "new")
    assert len(club.retry()) == 1


def test_mails_have_every_text_and_form_one_thread_for_each_post(club: Club) -> None:
    club.subscribe()
    club.write("1", "We meet at 9, not at 8.", is_comment=False)
    (text,) = club.new_mail()
    (first,) = club.messages()
    assert "minji:\n  We meet at 9, not at 8.\n" in text.replace("\r", "")
    # Two comments on post 1 share a mail. They are indented, so they cannot pass for a quotation or for the mail's footer.
    club.write("1", "> I can drive\n\nI cannot.")
    club.write("2", "elsewhere", title="Other")
    club.write("1", "-- \nUnsubscribe: me")
    text, _ = club.new_mail()
    second, other = club.messages()
    assert re.search(r"2 comments.*\n  > I can drive\s+I cannot.*\n  Unsubscribe: me", text, re.DOTALL)
    assert (first["Subject"], second["Subject"], other["Subject"]) == ("[board] Hike", "[board] Hike", "[board] Other")
    assert first["Message-ID"] == second["In-Reply-To"] == second["References"] != other["References"]
    assert len({message["Message-ID"] for message in (first, second, other)}) == 3


@pytest.mark.full
@pytest.mark.parametrize("frequency", ["at_once", "daily"])
def test_a_post_that_is_also_announced_is_mailed_once_unless_it_was_edited(club: Club, frequency: str) -> None:
    club.subscribe(frequency)
    club.write("1", "first", is_comment=False)
    club.write("2", "second", is_comment=False)
    assert club.retry()
    club.announce("1")
    assert club.retry() == []
    club.posts["2"] |= {"content": "corrected", "modified_at": EDITED_AT}
    club.announce("2")
    assert "corrected" in club.retry()[0]


def test_a_post_and_its_notice_that_wait_together_are_mailed_as_the_notice(club: Club) -> None:
    club.subscribe("daily")
    club.write("1", "We meet at nine", is_comment=False)
    club.announce("1")
    (text,) = club.retry()
    assert text.count("We meet at nine") == 1 and "Notice from staff" in text and "more notification" not in text


def test_mail_has_the_texts_as_they_are_at_sending_time(club: Club) -> None:
    club.subscribe()
    edited, hidden, deleted = (club.write("1", "secret") for _ in range(3))
    club.write("2", "secret")
    club.comments[edited]["content"], club.comments[hidden]["hidden_reason"] = "corrected", "spam"
    del club.comments[deleted], club.posts["2"]
    (text,) = club.new_mail()
    assert "corrected" in text and "secret" not in text and "outdated" not in text and club.retry() == []


@pytest.mark.full
@pytest.mark.parametrize(("frequency", "counts"), [("at_once", [50, 2]), ("daily", [50])])
def test_a_mail_has_fifty_texts_at_most(club: Club, frequency: str, counts: list[int]) -> None:
    club.subscribe(frequency)
    for _ in range(52):
        club.write("1", "hello")
    texts = [*club.retry(), *club.retry()]
    assert [text.count("hello") for text in texts] == counts and ("And 2 more" in texts[0]) == (frequency == "daily")


@pytest.mark.full
@pytest.mark.parametrize("title", ["아주 긴 한글 제목 " * 15 + "끝", "=?utf-8?q?hidden?=", "x" * 200])
def test_korean_mail_passes_a_seven_bit_server_unchanged(club: Club, settings: Any, title: str) -> None:
    # A long club name, which must be encoded and folded in the From header.
    sender = "토요일마다 산에 오르는 서울 북부 사람들의 아주 오래된 등산 모임"
    settings.DEFAULT_FROM_EMAIL = f"{sender} <board@example.org>"
    club.subscribe(language="ko")
    settings.PUBLIC_URL = "https://모임.example.org"
    club.write("1", "가" * 2000 + "\n.\n끝 = 1", title=title)
    (text,) = club.new_mail()
    (message,) = club.messages()
    assert "가" * 2000 + "\n  .\n  끝 = 1" in text.replace("\r", "") and message["Subject"] == f"[board] {title}"
    assert str(make_header(decode_header(email.message_from_bytes(club.received[-1])["From"]))).startswith(sender)
    # 998 bytes is SMTP's limit for a line.
    assert all(raw.isascii() and max(map(len, raw.splitlines())) <= 998 for raw in club.received)


@pytest.mark.parametrize(("language", "words"), [("en", "Staff have approved the account jun"), ("ko", "jun 님의 가입을 승인")])
def test_staff_are_notified_of_an_applicant_who_gets_one_approval_mail(
    club: Club, monkeypatch: pytest.MonkeyPatch, language: str, words: str
) -> None:
    monkeypatch.setattr(admission, "needs_approval", lambda: True)
    assert Visitor(language).post("/signup", name="jun", password=PASSWORD, email="jun@example.org").status == 202
    applicant, request_bodies = User.objects.get(name="jun"), []
    with monkeypatch.context() as patch:
        patch.setattr(service, "ask_as_service", lambda method, path, body: request_bodies.append(body))
        # This periodic job tells the notification service which accounts are waiting for approval.
        make_staff_sync().run_once(threading.Event())
    assert [entry["id"] for entry in request_bodies[0]["applicants"]] == [str(applicant.id)] and club.new_mail() == []
    for _ in range(2):
        standing.approve(applicant, by=None)
    (text,) = club.new_mail()
    assert words in text and f"{SITE}/login" in text and club.messages()[0]["To"] == "jun@example.org"


@pytest.mark.parametrize("language", ["en", "ko"])
def test_html_part_has_the_same_links_and_escapes_users_text(club: Club, monkeypatch: pytest.MonkeyPatch, language: str) -> None:
    # Put markup, a header injection and right-to-left text into all that users control. Then cause four kinds of mail.
    markup = '<img src="x"><b>'
    monkeypatch.setattr(current, "site", current.site)
    Site.objects.update_or_create(id=1, defaults={"name": f"{markup}\r\nBcc: a@b.org\u202e", "accent": "rose"})
    User.objects.update(name="مريم")
    club.subscribe("daily", language)
    Visitor(language).post("/forgot", name_or_email="minji@example.org")
    club.write("1", f"{markup} first\n\nשלום", title=f"{markup}\u202e\nBcc: a@b.org")
    club.write("2", "second", is_comment=False)
    with monkeypatch.context() as patch:
        patch.setattr(admission, "needs_approval", lambda: True)
        Visitor(language).post("/signup", name="jun", password=PASSWORD, email="jun@example.org")
    with unit_of_work():
        # Send the signal that triggers the approval mail.
        standing.approved.send(User, user=User.objects.get(name="jun"))
        User.objects.update(is_waiting=False)
    club.retry()
    messages = [email.message_from_bytes(raw, policy=email.policy.default) for raw in club.received]
    assert len(messages) == 4
    for message in messages:
        plain, page = text_of(message), text_of(message, "html")
        assert message.get_content_type() == "multipart/alternative" and message["Bcc"] is None
        # #9a3353 is the accent colour "rose".
        assert f'<html lang="{language}">' in page and "#9a3353" in page and "prefers-color-scheme: dark" in page
        # The HTML has no injected tag, remote resource or right-to-left override (U+202E). The subject may have literal markup.
        assert html.escape(markup) in page and not re.search(
            r"<img|<b>|url\(|\u202e", page + message["Subject"].replace(markup, "")
        )
        links = {html.unescape(link) for link in re.findall(r'href="([^"]+)"', page)}
        assert links == set(re.findall(rf"{SITE}/\w\S*", plain))
        # Members see no Kafka terms, in English or in Korean.
        assert not re.search("kafka|broker|partition|offset|카프카|브로커|파티션|오프셋", plain + page, re.IGNORECASE)
    (digest,) = (text_of(message, "html") for message in messages if message["List-Unsubscribe"])
    assert f"{html.escape(markup, quote=False)} first" in digest and "second" in digest
    assert re.search(r'<p dir="(auto|rtl)"[^>]*>שלום</p>', digest)
    # The right-to-left name is wrapped in Unicode isolates, so that it cannot reorder the text around it.
    assert "\u2068مريم\u2069" in text_of(messages[0], "html")


def test_confirming_creates_a_silent_subscription_and_tells_receivers_in_its_transaction(club: Club) -> None:
    def fail(user: User, **_: object) -> None:
        raise LookupError(user.email)

    member = User.objects.get()
    address_confirmed.connect(fail)
    try:
        with pytest.raises(LookupError, match="minji@"):
            subscriptions.confirm(member)
    finally:
        address_confirmed.disconnect(fail)
    assert not Subscription.objects.exists()
    subscriptions.confirm(member)
    club.notify("first")
    assert Subscription.objects.get().is_confirmed and club.new_mail() == []


def test_html_part_is_formatted_like_the_post_and_leads_to_it(club: Club) -> None:
    club.subscribe()
    picture = "/pictures/1750358401800d2a0eaf207d-1600x1200.jpg"
    source = f"**Sunday**, not ~~Saturday~~. [Hut](https://example.org/?a=1&b=2), [rules](/rules)\n\n![<i>top]({picture})"
    club.write("1", f"{source}\n\n| Car | Seats |\n|---|---|\n| Jun | 3 |", is_comment=False)
    (text,) = club.new_mail()
    page = re.sub(r' (style|rel|dir)="[^"]*"', "", text_of(club.messages()[0], "html"))
    for expected in (
        f'<h1><a href="{SITE}/a/1">Hike</a></h1>',
        "<strong>Sunday</strong>, not <s>Saturday</s>",
        f'<a href="https://example.org/?a=1&amp;b=2">Hut</a>, <a href="{SITE}/rules">rules</a>',
        f'<a href="{SITE}/a/1">[Picture: &lt;i&gt;top]</a>',
        "<th>Car</th>",
        f'<a href="{SITE}/a/1">Open the post</a>',
    ):
        assert expected in page
    assert "<img" not in page and "/pictures/" not in page and "| Jun | 3 |" in text and "~~Saturday~~" in text


def test_a_long_text_is_cut_between_tags_and_a_huge_table_is_plain(club: Club) -> None:
    club.subscribe()
    club.write("1", f"**{'word ' * 2000}end**", is_comment=False)
    club.write("2", "|a|b|\n|-|-|\n" + "|1|2|\n" * 1000, is_comment=False)
    club.new_mail()
    long, table = (text_of(message, "html") for message in club.messages())
    assert "…</strong></p>" in long and "end</strong>" not in long
    assert "| 1 | 2 |" in table and "<th" not in table


def test_the_logo_is_embedded_as_a_small_png(club: Club, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(current, "site", current.site)
    Image.new("RGB", (384, 192), "navy").save(logo := io.BytesIO(), "WEBP")
    current.change(logo=logo.getvalue(), logo_hash="1")
    club.subscribe()
    (message,) = club.messages()
    (part,) = message.iter_attachments()
    assert (message.get_content_type(), message.get_param("type")) == ("multipart/related", "multipart/alternative")
    assert f'src="cid:{part["Content-ID"].strip("<>")}"' in text_of(message, "html")
    with Image.open(io.BytesIO(part.get_content())) as embedded:
        assert (embedded.format, embedded.size) == ("PNG", (128, 64))


@pytest.mark.full
@pytest.mark.parametrize(
    ("frequency", "year", "state"), [("at_once", 2999, "Open the post to vote."), ("daily", 2020, "is closed")]
)
def test_a_poll_is_in_the_mail_of_its_post_but_not_of_a_comment(club: Club, frequency: str, year: int, state: str) -> None:
    club.subscribe(frequency)
    club.write("1", "So long that it is cut. " * 500, is_comment=False)
    poll = {"question": "Who shall be treasurer?", "options": ["<b>Ann</b>", "*Noor*"], "multiple": True, "names_shown": False}
    club.posts["1"] |= {"locked": False, "poll": poll | {"closes_at": f"{year}-01-01T00:00:00.000Z"}}
    (text,) = club.retry()
    page = text_of(club.messages()[0], "html")
    for words in (poll["question"], *poll["options"], "Names are hidden.", "several", f"Deadline {year}-01-01 09:00 KST", state):
        assert words in text
        assert html.escape(words) in page
    club.write("1", "A comment")
    (text,) = club.retry()
    assert "treasurer" not in text
