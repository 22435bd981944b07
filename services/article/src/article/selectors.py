"""The queries that read articles. They take no locks and change nothing.

Lists use keyset pagination: `before_id` is the id of the last article of the previous page, and None for the first page. Unlike
an offset, it still marks the same place when articles are added or deleted. `scope` limits a query to the boards that its
reader may read. A "public" article is one that staff have not hidden.
"""

from collections.abc import Iterable, Sequence

from board_rules.excerpts import NEEDS_REST, READ_MAX
from board_rules.reading.policy import UNRESTRICTED, Scope
from django.core.cache import cache
from django.core.exceptions import PermissionDenied
from django.db.models import Case, F, Q, QuerySet, TextField, When
from django.db.models.functions import Substr
from servicekit.db.plain_sql import places, rows
from servicekit.rest.identity import Caller
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import NotFound

from article.models import Article, Board, Tombstone

# The sitemap's cursors are cached for CURSORS_SECONDS once there are at least CURSORS_CACHED_MIN articles.
CURSORS_CACHED_MIN, CURSORS_SECONDS = 20_000, 600


def board_list() -> list[Board]:
    return list(Board.objects.order_by("position", "id"))


def article_find(article_id: int) -> Article | None:
    """Return the article, even if it is hidden, or None."""
    # Raw SQL, because this query is frequent, and the ORM takes longer to build it than the database takes to run it.
    return next(iter(Article.objects.raw("SELECT * FROM article WHERE id = %s", [article_id])), None)


def article_get(article_id: int) -> Article:
    """Return the article, even if it is hidden. Raises NotFound if there is none."""
    article = article_find(article_id)
    if article is None:
        raise NotFound(f"article not found: {article_id}")
    return article


def article_read(article_id: int, reader: Caller | None, scope: Scope = UNRESTRICTED) -> Article:
    """Return the article for `reader`, who is None for a guest.

    Raises NotFound if there is none in `scope`, and PermissionDenied if it is hidden from the reader.
    """
    article = article_get(article_id)
    if not scope.may_read_board(article.board_id):
        raise NotFound(f"article not found: {article_id}")
    if not may_read(article, reader):
        raise PermissionDenied(f"article {article_id} was hidden by staff")
    return article


def may_read(article: Article, reader: Caller | None) -> bool:
    """Whether `reader` may see the article. Only its author and staff may see a hidden one."""
    return not article.hidden_reason or (reader is not None and (reader.is_staff or reader.id == article.writer_id))


def articles_for_access(article_ids: Sequence[int]) -> list[Article]:
    """Return those of the articles that exist, hidden ones too. Only the columns that decide about access are loaded."""
    sql = f"SELECT id, board_id, writer_id, hidden_reason, locked FROM article WHERE id IN ({places(article_ids)})"  # noqa: S608 - only %s placeholders
    return list(Article.objects.raw(sql, list(article_ids)))


def articles_by_id(article_ids: Sequence[int], scope: Scope = UNRESTRICTED) -> list[Article]:
    """Return those of the articles that exist and are not hidden, in no particular order."""
    return [article for article in _public().filter(id__in=article_ids) if scope.may_read_board(article.board_id)]


def liked_by_writer(articles: Iterable[Article]) -> set[int]:
    """Return the ids of those articles that their own authors like."""
    liked_ids = [article.id for article in articles if article.like_count]
    return set(Article.objects.filter(id__in=liked_ids, likes__user_id=F("writer_id")).values_list("id", flat=True))


def gone_ids(article_ids: Sequence[int]) -> list[int]:
    """Return the ids, among the given ones, of the articles that are deleted or hidden."""
    hidden = Article.objects.filter(id__in=article_ids).exclude(hidden_reason="").values_list("id", flat=True)
    return sorted({*hidden, *Tombstone.objects.filter(id__in=article_ids).values_list("id", flat=True)})


def article_page(*, before_id: int | None, limit: int, scope: Scope = UNRESTRICTED) -> list[Article]:
    """Return a page of the public articles of all boards, newest first, with their whole content."""
    return article_list(board_id=None, before_id=before_id, limit=limit, whole=True, scope=scope)


def article_list(
    *, board_id: int | None, before_id: int | None, limit: int, whole: bool = False, scope: Scope = UNRESTRICTED, skip: int = 0
) -> list[Article]:
    """Return a page of the public articles of one board, or of all boards, newest first, after the first `skip`.

    Each has the annotation `beginning`, enough of its content for an excerpt. `content` is deferred unless `whole` is set.
    """
    filters = {} if board_id is None else {"board_id": board_id}
    if scope.sees_all and skip == 0:
        return list(_newest(_public_with_beginning(whole=whole).filter(**filters), before_id, limit))
    return article_slice(
        by_likes=False, like_count=0, skip=skip, limit=limit, whole=whole, before_id=before_id, scope=scope, **filters
    )


def article_slice(
    *,
    by_likes: bool,
    like_count: int,
    skip: int,
    limit: int,
    whole: bool,
    before_id: int | None = None,
    scope: Scope = UNRESTRICTED,
    **filters: int,
) -> list[Article]:
    """Return `limit` public articles after the first `skip`, in the same form as `article_list`.

    `filters` are `board_id` and `writer_id`. `by_likes` sorts by likes; the cursor is then the pair (`like_count`, `before_id`).
    """
    stop = skip + limit
    page_queries = []
    for query in _queries_in_scope(scope, filters):
        most_liked = query.order_by("-like_count", "-id")
        if not by_likes:
            page_queries.append(_newest(query, before_id, stop))
        elif before_id is None:
            page_queries.append(most_liked[:stop])
        else:
            # Each of two queries reads one range of the index. A single one with OR would scan all earlier pages.
            page_queries.append(_newest(query.filter(like_count=like_count), before_id, stop))
            page_queries.append(most_liked.filter(like_count__lt=like_count)[:stop])
    order = ("like_count", "id") if by_likes else ("id",)  # Merge the queries' sort keys in Python, then load only the page.
    sort_keys = sorted((row for page_query in page_queries for row in page_query.values_list(*order)), reverse=True)
    ids = [article_id for *_, article_id in sort_keys[skip:stop]]
    articles = _public_with_beginning(whole=whole).in_bulk(ids)
    return [articles[article_id] for article_id in ids if article_id in articles]  # Skip any deleted or hidden in the meantime.


def _queries_in_scope(scope: Scope, filters: dict[str, int]) -> list[QuerySet[Article]]:
    """Return queries that together have the articles that match the filters and are in the scope."""
    query = _public().filter(**filters)
    if scope.board_ids is None:  # The reader may read every board.
        return [query]
    if filters:  # The index of the board or the writer narrows the search, so one query is enough.
        board_ids = [board_id for board_id in scope.board_ids if filters.get("board_id", board_id) == board_id]
        return [query.filter(board_id__in=board_ids)]
    # Each board's query reads its own range of an index. A single query would scan past all private articles.
    return [query.filter(board_id=board_id) for board_id in scope.board_ids]


def article_total(*, before_id: int | None = None, scope: Scope = UNRESTRICTED, **filters: int) -> int:
    """Count the public articles below an id. `filters` are `board_id` and `writer_id`."""
    return sum(
        (query if before_id is None else query.filter(id__lt=before_id)).count() for query in _queries_in_scope(scope, filters)
    )


def pinned_list(*, board_id: int | None, whole: bool = False, scope: Scope = UNRESTRICTED) -> list[Article]:
    """Return the newest public pinned articles of one board, or of all boards, in the same form as `article_list`."""
    query = _public_with_beginning(whole=whole).filter(pinned=True, **({} if board_id is None else {"board_id": board_id}))
    # This order is that of the index `article_pinned`. Sorting by id alone could scan all articles.
    readable = (article for article in query.order_by("board_id", "-id") if scope.may_read_board(article.board_id))
    return sorted(readable, key=lambda article: -article.id)[:PAGE_SIZE_MAX]


def article_cursors(*, every: int, limit: int, scope: Scope = UNRESTRICTED) -> list[int]:
    """Return the ids that split the sitemap into pages of `every` articles, counted from the oldest so that they never shift."""
    # A deletion only shortens a page, so cached cursors stay valid. The query therefore starts at the last cached cursor.
    key = f"article-cursors:{every}:{scope.cache_key}"
    cached_cursors: list[int] = cache.get(key, [])
    closed_board_ids = [board_id for board_id in scope.policy.boards if not scope.may_read_board(board_id)]
    where = "id >= %s" + " AND board_id <> %s" * len(closed_board_ids)
    # `older` is the number of articles before this one. With integer division, the test means `older % every == 0`.
    sql = f"""SELECT id FROM (SELECT id, ROW_NUMBER() OVER (ORDER BY id) - 1 AS older FROM article WHERE {where}) numbered
        WHERE older > 0 AND older / %s * %s = older ORDER BY id LIMIT %s"""  # noqa: S608 - only %s placeholders
    new_rows = rows(sql, max(cached_cursors, default=0), *closed_board_ids, every, every, limit)
    cursors = cached_cursors + [article_id for (article_id,) in new_rows]
    if len(cursors) * every >= CURSORS_CACHED_MIN:
        cache.add(key, cursors, CURSORS_SECONDS)
    return cursors[:limit]


def _public_with_beginning(*, whole: bool) -> QuerySet[Article]:
    """Annotate `beginning`, the source of the excerpt: the first READ_MAX characters, or in two cases the whole content."""
    query = (_public() if whole else _public().defer("content")).alias(head=Substr("content", 1, READ_MAX))
    # NEEDS_REST has the Markdown for a quotation (">") and a strike-through ("~~"). An excerpt must find where these end.
    needs_rest = Q.create([("head__contains", mark) for mark in NEEDS_REST], connector=Q.OR)
    return query.annotate(beginning=Case(When(needs_rest, then=F("content")), default=F("head"), output_field=TextField()))


def _public() -> QuerySet[Article]:
    return Article.objects.filter(hidden_reason="")


def _newest(query: QuerySet[Article], before_id: int | None, limit: int) -> QuerySet[Article]:
    return (query if before_id is None else query.filter(id__lt=before_id)).order_by("-id")[:limit]


def is_liked(*, article_id: int, user_id: int) -> bool:
    return bool(rows("SELECT 1 FROM article_like WHERE article_id = %s AND user_id = %s", article_id, user_id))


def liker_page(article_id: int, *, after_id: int, limit: int) -> tuple[int, list[int]]:
    """Return an article's `like_version`, and the ascending ids above `after_id` of the users who like it at that version.

    Raises NotFound if there is no such article.
    """
    # One statement reads one snapshot, so no like can come between the version and the ids.
    sql = """
        SELECT article.like_version, page.user_id FROM article
        LEFT JOIN (SELECT user_id FROM article_like WHERE article_id = %s AND user_id > %s ORDER BY user_id LIMIT %s) page ON TRUE
        WHERE article.id = %s ORDER BY page.user_id
    """
    found = rows(sql, article_id, after_id, limit, article_id)
    if not found:
        raise NotFound(f"article not found: {article_id}")
    like_version, _ = found[0]
    return like_version, [user_id for _, user_id in found if user_id is not None]
