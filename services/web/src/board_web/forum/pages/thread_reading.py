"""Fetches a post with a page of its comments, and decides what one reader sees of them, for the page and for the REST API."""

from collections.abc import Callable
from dataclasses import dataclass

from servicekit.db.plain_sql import rows

from board_web.accounts.models import User
from board_web.forum.pages.read_counts import add_views
from board_web.forum.pages.shared_thread import SharedThread
from board_web.shared.clients.http import part, part_or_none
from board_web.shared.clients.schemas import Article, Comment, ThreadPage
from board_web.shared.ui import people


@dataclass(frozen=True)
class Thread:
    """A post and a page of comments, with their writers' names and the reader's blocks."""

    article: Article
    comments: ThreadPage | None  # None while the comment service is down.
    texts: list[Article | Comment]  # The post, and then the comments.
    is_saved: bool
    is_closed: bool  # Whether the post takes no comment from this reader.


def fetch(
    cache: SharedThread, user: User | None, get_article: Callable[[], Article], get_comments: Callable[[], ThreadPage]
) -> tuple[Article, ThreadPage | None]:
    """Get the post and, unless they are shared, its comments concurrently. Raises Refused or Unavailable."""
    comments = cache.comments()
    if comments is not None:
        return get_article(), comments
    future = part(get_comments)
    article = get_article()
    comments = part_or_none(future)
    if comments is not None:
        cache.share(article, comments, user)
    return article, comments


def for_reader(article: Article, comments: ThreadPage | None, user: User | None) -> Thread:
    """Add what only the web service knows to the texts, in a fixed number of queries.

    The comments of blocked people lose their content. Their posts keep it, because the reader has asked for this very post.
    """
    comment_items = comments["items"] if comments is not None else []
    texts: list[Article | Comment] = [article, *comment_items]
    add_views([article], user)
    is_saved, blocked_ids = saved_and_blocked(user, int(article["id"]))
    people.add_names(texts, user)
    article["is_blocked"] = article["writer_id"] in blocked_ids
    if article.get("is_emptied"):
        article["has_poll"] = False
    for comment in comment_items:
        # A mark on a deleted comment would reveal who wrote it.
        comment["is_blocked"] = comment["writer_id"] in blocked_ids and not comment["deleted"]
        if comment["is_blocked"]:
            comment["content"] = ""
    is_staff = user is not None and user.is_staff
    is_closed = bool(article.get("hidden_reason") or (article.get("locked") and not is_staff))
    return Thread(article, comments, texts, is_saved, is_closed)


def saved_and_blocked(user: User | None, article_id: int) -> tuple[bool, frozenset[str]]:
    """Return whether the user has saved this post, and the ids of the members they have blocked. One query is faster."""
    if user is None:
        return False, frozenset()
    # One row for each blocked member, and one NULL row if the post is saved.
    sql = """SELECT blocked_id FROM block WHERE user_id = %s
             UNION ALL SELECT NULL FROM saved_post WHERE user_id = %s AND article_id = %s"""
    found = [blocked_id for (blocked_id,) in rows(sql, user.id, user.id, article_id)]
    return None in found, frozenset(str(blocked_id) for blocked_id in found if blocked_id is not None)
