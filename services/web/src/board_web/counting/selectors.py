"""Reading."""

from collections.abc import Iterable

from servicekit.db.plain_sql import places, rows


def views_of(article_ids: Iterable[int]) -> dict[int, int]:
    """How often each of them was read, in one query; what nobody has read yet is not in it."""
    ids = set(article_ids)
    return dict(rows(f"SELECT article_id, view_count FROM article_views WHERE article_id IN ({places(ids)})", *ids))  # noqa: S608 - only %s placeholders
