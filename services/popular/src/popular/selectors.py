"""Reads a day's ten best articles from Valkey. The ranking there has every article with points, and is cut only when read."""

import re
from dataclasses import replace
from datetime import date, datetime, timedelta
from functools import cache
from typing import Any

from board_rules.reading.policy import UNRESTRICTED, Scope
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.projecting import live_store
from servicekit.consuming.reads import Ranking
from servicekit.consuming.store import ProjectionStore
from servicekit.rest.problems import BadInput, NotFound, Unavailable

from popular import projection
from popular.documents import Document

SIZE = 10
# If some of a day's best are private, further ones are read in batches, up to about this many.
BATCH, CANDIDATES_MAX = 100, 1000
DAYS = 7  # How many days have a list, including today.
DAY = re.compile("[0-9]{4}-[0-9]{2}-[0-9]{2}")


@cache
def _store() -> ProjectionStore:
    return live_store()


def today() -> date:
    return datetime.now(projection.board_zone()).date()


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


def popular_list(day: date, scope: Scope = UNRESTRICTED) -> list[dict[str, Any]]:
    """Return the day's best articles within `scope`, the boards that the caller may read. Raises Unavailable without Valkey."""
    articles: dict[str, Document] = {}
    # A `Ranking` is a page of the day's sorted set. It is larger for a caller from whom private articles may be hidden.
    ranking = Ranking(f"day:{day.isoformat()}", limit=SIZE if scope.sees_all else 2 * SIZE)
    while len(articles) < SIZE and ranking.skip < CANDIDATES_MAX:
        try:
            rows = _store().read(projection.ARTICLE, ranking).found
        except DependencyDown as error:
            raise Unavailable(str(error)) from error
        # A corrupt document is None: skip it. The stored board may be outdated, so `scope.readable` checks the current one.
        documents = {row.id: row.document for row in rows if row.document is not None and projection.is_shown(row.document)}
        candidate_ids = (key for key, document in documents.items() if scope.may_read_board(document["content"]["board_id"]))
        readable_ids = scope.readable(candidate_ids)
        articles |= {key: document for key, document in documents.items() if key in readable_ids}
        if len(rows) < ranking.limit:
            break
        ranking = replace(ranking, skip=ranking.skip + ranking.limit, limit=BATCH)
    return [_item(rank, *article) for rank, article in enumerate(list(articles.items())[:SIZE], start=1)]


def _item(rank: int, article_id: str, document: Document) -> dict[str, Any]:
    likes, comments, views = projection.counts(document)
    content = document["content"]
    return {
        "rank": rank,
        "article_id": article_id,
        "board_id": content["board_id"],
        "title": content["title"],
        # Documents in the oldest format have no writer.
        "writer_id": content.get("writer_id"),
        "score": projection.score(document),
        "like_count": likes,
        "comment_count": comments,
        "view_count": views,
    }
