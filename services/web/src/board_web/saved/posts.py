"""Adds, removes and lists a member's saved posts (bookmarks)."""

from django.db import transaction
from django.utils import timezone
from servicekit.db.plain_sql import rows

from board_web.accounts.models import User
from board_web.clients import board
from board_web.clients.schemas import Article
from board_web.saved.models import SavedPost
from board_web.ui import people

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


def shown_by_id(articles: list[Article], blocked_ids: frozenset[str]) -> dict[str, Article]:
    """Return the posts that the list shows, with their boards and writers' names. Those of blocked people are left out."""
    shown = {post["id"]: post for post in articles if post["writer_id"] not in blocked_ids}
    for post in shown.values():
        post["board"] = board.boards.by_id(post["board_id"])
    people.add_names(shown.values())
    return shown


def saved_and_blocked(user: User | None, article_id: int) -> tuple[bool, frozenset[str]]:
    """Return whether the user has saved this post, and the ids of the members they have blocked. One query is faster."""
    if user is None:
        return False, frozenset()
    # One row for each blocked member, and one NULL row if the post is saved.
    sql = """SELECT blocked_id FROM block WHERE user_id = %s
             UNION ALL SELECT NULL FROM saved_post WHERE user_id = %s AND article_id = %s"""
    found = [blocked_id for (blocked_id,) in rows(sql, user.id, user.id, article_id)]
    return None in found, frozenset(str(blocked_id) for blocked_id in found if blocked_id is not None)
