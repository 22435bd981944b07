"""Reads the view counts of posts (articles) from the database, in raw SQL. `places` makes one `%s` placeholder for each id."""

from collections.abc import Iterable

from servicekit.db.plain_sql import places, rows


def views_of(article_ids: Iterable[int]) -> dict[int, int]:
    """Map post ids to their view counts, in one query. Posts without views are left out."""
    ids = set(article_ids)
    return dict(rows(f"SELECT article_id, view_count FROM article_views WHERE article_id IN ({places(ids)})", *ids))  # noqa: S608 - only %s placeholders
