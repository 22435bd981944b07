"""Reads the best articles of a day or a period. The rankings in Valkey have every article with points."""

import re
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from functools import cache, partial
from typing import Any, NamedTuple

from board_rules.reading.lag import ARTICLE_SERVICE, current_articles, is_behind
from board_rules.reading.policy import UNRESTRICTED, Scope
from servicekit.consuming import DependencyDown, Partition
from servicekit.envelope import format_time
from servicekit.projections import ProjectionStore, Ranking, configured_projection, live_store
from servicekit.rest.problems import BadInput, NotFound, Unavailable

from popular import daily, periods, projection, scoring
from popular.documents import Document, current_of

SIZE = 10  # The length of a list, unless the caller asks for another.
# If some of a day's best are private or deleted, further ones are read in batches, up to about this many.
BATCH, CANDIDATES_MAX = 100, 1000
DAYS = 7  # How many days have a list, including today.
DAY = re.compile("[0-9]{4}-[0-9]{2}-[0-9]{2}")


class PopularList(NamedTuple):
    items: list[dict[str, Any]]
    may_be_stale: bool  # Whether the ranking lags and the article service did not respond, or it is not built yet.


class _Best(NamedTuple):
    articles: list[tuple[str, Document]]  # Each with its id, best first.
    is_unconfirmed: bool
    is_older_format: bool


@cache
def _store() -> ProjectionStore:
    return live_store()


@cache
def _partitions() -> list[Partition]:
    return configured_projection().partitions


def _now() -> datetime:
    return datetime.now(UTC)


def today() -> date:
    return datetime.now(daily.board_zone()).date()


def parse_day(text: str | None) -> date:
    """Parse the parameter `date`, which defaults to today. Raises BadInput if it is invalid, and NotFound if it has no list."""
    if text is None:
        return today()
    try:
        # `fromisoformat` also accepts other forms of ISO 8601, such as 2026-W09-7, which OpenAPI's date format does not.
        day = date.fromisoformat(text) if DAY.fullmatch(text) else None
    except ValueError:
        day = None
    if day is None:
        raise BadInput("date", "a day such as 2026-03-01 is needed")
    first_day = today() - timedelta(days=DAYS - 1)
    if not first_day <= day <= today():
        raise NotFound(f"lists are available for the last {DAYS} days, {first_day} to {today()}")
    return day


def daily_list(day: date, scope: Scope = UNRESTRICTED, size: int = SIZE) -> PopularList:
    """Return the day's best articles within `scope`, the boards that the caller may read. Raises Unavailable without Valkey."""
    best = _best(daily.index(day.isoformat()), daily.is_ranked, scope, size)
    items = [_item(rank, key, document, daily.counts(document)) for rank, (key, document) in enumerate(best.articles, start=1)]
    return PopularList(items, best.is_unconfirmed)


def period_list(period: str, scope: Scope = UNRESTRICTED, size: int = SIZE) -> PopularList:
    """Return the best of the articles created in the last `period`, like `daily_list`. Raises BadInput if it is unknown."""
    if period not in scoring.PERIODS:
        raise BadInput("period", f"one of {', '.join(scoring.PERIODS)} is needed")
    now = _now()  # In UTC, so that a change of the clocks makes no period longer or shorter.
    start = now - scoring.PERIODS[period]
    best = _best(periods.indexes(start, now), partial(periods.is_listed, start=start), scope, size)
    items = [_period_item(rank, key, document) for rank, (key, document) in enumerate(best.articles, start=1)]
    # An older format has the same daily lists, but not the same periods.
    return PopularList(items, best.is_unconfirmed or best.is_older_format)


def _best(index: str | tuple[str, ...], is_listed: Callable[[Document], bool], scope: Scope, size: int) -> _Best:
    """Return the best articles of one or several sorted sets. While the consumer lags, the article service confirms them.

    Of two with the same score, the newer one comes first, because Valkey then orders by the id, which grows with time.
    """
    articles: dict[str, Document] = {}
    is_unconfirmed = False
    # A `Ranking` is a page of the sorted sets. It is larger for a caller from whom private articles may be hidden.
    ranking = Ranking(index, limit=size if scope.sees_all else min(size + SIZE, BATCH))
    while len(articles) < size and ranking.skip < CANDIDATES_MAX:
        try:
            read = _store().read(projection.ARTICLE, ranking)
        except DependencyDown as error:
            raise Unavailable(str(error)) from error
        rows = read.found
        # A corrupt document is None: skip it.
        documents = {row.id: row.document for row in rows if row.document is not None and is_listed(row.document)}
        documents = _readable(documents, scope)
        if not is_unconfirmed and is_behind(read.lag_ms(_partitions()), ARTICLE_SERVICE):
            try:
                # Confirming can reveal that an article was emptied, or moved to a private board.
                documents = {key: document for key, document in _confirmed(documents).items() if is_listed(document)}
                documents = _readable(documents, scope)
            except Unavailable:
                is_unconfirmed = True
        articles |= documents
        if len(rows) < ranking.limit:
            break
        ranking = replace(ranking, skip=ranking.skip + ranking.limit, limit=BATCH)
    return _Best(list(articles.items())[:size], is_unconfirmed, is_older_format=not read.is_current)


def _readable(documents: dict[str, Document], scope: Scope) -> dict[str, Document]:
    """Drop private articles. The stored board may be outdated, so `scope.readable` checks the current one too."""
    candidate_ids = (key for key, document in documents.items() if scope.may_read_board(document["content"]["board_id"]))
    readable_ids = scope.readable(candidate_ids)
    return {key: document for key, document in documents.items() if key in readable_ids}


def _confirmed(documents: dict[str, Document]) -> dict[str, Document]:
    """Drop the articles that are deleted or hidden by now, and give the others their current titles and boards."""
    articles = current_articles(documents)
    return {
        key: projection.take_content(document, articles[int(key)], daily.board_zone(), deleted=False)
        for key, document in documents.items()
        if int(key) in articles
    }


def _item(rank: int, article_id: str, document: Document, counts: tuple[int, ...]) -> dict[str, Any]:
    content = document["content"]
    created_at = content.get("created_at")
    totals = periods.totals(current_of(document))
    return {
        "rank": rank,
        "article_id": article_id,
        "board_id": content["board_id"],
        "title": content["title"],
        "is_emptied": content.get("emptied", False),
        # Documents of older formats lack these two until they are rebuilt.
        "writer_id": content.get("writer_id"),
        "created_at": created_at and format_time(datetime.fromisoformat(created_at)),
        "totals": {ranked.count_field: totals.get(ranked.name, 0) for ranked in scoring.COUNTS},
        "score": scoring.score(*counts),
        **{ranked.count_field: count for ranked, count in zip(scoring.COUNTS, counts, strict=True)},
    }


def _period_item(rank: int, article_id: str, document: Document) -> dict[str, Any]:
    """The viewers earn the points for views, but `view_count` has the number of all views, as in every other response."""
    item = _item(rank, article_id, document, periods.counts(document))
    return {**item, "viewer_count": item["view_count"], "view_count": item["totals"]["view_count"]}


def scored_counts(item: dict[str, Any]) -> tuple[int, ...]:
    """Return the counts that an item's score was computed from, in the order of `scoring.COUNTS`."""
    fields = {**item, "view_count": item.get("viewer_count", item["view_count"])}
    return tuple(fields[ranked.count_field] for ranked in scoring.COUNTS)
