"""Adds view counts and unread markers to posts, from this service's own database, in one query for any number of posts."""

from django.utils import timezone
from servicekit.db.plain_sql import places, rows
from servicekit.envelope import format_time
from servicekit.ids import is_imported

from board_web.accounts.models import User
from board_web.forum.counting import selectors
from board_web.forum.pages import new_comments, unread
from board_web.forum.visits.recording import RETENTION, Seen, visits
from board_web.shared.clients.schemas import Article


def add_views(articles: list[Article], reader: User | None = None) -> None:
    """Set `view_count` on each post. If it was opened, set `seen` (last visit) and estimate `new_comments`, else `is_unread`."""
    if not articles:
        return
    ids = {int(article["id"]) for article in articles}
    view_counts, last_visits = (selectors.views_of(ids), {}) if reader is None else _with_visits(ids, reader.id)
    for article in articles:
        article["view_count"] = view_counts.get(int(article["id"]), 0)
    if reader is not None:
        _mark(articles, reader, last_visits)


def _mark(articles: list[Article], reader: User, last_visits: dict[int, Seen]) -> None:
    since = unread.since(reader)  # Older posts never count as unread.
    for article in articles:
        visit = last_visits.get(int(article["id"])) or visit_of_author(article, reader)
        if visit is not None:
            article["seen"], article["new_comments"] = visit, new_comments.count(article, visit)
        elif not is_imported(article["id"]) and not article.get("is_emptied"):
            article["is_unread"] = article["created_at"] > since and article["writer_id"] != str(reader.id)


def visit_of_author(article: Article, reader: User) -> Seen | None:
    """Count writing a post as a visit, since an app need not open it afterwards. It expires like a recorded one."""
    if article["writer_id"] != str(reader.id) or is_imported(article["id"]):
        return None
    is_recent = article["created_at"] > format_time(timezone.now() - RETENTION)
    return Seen(0, article["created_at"]) if is_recent else None


def _with_visits(ids: set[int], user_id: int) -> tuple[dict[int, int], dict[int, Seen]]:
    """Return the view counts and the member's last visits by post id. A row whose `until` time is NULL is a view count."""
    buffered_visits = visits.waiting(user_id, ids)  # Not in the database yet, and so newer than the stored ones.
    id_condition = f"article_id IN ({places(ids)})"  # One %s placeholder for each id.
    result_rows = rows(
        f"SELECT article_id, view_count, NULL, NULL FROM article_views WHERE {id_condition} UNION ALL "  # noqa: S608 - only %s placeholders
        f"SELECT article_id, comment_count, until, later_ids FROM visit WHERE user_id = %s AND {id_condition}",
        *(*ids, user_id, *ids),
    )
    views = {article_id: count for article_id, count, until, _ in result_rows if until is None}
    stored_visits = {article_id: Seen(count, until, later) for article_id, count, until, later in result_rows if until}
    return views, stored_visits | buffered_visits


def seen_by(reader: User, article_id: int) -> Seen | None:
    return _with_visits({article_id}, reader.id)[1].get(article_id)
