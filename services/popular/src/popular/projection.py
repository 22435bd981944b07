"""What events make of an article's document, and of its place in the list of its day. Pure functions.

The list of day D ranks the articles created on D by what had happened before the end of D, told by the events' own times, so
that a replay in any later week gives the same list. Counts are kept per day until the day of creation is known; from then on
what happened on later days is passed over. An article that was deleted leaves its list, whenever that was: a list must not
lead to what is gone.
"""

from datetime import date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from board_events import article as article_types
from board_events import comment as comment_types
from django.conf import settings
from servicekit.consuming.projecting import DocumentProjection, Handler
from servicekit.consuming.store import Change, Document
from servicekit.envelope import Envelope
from servicekit.ids import made_at

# What is in a document has changed when this has: see `DocumentProjection`.
SHAPE = 5
ARTICLE = "article"
LIKE_POINTS, COMMENT_POINTS, VIEW_POINTS = 3, 2, 1
NOTHING: dict[str, Any] = {"version": 0}
# [version, count]
NO_COUNT = [0, 0]
COUNTED = ("likes", "comments", "views")
# Seven are shown, and one is about to be over.
DAYS_KEPT = 8


def handlers(zone: ZoneInfo) -> dict[str, Handler]:
    """What each type of event makes of a document. A day is one of the zone."""

    def written(document: Document, envelope: Envelope) -> Document:
        return take_content(document, envelope.data, zone, deleted=False)

    def deleted(document: Document, envelope: Envelope) -> Document:
        return take_content(document, envelope.data, zone, deleted=True)

    def liked(document: Document, envelope: Envelope) -> Document:
        data = envelope.data
        return take_count(document, "likes", _day(envelope.time, zone), data["like_version"], data["like_count"])

    def commented(document: Document, envelope: Envelope) -> Document:
        data = envelope.data
        return take_count(document, "comments", _day(envelope.time, zone), data["comment_version"], data["comment_count"])

    def viewed(document: Document, envelope: Envelope) -> Document:
        day, data = _day(envelope.time, zone), envelope.data
        # Old articles are read for ever, and are not to come back by that. One that is not known yet has an id of today.
        if "content" not in document and _day(made_at(int(envelope.subject)), zone) < day:
            return document
        return take_count(document, "views", day, data["view_version"], data["view_count"])

    return {
        article_types.CREATED: written,
        article_types.UPDATED: written,
        article_types.DELETED: deleted,
        article_types.HIDDEN: deleted,
        article_types.LIKED: liked,
        article_types.UNLIKED: liked,
        article_types.LIKES_COUNTED: liked,
        article_types.VIEWED: viewed,
        comment_types.CREATED: commented,
        comment_types.UPDATED: commented,
        comment_types.DELETED: commented,
        comment_types.COUNTED: commented,
    }


def take_content(known: Document, data: dict[str, Any], zone: ZoneInfo, *, deleted: bool) -> Document:
    """`data` is an article as its service tells it, in an event or a response."""
    if data["version"] <= known.get("content", NOTHING)["version"]:
        return known
    content: dict[str, Any] = {"board_id": data["board_id"], "deleted": deleted, "version": data["version"]}
    content["day"] = _day(datetime.fromisoformat(data["created_at"]), zone).isoformat()
    if not deleted:
        content |= {"title": data["title"], "writer_id": data["writer_id"]}
    return _without_later_days({**known, "content": content})


def _day(time: datetime, zone: ZoneInfo) -> date:
    return time.astimezone(zone).date()


def take_count(document: Document, part: str, day: date, version: int, count: int) -> Document:
    """Keep the newest count of a day."""
    created = document.get("content", {}).get("day")
    if created is not None and day.isoformat() > created:
        return document
    days = document.get(part, {})
    if version <= days.get(day.isoformat(), NO_COUNT)[0]:
        return document
    return {**document, part: {**days, day.isoformat(): [version, count]}}


def _without_later_days(document: Document) -> Document:
    """The day of creation is known now: what happened later does not count."""
    last = document["content"]["day"]
    kept = {part: {day: count for day, count in document.get(part, {}).items() if day <= last} for part in COUNTED}
    # A part without days is left out, so that the document is the same in whatever order the two topics come.
    others = {name: value for name, value in document.items() if name not in COUNTED}
    return others | {part: days for part, days in kept.items() if days}


def counts(document: Document) -> tuple[int, int, int]:
    """(likes, comments, views) at the end of the day of creation."""
    likes, comments, views = (max(document.get(part, {}).values(), default=NO_COUNT)[1] for part in COUNTED)
    return likes, comments, views


def score(document: Document) -> int:
    likes, comments, views = counts(document)
    return likes * LIKE_POINTS + comments * COMMENT_POINTS + views * VIEW_POINTS


def is_shown(document: Document) -> bool:
    """Whether the article is known and still there."""
    return "content" in document and not document["content"]["deleted"]


def first_day(today: date) -> date:
    """That of the oldest articles that are kept."""
    return today - timedelta(days=DAYS_KEPT - 1)


def is_over(document: Document, first: date) -> bool:
    """Whether the article was created before `first`, or had its last event before, when that is not known."""
    days = [document["content"]["day"]] if "content" in document else [day for part in COUNTED for day in document.get(part, {})]
    return max(days, default="") < first.isoformat()


def change(document: Document) -> Change:
    """The document with its place in the list of its day: none without points, or once deleted."""
    content = document.get("content")
    if content is None:
        return Change(document)
    points = score(document) if is_shown(document) else 0
    return Change(document, {f"day:{content['day']}": points or None})


def make_projection() -> DocumentProjection:
    """For the setting PROJECTION."""
    return DocumentProjection(SHAPE, handlers(ZoneInfo(settings.BOARD_ZONE)), change)
