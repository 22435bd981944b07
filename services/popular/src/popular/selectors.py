"""Reads a day's ten best articles from Valkey. The ranking there has every article with points, and is cut only when read."""

import re
from dataclasses import replace
from datetime import date, datetime, timedelta
from functools import cache
from typing import Any
from zoneinfo import ZoneInfo

from board_rules.reading.policy import UNRESTRICTED, Scope
from django.conf import settings
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.projecting import live_store
from servicekit.consuming.reads import Ranking
from servicekit.consuming.store import Document, ProjectionStore
from servicekit.rest.problems import BadInput, NotFound, Unavailable

from popular import projection

SIZE = 10
# If some of a day's best are private, further ones are read in batches, up to about this many.
BATCH, CANDIDATES_MAX = 100, 1000
DAYS = 7  # How many days have a list, including today.
DAY = re.compile("[0-9]{4}-[0-9]{2}-[0-9]{2}")


@cache
def _store() -> ProjectionStore:
    return live_store()


def today() -> date:
    """Return today's date in the board's time zone."""
    return datetime.now(ZoneInfo(settings.BOARD_ZONE)).date()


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
    first = today() - timedelta(days=DAYS - 1)
    if not first <= day <= today():
        raise NotFound(f"lists are available for the last {DAYS} days, {first} to {today()}")
    return day


def popular_list(day: date, scope: Scope = UNRESTRICTED) -> list[dict[str, Any]]:
    """Return the day's best articles within `scope`, the boards that the caller may read. Raises Unavailable without Valkey."""
    shown: dict[str, Document] = {}
    ranking = Ranking(f"day:{day.isoformat()}", SIZE if scope.sees_all else 2 * SIZE)  # A range of the day's sorted set.
    while len(shown) < SIZE and ranking.skip < CANDIDATES_MAX:
        try:
            found = _store().read(projection.ARTICLE, ranking).found
        except DependencyDown as error:
            raise Unavailable(str(error)) from error
        # A corrupt document is None, and is skipped. `scope.readable` is asked too, because the stored board may be outdated.
        known = {row.id: row.document for row in found if row.document is not None and projection.is_shown(row.document)}
        readable = scope.readable(key for key, document in known.items() if scope.may_read_board(document["content"]["board_id"]))
        shown |= {key: document for key, document in known.items() if key in readable}
        if len(found) < ranking.limit:
            break
        ranking = replace(ranking, skip=ranking.skip + ranking.limit, limit=BATCH)
    return [_item(rank, *article) for rank, article in enumerate(list(shown.items())[:SIZE], start=1)]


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
