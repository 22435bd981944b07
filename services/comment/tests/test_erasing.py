"""Before a purge (which erases deleted texts from all files), the comments of deleted articles are deleted."""

from collections.abc import Iterator
from typing import Any

import pytest
from board_services import BoardServices
from comment.models import Comment
from comment.services import comment_create
from comment.upkeep import erasing
from django.core.management import CommandError, call_command
from django.utils import timezone
from servicekit.testing import published

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
NEVER_WRITTEN = 5  # An article id that no service knows. Its comments are kept.


@pytest.fixture
def others(settings: Any) -> Iterator[BoardServices]:
    """A fake of the article service and read-view."""
    found = BoardServices()
    for name, value in found.settings.items():
        setattr(settings, name, value)
    yield found
    found.stop()


def write_comment_and_reply(article_id: int) -> None:
    first = comment_create(article_id=article_id, parent_id=None, content="first", writer_id=7)
    comment_create(article_id=article_id, parent_id=first.id, content="reply", writer_id=8)


def deleted_article(others: BoardServices) -> int:
    article_id = others.article(writer_id=7)["id"]
    del others.now.articles[article_id]
    others.now.deleted.add(article_id)
    return int(article_id)


def test_only_the_comments_of_deleted_articles_are_deleted(others: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(erasing, "PAGE_SIZE", 1)
    public, hidden, deleted = others.article(writer_id=7), others.article(writer_id=7), deleted_article(others)
    hidden["hidden_reason"] = "spam"
    kept = {int(public["id"]), int(hidden["id"]), NEVER_WRITTEN}
    for article_id in (*kept, deleted):
        write_comment_and_reply(article_id)
    erasing.delete_orphans(timezone.now())
    assert sorted(Comment.objects.values_list("article_id", flat=True)) == sorted([*kept, *kept])
    assert [(event.subject, event.data["comment_count"]) for event in published("comment.deleted")] == [
        (str(deleted), 1),
        (str(deleted), 0),
    ]


@pytest.mark.parametrize("silent", ["ARTICLE_URL", "READ_VIEW_URL"])
def test_purge_fails_and_deletes_nothing_while_a_service_is_down(others: BoardServices, settings: Any, silent: str) -> None:
    write_comment_and_reply(deleted_article(others))
    setattr(settings, silent, "http://127.0.0.1:1")
    with pytest.raises(CommandError, match="it is not known which articles are deleted"):
        call_command("purge", "before", "--began", timezone.now().isoformat())
    assert Comment.objects.count() == 2


# The first route is read-view's, and the second the article service's.
@pytest.mark.parametrize("unaware", ["/v1/articles", "/v1/articles/gone"])
def test_comments_are_deleted_if_only_one_service_reports_the_articles_deletion(
    others: BoardServices, monkeypatch: pytest.MonkeyPatch, unaware: str
) -> None:
    class Unaware(erasing.Neighbours):
        """The HTTP client, except that the route `unaware` reports no deletions."""

        def get(self, url: str, **query: Any) -> Any:
            return {"items": [], "deleted": []} if url.endswith(unaware) else super().get(url, **query)

    monkeypatch.setattr(erasing, "Neighbours", Unaware)
    write_comment_and_reply(deleted_article(others))
    erasing.delete_orphans(timezone.now())
    assert not Comment.objects.exists()


def test_purge_fails_and_deletes_nothing_if_the_article_service_lacks_the_route(monkeypatch: pytest.MonkeyPatch) -> None:
    write_comment_and_reply(100)
    monkeypatch.setattr(erasing.Neighbours, "get", lambda *_, **query: None)
    with pytest.raises(CommandError, match=r"404 at .*/v1/articles/access"):
        call_command("purge", "before", "--began", timezone.now().isoformat())
    assert Comment.objects.count() == 2
