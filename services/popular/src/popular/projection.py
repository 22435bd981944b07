"""What the two rankings share: the article itself in its document, the scores that are stored with it, and its expiry."""

from datetime import UTC, date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from board_events import article
from servicekit.envelope import Envelope
from servicekit.ids import is_imported, made_at
from servicekit.projections import Change

from popular import daily, periods, scoring
from popular.documents import Content, Document

# The version of the documents' format. Raising it makes the worker rebuild them from Kafka (see `DocumentProjection`).
SHAPE = 7
ARTICLE = "article"
# The longest period, with today, a day that a change of the clocks can add, and a margin.
DAYS_KEPT = max(scoring.PERIODS.values()).days + 3


def change(document: Document) -> Change:
    """Return the document with its score in a sorted set of each ranking. The score None removes it from that set."""
    content = document.get("content")
    if content is None:
        return Change(document)
    daily_score = _points(daily.counts(document)) if daily.is_ranked(document) else None
    places = {daily.index(content["day"]): daily_score}
    if "created_at" in content:
        period_score = _points(periods.counts(document)) if periods.is_ranked(document) else None
        places[periods.index(content["created_at"])] = period_score
    return Change(document, places)


def _points(counts: tuple[int, ...]) -> float | None:
    points = scoring.score(*counts)
    return points if points > 0 else None


def take_totals(document: Document, event: Envelope) -> Document:
    """Give both rankings each of `scoring.COUNTS` whose field the event has."""
    for ranked in scoring.COUNTS:
        if ranked.count_field in event.data:
            version, count = event.data[ranked.version_field], event.data[ranked.count_field]
            day = daily.day_of(event.time, daily.board_zone())
            document = daily.take_count(document, ranked.name, day, version, count)
            document = periods.take_total(document, ranked.name, version, count)
    return document


def take_written(document: Document, data: article.Written, zone: ZoneInfo) -> Document:
    content = _content(data, zone, deleted=False)
    content["title"] = data["title"]
    content["writer_id"] = data["writer_id"]
    if data.get("is_emptied"):
        content["emptied"] = True
    return _take_if_newer(document, content)


def take_removed(document: Document, data: article.Removed, zone: ZoneInfo) -> Document:
    return _take_if_newer(document, _content(data, zone, deleted=True))


def take_content(known: Document, data: dict[str, Any], zone: ZoneInfo, *, deleted: bool) -> Document:
    """Merge a response of the article service. It has the fields of an event, but calls the article's id `id`."""
    as_event: Any = {"article_id": data.get("id"), **data}
    return take_removed(known, as_event, zone) if deleted else take_written(known, as_event, zone)


def _content(data: article.Removed, zone: ZoneInfo, *, deleted: bool) -> Content:
    """Pick what is kept of every article, also of a removed one."""
    created_at = datetime.fromisoformat(data["created_at"])
    day = daily.day_of(created_at, zone)
    content = Content(version=data["version"], board_id=data["board_id"], day=day.isoformat(), deleted=deleted)
    content["created_at"] = created_at.astimezone(UTC).isoformat()
    if is_imported(data["article_id"]):
        content["imported"] = True
    return content


def _take_if_newer(document: Document, content: Content) -> Document:
    if "content" in document and content["version"] <= document["content"]["version"]:
        return document
    return daily.without_later_days({**document, "content": content})


def first_day(today: date) -> date:
    """Return the oldest day whose articles are kept."""
    return today - timedelta(days=DAYS_KEPT - 1)


def is_over(document: Document, first: date) -> bool:
    """Whether the document has expired: its day of creation, or else that of its last event, is before `first`."""
    if "content" in document:
        return document["content"]["day"] < first.isoformat()
    return all(day < first.isoformat() for ranked in scoring.COUNTS for day in daily.days_of(document, ranked.name))


def is_pruned(document: Document, event: Envelope) -> bool:
    """Whether the article is unknown because it has expired, going by the time in its id, and not because its event is late."""
    return "content" not in document and event.time - made_at(int(event.subject)) > timedelta(days=DAYS_KEPT)
