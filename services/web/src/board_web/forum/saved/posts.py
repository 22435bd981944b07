"""Adds, removes and lists a member's saved posts (bookmarks)."""

from django.db import transaction
from django.utils import timezone

from board_web.accounts.models import User
from board_web.forum.pages import list_items
from board_web.forum.saved.models import SavedPost
from board_web.shared.clients import board
from board_web.shared.clients.schemas import Article

SAVED_MAX = 1000


class TooManySaved(Exception):
    """The member has saved SAVED_MAX posts."""


@transaction.atomic
def save(user: User, article_id: int) -> None:
    """Save a post, idempotently. Raises TooManySaved at the limit."""
    # The row lock serializes this member's requests, so that they cannot exceed the limit.
    User.objects.select_for_update(no_key=True).filter(id=user.id).first()
    if SavedPost.objects.filter(user=user).exclude(article_id=article_id).count() >= SAVED_MAX:
        raise TooManySaved
    SavedPost.objects.get_or_create(user=user, article_id=article_id, defaults={"created_at": timezone.now()})


def save_readable(user: User, article_id: int) -> None:
    """Like `save`, but raises Refused if the post does not exist or this user may not read it."""
    board.article(article_id, user=user)
    save(user, article_id)


def remove(user: User, article_id: int) -> None:
    SavedPost.objects.filter(user=user, article_id=article_id).delete()


def saved_by(user: User, *, before_id: int | None, limit: int) -> list[SavedPost]:
    """Return a page of saved posts, newest first, beginning below `before_id`."""
    found = SavedPost.objects.filter(user=user).order_by("-id")
    return list((found if before_id is None else found.filter(id__lt=before_id))[:limit])


def shown_by_id(articles: list[Article], blocked_ids: frozenset[str], reader: User | None = None) -> dict[str, Article]:
    """Return the list's items by their ids. Those of blocked people are left out."""
    return {item["id"]: item for item in list_items.prepare(articles, reader, blocked_ids)}
