"""Released functions that the service itself does not use. `_aliases` keeps them at their former paths."""

from datetime import UTC, date, datetime
from typing import Any
from zoneinfo import ZoneInfo

from board_events import article, comment
from board_rules.reading.policy import UNRESTRICTED, Scope
from servicekit.envelope import Envelope
from servicekit.ids import made_at
from servicekit.projections import DocumentProjection, Handler

from popular import consumers, daily, people, periods, scoring, selectors
from popular.daily import day_of, take_count
from popular.documents import DailyCount, DailyCounts, Document
from popular.projection import take_removed, take_written

NOTHING = {"version": 0}
COUNTED = tuple(ranked.name for ranked in scoring.COUNTS)


def score(document: Document) -> float:
    return scoring.score(*daily.counts(document))


def newest(days: DailyCounts) -> DailyCount:
    """Return the count with the highest version, or zeros."""
    return DailyCount(*max(days.values(), default=daily.NO_COUNT))


def current_index(created_at: datetime) -> str:
    return periods.index(created_at.astimezone(UTC).isoformat())


def handle(document: Document, event: Envelope) -> Document:
    """Apply an event of any type that the consumer handles."""
    result: Document = consumers.group.handlers[event.type](document, event)
    return result


def take_like(document: Document, event: Envelope) -> Document:
    data = event.data
    if event.type in (article.LIKED, article.UNLIKED):
        return people.take_liker(document, data["user_id"], data["like_version"], liked=event.type == article.LIKED)
    if "writer_id" in data and "liked_by_writer" in data:
        return people.take_liker(document, data["writer_id"], data["like_version"], liked=data["liked_by_writer"])
    return document


def take_comment(document: Document, event: Envelope) -> Document:
    if event.type not in (comment.CREATED, comment.DELETED):
        return document
    writer_id = event.data["writer_id"] if event.type == comment.CREATED else None
    return people.take_commenter(document, event.data["comment_id"], event.data["comment_version"], writer_id)


def take_views(document: Document, data: article.Views, time: datetime, zone: ZoneInfo) -> Document:
    day = day_of(time, zone)
    # Without content, the article is pruned or its event is late. If its id dates from an earlier day, ignore the views.
    if "content" not in document and day_of(made_at(int(data["article_id"])), zone) < day:
        return document
    return take_count(document, "views", day, data["view_version"], data["view_count"])


def handlers(zone: ZoneInfo) -> dict[str, Handler]:
    """Return handlers for the daily lists in any time zone. They are frozen, so a new handler does not belong here."""

    def written(document: Document, envelope: Envelope[article.Written]) -> Document:
        return take_written(document, envelope.data, zone)

    def removed(document: Document, envelope: Envelope[article.Removed]) -> Document:
        return take_removed(document, envelope.data, zone)

    def liked(document: Document, envelope: Envelope[article.Likes]) -> Document:
        data = envelope.data
        return take_count(document, "likes", day_of(envelope.time, zone), data["like_version"], data["like_count"])

    def commented(document: Document, envelope: Envelope[comment.Thread]) -> Document:
        data = envelope.data
        return take_count(document, "comments", day_of(envelope.time, zone), data["comment_version"], data["comment_count"])

    def viewed(document: Document, envelope: Envelope[article.Views]) -> Document:
        return take_views(document, envelope.data, envelope.time, zone)

    return {
        **dict.fromkeys((article.CREATED, article.UPDATED), written),
        **dict.fromkeys((article.DELETED, article.HIDDEN), removed),
        **dict.fromkeys((article.LIKED, article.UNLIKED, article.LIKES_COUNTED), liked),
        **dict.fromkeys((comment.CREATED, comment.UPDATED, comment.DELETED, comment.COUNTED), commented),
        article.VIEWED: viewed,
    }


def make_projection() -> DocumentProjection:  # The setting PROJECTION may name this function.
    return consumers.PROJECTION


def popular_list(day: date, scope: Scope = UNRESTRICTED) -> list[dict[str, Any]]:
    """Return the items of `selectors.daily_list`."""
    return selectors.daily_list(day, scope).items
