"""The link of a mention keeps its member through changes of name."""

import re
from datetime import timedelta
from importlib import import_module
from typing import Any
from urllib.parse import unquote

import pytest
from board_rules.name_history import hash_name
from board_services import BoardServices, Question
from board_web.accounts import events, expiry, renaming, selectors
from board_web.accounts.models import FormerName, PastName, User
from board_web.accounts.services import account_create
from board_web.club.personal import export, leaving
from board_web.shared.markup import markdown
from board_web.shared.ui import mention_links
from django.apps import apps
from page_visitor import Visitor
from servicekit import ids
from servicekit.envelope import format_time
from servicekit.outbox.publishing import now

pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("database")]
PAY = "Pay @Jun Park, please"


def days_ago(days: int) -> str:
    return format_time(now() - timedelta(days=days))


@pytest.fixture
def june(monkeypatch: pytest.MonkeyPatch) -> User:
    """Jun Park became June Hollow 40 days ago. Jun is another member."""
    account_create(name="Jun", password=None)
    user = account_create(name="Jun Park", password=None)
    User.objects.update(created_at=now() - timedelta(days=100))
    monkeypatch.setattr(renaming, "now", lambda: now() - timedelta(days=40))
    renaming.change_own(user, "June Hollow")
    FormerName.objects.update(reserved_until=now() - timedelta(days=10))
    return user


def take_the_old_name() -> None:
    expiry.sweep()
    account_create(name="Jun Park", password=None)


def linked(post: dict[str, Any]) -> list[str]:
    html = Visitor("en").get(f"/a/{post['id']}").html
    return [unquote(name) for name in re.findall('<a class="mention" href="/u/([^"]+)">', html)]


def test_each_text_of_a_page_links_the_holder_of_its_time(june: User, services: BoardServices) -> None:
    take_the_old_name()
    post = services.article(content=PAY, created_at=days_ago(50), modified_at=days_ago(50))
    for days in (200, 45, 20, 0):  # Before the account, before the change, during the reservation, and now.
        services.comment(post["id"], content=PAY, created_at=days_ago(days))
    assert linked(post) == ["June Hollow", "June Hollow", "Jun Park"]
    thread = Visitor("en").client.get(f"/v1/threads/{post['id']}").json()
    html = "".join(text["content_html"] for text in (thread["article"], *thread["comments"]))
    assert [unquote(name) for name in re.findall('href="/u/([^"]+)"', html)] == linked(post)


def test_a_mention_of_a_deleted_account_does_not_link_the_next_member_with_its_name(services: BoardServices) -> None:
    leaver = account_create(name="Tom Park", password=None)
    User.objects.update(created_at=now() - timedelta(days=100))
    post = services.article(content="@Tom Park owes us money", at=now() - timedelta(days=50))
    assert linked(post) == ["Tom Park"]
    leaving.account_delete(leaver, by=leaver)
    account_create(name="Tom Park", password=None)
    assert linked(post) == []


def test_an_imported_mention_links_the_member_who_joined_later(june: User) -> None:
    written_at = now() - timedelta(days=200)
    text = {"id": str(ids.first_imported_id(written_at)), "created_at": format_time(written_at)}
    (html,) = mention_links.each_with_links([(markdown.render(PAY, top_heading=3), text)])
    assert 'href="/u/June%20Hollow"' in html


def test_one_request_dates_the_mentions_of_edited_texts(
    june: User, services: BoardServices, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    take_the_old_name()
    times = {"created_at": days_ago(50), "modified_at": days_ago(0)}
    post = services.article(content=PAY, created_at=days_ago(50), modified_at=days_ago(20))
    kept, added = (services.comment(post["id"], content=PAY, **times) for _ in range(2))
    # The service has consumed neither edit yet.
    mention = {"word": "jun park please", "earliest": days_ago(50), "latest": days_ago(50), "member_id": str(june.id)}
    items = [{"key": f"comment:{kept['id']}", "mentions": [mention]}, {"key": f"comment:{added['id']}", "mentions": []}]
    usual_answer = services.answer

    def answer(question: Question) -> Any:
        return {"items": items} if question.path == "/v1/internal/mentions" else usual_answer(question)

    monkeypatch.setattr(services, "answer", answer)
    settings.NOTIFICATION_URL = settings.POPULAR_URL
    assert linked(post) == ["June Hollow", "June Hollow", "Jun Park"]
    assert services.asked.count(("popular", "GET", "/v1/internal/mentions")) == 2  # For the post, and for all comments.
    services.down = {"popular"}
    assert linked(post) == ["June Hollow"]


def test_many_texts_take_one_query(june: User, django_assert_num_queries: Any) -> None:
    rendered = [
        (markdown.render(f"@Jun Park owes {number}", top_heading=3), {"id": str(number), "created_at": days_ago(50 + number)})
        for number in range(30)
    ]
    selectors.forget_names()
    with django_assert_num_queries(1):
        assert all('June%20Hollow">@Jun Park</a> owes' in html for html in mention_links.each_with_links(rendered))


def test_the_history_is_migrated_published_exported_and_erased(june: User) -> None:
    history = [{"name_hash": hash_name("jun park"), "since": format_time(june.created_at), "until": format_time(june.renamed_at)}]
    assert events.created(june).data["past_names"] == history
    PastName.objects.all().delete()
    import_module("board_web.accounts.migrations.0016_past_names").copy_former_names(apps, None)
    assert export._account(june)["past_names"] == history
    leaving.account_delete(june, by=june)
    assert not PastName.objects.exists()
