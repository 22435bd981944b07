"""How the handlers in `consumers` merge an event into an article's document, and the article's score in its day's ranking.

The list of day D ranks the articles created on D by their likes, comments and views until the end of D. It uses the events' own
times, so a later replay gives the same list. Counts are kept per day until the day of creation is known, and from then on later
days are ignored. A deleted article leaves its list whenever it was deleted, so that no list has a dead link.
"""

from datetime import date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from board_events import article
from django.conf import settings
from servicekit.consuming import Change
from servicekit.ids import is_imported, made_at

from popular import scoring
from popular.documents import Content, CountedPart, Document

# The version of the documents' format. Raising it makes the worker rebuild them from Kafka (see `DocumentProjection`).
SHAPE = 5
ARTICLE = "article"
NO_COUNT = [0, 0]  # Stands in for a missing [version, count].
COUNTED: tuple[CountedPart, ...] = ("likes", "comments", "views")
DAYS_KEPT = 8  # Seven days are shown, and one more is kept as a margin.


def board_zone() -> ZoneInfo:
    return ZoneInfo(settings.BOARD_ZONE)


def day_of(time: datetime, zone: ZoneInfo) -> date:
    return time.astimezone(zone).date()


def take_written(document: Document, data: article.Written, zone: ZoneInfo) -> Document:
    content = _content(data, zone, deleted=False)
    content["title"] = data["title"]
    content["writer_id"] = data["writer_id"]
    return _take_if_newer(document, content)


def take_removed(document: Document, data: article.Removed, zone: ZoneInfo) -> Document:
    return _take_if_newer(document, _content(data, zone, deleted=True))


def take_content(known: Document, data: dict[str, Any], zone: ZoneInfo, *, deleted: bool) -> Document:
    """Merge a response of the article service. It has the fields of an event, but calls the article's id `id`."""
    as_event: Any = {"article_id": data.get("id"), **data}
    return take_removed(known, as_event, zone) if deleted else take_written(known, as_event, zone)


def _content(data: article.Removed, zone: ZoneInfo, *, deleted: bool) -> Content:
    """Pick what is kept of every article, also of a removed one."""
    day = day_of(datetime.fromisoformat(data["created_at"]), zone)
    content = Content(version=data["version"], board_id=data["board_id"], day=day.isoformat(), deleted=deleted)
    if is_imported(data["article_id"]):
        content["imported"] = True
    return content


def _take_if_newer(document: Document, content: Content) -> Document:
    """Store the content unless the document has that version already, and drop the counts of days after the creation."""
    if "content" in document and content["version"] <= document["content"]["version"]:
        return document
    result: Document = {**document, "content": content}
    for part in COUNTED:
        days = result.pop(part, {})
        # A part without days is left out, so that the document does not depend on the order in which the two topics are read.
        if kept_days := {day: count for day, count in days.items() if day <= content["day"]}:
            result[part] = kept_days
    return result


def take_count(document: Document, part: CountedPart, day: date, version: int, count: int) -> Document:
    """Store a count for a day, unless a newer one is stored or the day is after the article's day of creation."""
    if "content" in document and day.isoformat() > document["content"]["day"]:
        return document
    days = document.get(part, {})
    stored_version, _ = days.get(day.isoformat(), NO_COUNT)
    if version <= stored_version:
        return document
    result = document.copy()
    result[part] = {**days, day.isoformat(): [version, count]}
    return result


def take_views(document: Document, data: article.Views, time: datetime, zone: ZoneInfo) -> Document:
    day = day_of(time, zone)
    # Without content, the article is pruned or its event is late. If its id dates from an earlier day, ignore the views.
    if "content" not in document and day_of(made_at(int(data["article_id"])), zone) < day:
        return document
    return take_count(document, "views", day, data["view_version"], data["view_count"])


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
