"""Reading."""

from collections.abc import Sequence

from board_rules.excerpts import READ_MAX
from django.core.exceptions import PermissionDenied
from django.db.models import QuerySet
from django.db.models.functions import Substr
from servicekit.db.plain_sql import places, rows
from servicekit.rest.identity import Caller
from servicekit.rest.problems import NotFound

from article.models import PINNED_MAX, Article, Board


def board_list() -> list[Board]:
    """The first ones first."""
    return list(Board.objects.order_by("position", "id"))


def article_find(article_id: int) -> Article | None:
    # Written out, for the reason that `servicekit.db.plain_sql` gives.
    return next(iter(Article.objects.raw("SELECT * FROM article WHERE id = %s", [article_id])), None)


def article_get(article_id: int) -> Article:
    """NotFound."""
    article = article_find(article_id)
    if article is None:
        raise NotFound(f"article not found: {article_id}")
    return article


def article_read(article_id: int, reader: Caller | None) -> Article:
    """As `article_get`. PermissionDenied when it is hidden, and the reader is neither its author nor staff."""
    article = article_get(article_id)
    if not may_read(article, reader):
        raise PermissionDenied(f"article {article_id} was hidden by staff")
    return article


def may_read(article: Article, reader: Caller | None) -> bool:
    """A hidden article is for its author and staff."""
    return not article.hidden_reason or (reader is not None and (reader.is_staff or reader.id == article.writer_id))


def articles_for_access(article_ids: Sequence[int]) -> list[Article]:
    """Those of them that there are, hidden or not, with only what decides about access."""
    sql = f"SELECT id, writer_id, hidden_reason, locked FROM article WHERE id IN ({places(article_ids)})"  # noqa: S608 - only %s placeholders
    return list(Article.objects.raw(sql, list(article_ids)))


def articles_by_id(article_ids: Sequence[int]) -> list[Article]:
    """Those of them that there are and everybody may read, in any order."""
    return list(_shown().filter(id__in=article_ids))


def article_page(*, before_id: int | None, limit: int) -> list[Article]:
    """Whole articles of all boards, newest first, those with an id below `before_id`."""
    return list(_newest(_shown(), before_id, limit))


def article_list(*, board_id: int | None, before_id: int | None, limit: int, whole: bool = False) -> list[Article]:
    """As `article_page`, of one board when one is named. `beginning` is what an excerpt needs; `whole` loads all the content."""
    found = _listed(whole=whole)
    return list(_newest(found if board_id is None else found.filter(board_id=board_id), before_id, limit))


def pinned_list(*, board_id: int, whole: bool = False) -> list[Article]:
    """As `article_list`: the pinned ones of a board."""
    return list(_newest(_listed(whole=whole).filter(board_id=board_id, pinned=True), None, PINNED_MAX))


def article_cursors(*, every: int, limit: int) -> list[int]:
    """Ids with `every` articles between each and the one before. Counted from the oldest, so that new articles move none."""
    sql = f"""SELECT id FROM (SELECT id, ROW_NUMBER() OVER (ORDER BY id) - 1 AS older FROM {Article._meta.db_table}) numbered
        WHERE older > 0 AND older / %s * %s = older ORDER BY id LIMIT %s"""  # noqa: S608 - a model's table
    return [article_id for (article_id,) in rows(sql, every, every, limit)]


def _listed(*, whole: bool) -> QuerySet[Article]:
    return (_shown() if whole else _shown().defer("content")).annotate(beginning=Substr("content", 1, READ_MAX))


def _shown() -> QuerySet[Article]:
    return Article.objects.filter(hidden_reason="")


def _newest(found: QuerySet[Article], before_id: int | None, limit: int) -> QuerySet[Article]:
    return (found if before_id is None else found.filter(id__lt=before_id)).order_by("-id")[:limit]


def is_liked(*, article_id: int, user_id: int) -> bool:
    return bool(rows("SELECT 1 FROM article_like WHERE article_id = %s AND user_id = %s", article_id, user_id))
