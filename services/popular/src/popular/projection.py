"""Pure functions that apply events to an article's document in Valkey, and compute its score in the ranking of its day.

The list of day D ranks the articles created on D by their likes, comments and views until the end of D. It uses the events' own
times, so a later replay gives the same list. Counts are kept per day until the day of creation is known, and from then on later
days are ignored. A deleted article leaves its list whenever it was deleted, so that no list has a dead link.
A document is {"content": {"day": ..., "version": ..., ...}, "likes": {day: [version, count]}, "comments": ..., "views": ...}.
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
from servicekit.ids import is_imported, made_at

from popular import scoring

# The version of the documents' format. Raising it makes the worker rebuild them from Kafka (see `DocumentProjection`).
SHAPE = 5
ARTICLE = "article"
NOTHING: dict[str, Any] = {"version": 0}  # Stands in for missing content.
NO_COUNT = [0, 0]  # Stands in for a missing [version, count].
COUNTED = ("likes", "comments", "views")  # The parts of a document that hold counts.
DAYS_KEPT = 8  # Seven days are shown, and one more is kept as a margin.


def handlers(zone: ZoneInfo) -> dict[str, Handler]:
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
        # Without content, the article is pruned or its event is late. If its id dates from an earlier day, ignore the views.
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
    """Merge an article from an event or from the article service's response, unless the document has that version already."""
    if data["version"] <= known.get("content", NOTHING)["version"]:
        return known
    content: dict[str, Any] = {"board_id": data["board_id"], "deleted": deleted, "version": data["version"]}
    content["day"] = _day(datetime.fromisoformat(data["created_at"]), zone).isoformat()
    if is_imported(data.get("article_id") or data["id"]):
        content["imported"] = True  # It is in no ranking.
    if not deleted:
        content |= {"title": data["title"], "writer_id": data["writer_id"]}
    return _without_later_days({**known, "content": content})


def _day(time: datetime, zone: ZoneInfo) -> date:
    return time.astimezone(zone).date()


def take_count(document: Document, part: str, day: date, version: int, count: int) -> Document:
    """Store a count for a day, unless a newer one is stored or the day is after the article's day of creation."""
    creation_day = document.get("content", {}).get("day")
    if creation_day is not None and day.isoformat() > creation_day:
        return document
    days = document.get(part, {})
    if version <= days.get(day.isoformat(), NO_COUNT)[0]:
        return document
    return {**document, part: {**days, day.isoformat(): [version, count]}}


def _without_later_days(document: Document) -> Document:
    creation_day = document["content"]["day"]
    kept_counts = {part: {day: count for day, count in document.get(part, {}).items() if day <= creation_day} for part in COUNTED}
    # A part without days is left out, so that the document does not depend on the order in which the two topics are read.
    other_parts = {name: value for name, value in document.items() if name not in COUNTED}
    return other_parts | {part: days for part, days in kept_counts.items() if days}


def counts(document: Document) -> tuple[int, int, int]:
    """Return the likes, comments and views at the end of the day of creation: the count of each highest [version, count]."""
    likes, comments, views = (max(document.get(part, {}).values(), default=NO_COUNT)[1] for part in COUNTED)
    return likes, comments, views


def score(document: Document) -> float:
    likes, comments, views = counts(document)
    return scoring.score(likes, comments, views)


def is_shown(document: Document) -> bool:
    """Whether the article is known, and neither deleted nor hidden."""
    return "content" in document and not document["content"]["deleted"]


def first_day(today: date) -> date:  # The oldest day whose articles are kept.
    return today - timedelta(days=DAYS_KEPT - 1)


def is_over(document: Document, first: date) -> bool:
    """Whether the document has expired: its day of creation, or else that of its last event, is before `first`."""
    days = [document["content"]["day"]] if "content" in document else [day for part in COUNTED for day in document.get(part, {})]
    return max(days, default="") < first.isoformat()


def change(document: Document) -> Change:
    """Return the document with its score in its day's sorted set. No points or a deletion give None, which removes it."""
    content = document.get("content")
    if content is None:
        return Change(document)
    points = score(document) if is_shown(document) and "imported" not in content else 0
    return Change(document, {f"day:{content['day']}": points if points > 0 else None})


def make_projection() -> DocumentProjection:  # The setting PROJECTION names this function.
    return DocumentProjection(SHAPE, handlers(ZoneInfo(settings.BOARD_ZONE)), change)
