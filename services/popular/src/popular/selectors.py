"""Reads the best articles of a day or a period. The sorted sets in Valkey have every article with points."""

import re
from dataclasses import replace
from datetime import UTC, date, datetime, time, timedelta
from functools import cache
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

from board_rules.reading.lag import ARTICLE_SERVICE, current_articles, is_behind, is_outdated, require_notes
from board_rules.reading.policy import UNRESTRICTED, Scope
from django.utils import timezone
from servicekit.consuming import DependencyDown, Partition
from servicekit.envelope import format_time
from servicekit.projections import ProjectionStore, Ranking, configured_projection, live_store
from servicekit.rest.problems import BadInput, NotFound, Unavailable

from popular import projection, ranking, scoring
from popular.documents import Document, totals_of
from popular.ranking import Span

SIZE = 10  # The length of a list, unless the caller asks for another.
# If some of the best are private or deleted, further ones are read in batches, up to about this many.
BATCH, CANDIDATES_MAX = 100, 1000
DAYS = 7  # How many days have a list, including today.
DAY = re.compile("[0-9]{4}-[0-9]{2}-[0-9]{2}")


class PopularList(NamedTuple):
    items: list[dict[str, Any]]
    may_be_stale: bool  # Whether the ranking lags and the article service did not respond, or it is not built yet.


@cache
def _store() -> ProjectionStore:
    return live_store()


@cache
def _partitions() -> list[Partition]:
    return configured_projection().partitions


def parse_day(text: str | None, zone: ZoneInfo) -> date:
    """Parse the parameter `date`, which defaults to today. Raises BadInput if it is invalid, and NotFound if it has no list."""
    today = timezone.now().astimezone(zone).date()
    if text is None:
        return today
    try:
        # `fromisoformat` also accepts other forms of ISO 8601, such as 2026-W09-7, which OpenAPI's date format does not.
        day = date.fromisoformat(text) if DAY.fullmatch(text) else None
    except ValueError:
        day = None
    if day is None:
        raise BadInput("date", "a day such as 2026-03-01 is needed")
    first_day = today - timedelta(days=DAYS - 1)
    if not first_day <= day <= today:
        raise NotFound(f"lists are available for the last {DAYS} days, {first_day} to {today}")
    return day


def span_of_day(day: date, zone: ZoneInfo) -> Span:
    midnight = datetime.combine(day, time.min, zone)
    next_midnight = midnight + timedelta(days=1)  # Python adds to the wall clock, so this may be 23 or 25 hours later.
    return Span(midnight.astimezone(UTC), next_midnight.astimezone(UTC))


def span_of_period(period: str) -> Span:
    """Return the span of the period that ends now. Raises BadInput if it is unknown."""
    if period not in scoring.PERIODS:
        raise BadInput("period", f"one of {', '.join(scoring.PERIODS)} is needed")
    now = timezone.now()  # In UTC, so that a change of the clocks makes no period longer or shorter.
    return Span(now - scoring.PERIODS[period], now)


def best(span: Span, scope: Scope = UNRESTRICTED, size: int = SIZE) -> PopularList:
    """Return the span's best articles within `scope`, the boards that the caller may read. Raises Unavailable without Valkey.

    While the consumer lags, the article service confirms them. If that is down, its notes must say which to leave out, or this
    raises Unavailable. Of two with the same score, the newer one comes first, because Valkey then orders by the id.
    """
    articles: dict[str, Document] = {}
    is_unconfirmed = False
    # A `Ranking` is a page of the sorted sets. It is larger for a caller from whom private articles may be hidden.
    page = Ranking(ranking.indexes(span), limit=size if scope.sees_all else min(size + SIZE, BATCH))
    while len(articles) < size and page.skip < CANDIDATES_MAX:
        try:
            read = _store().read(projection.ARTICLE, page)
        except DependencyDown as error:
            raise Unavailable(str(error)) from error
        # Until an upgrade has rebuilt the data, it has only the sorted sets of whole days.
        if not read.is_current and page.index != (whole_days := ranking.indexes(span, has_hours=False)):
            page = replace(page, index=whole_days)
            continue
        # A corrupt document is None: skip it.
        documents = _listed({row.id: row.document for row in read.found if row.document is not None}, span, scope)
        lag_ms = read.lag_ms(_partitions())
        is_trusted = not is_behind(lag_ms, ARTICLE_SERVICE, notes_head=read.notes_head) and _unchanged(documents) == documents
        if not is_unconfirmed and not is_trusted:
            try:
                # Confirming can reveal that an article was emptied, or moved to a private board.
                documents = _listed(_confirmed(documents), span, scope)
            except Unavailable:
                require_notes(lag_ms, ARTICLE_SERVICE)
                is_unconfirmed = True
        if is_unconfirmed:
            documents = _unchanged(documents)
        articles |= documents
        if len(read.found) < page.limit:
            break
        page = replace(page, skip=page.skip + page.limit, limit=BATCH)
    top = list(articles.items())[:size]
    items = [_item(rank, article_id, document) for rank, (article_id, document) in enumerate(top, start=1)]
    return PopularList(items, may_be_stale=is_unconfirmed or not read.is_current)


def _listed(documents: dict[str, Document], span: Span, scope: Scope) -> dict[str, Document]:
    """Keep the span's articles that are not private. The stored board may be outdated, so `scope.readable` checks again."""
    candidate_ids = (
        key
        for key, document in documents.items()
        if ranking.is_listed(document, span) and scope.may_read_board(document["content"]["board_id"])
    )
    readable_ids = scope.readable(candidate_ids)
    return {key: document for key, document in documents.items() if key in readable_ids}


def _unchanged(documents: dict[str, Document]) -> dict[str, Document]:
    """Drop the articles of which the article service has noted a newer version."""
    return {
        key: document
        for key, document in documents.items()
        if not is_outdated(ARTICLE_SERVICE, key, document["content"]["version"])
    }


def _confirmed(documents: dict[str, Document]) -> dict[str, Document]:
    """Drop the articles that are deleted or hidden by now, and give the others their current titles and boards."""
    states = current_articles(documents)
    return {
        key: projection.take_response(document, states[int(key)]) for key, document in documents.items() if int(key) in states
    }


def _item(rank: int, article_id: str, document: Document) -> dict[str, Any]:
    content = document["content"]
    counts = ranking.counts(document)
    totals = totals_of(document)
    scored = {ranked.count_field: count for ranked, count in zip(scoring.COUNTS, counts, strict=True)}
    return {
        "rank": rank,
        "article_id": article_id,
        "board_id": content["board_id"],
        "title": content["title"],
        "is_emptied": False,
        "writer_id": content["writer_id"],
        "created_at": format_time(datetime.fromisoformat(content["created_at"])),
        "totals": {ranked.count_field: totals.get(ranked.name, 0) for ranked in scoring.COUNTS},
        "score": scoring.score(*counts),
        **scored,
        # The viewers earn the points for views, but `view_count` has the number of all views, as in every other response.
        "viewer_count": scored["view_count"],
        "view_count": totals.get("views", 0),
    }


def scored_counts(item: dict[str, Any]) -> tuple[int, ...]:
    """Return the counts that an item's score was computed from, in the order of `scoring.COUNTS`."""
    fields = {**item, "view_count": item["viewer_count"]}
    return tuple(fields[ranked.count_field] for ranked in scoring.COUNTS)
