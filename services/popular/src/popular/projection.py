"""How the handlers in `consumers` merge an event into an article's document, and the article's scores in the two rankings.

The list of a period ranks the articles created in it by their present counts, in which `people` counts everybody once.

The list of day D ranks the articles created on D by their likes, comments and views until the end of D. It uses the events' own
times, so a later replay gives the same list. Counts are kept per day until the day of creation is known, and from then on later
days are ignored. A deleted article leaves its list whenever it was deleted, so that no list has a dead link.
"""

from datetime import UTC, date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from board_events import article
from django.conf import settings
from servicekit.envelope import Envelope
from servicekit.ids import is_imported, made_at
from servicekit.projections import Change

from popular import scoring
from popular.documents import Content, CountedPart, DailyCount, Document, Total, current_of, days_of, newest, with_days

# The version of the documents' format. Raising it makes the worker rebuild them from Kafka (see `DocumentProjection`).
SHAPE = 6
ARTICLE = "article"
NO_COUNT = [0, 0]  # Stands in for a missing [version, count].
COUNTED = tuple(ranked.name for ranked in scoring.COUNTS)
# The longest period, with today, a day that a change of the clocks can add, and a margin.
DAYS_KEPT = max(scoring.PERIODS.values()).days + 3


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
    created_at = datetime.fromisoformat(data["created_at"])
    day = day_of(created_at, zone)
    content = Content(version=data["version"], board_id=data["board_id"], day=day.isoformat(), deleted=deleted)
    content["created_at"] = created_at.astimezone(UTC).isoformat()
    if is_imported(data["article_id"]):
        content["imported"] = True
    return content


def _take_if_newer(document: Document, content: Content) -> Document:
    """Store the content unless the document has that version already, and drop the counts of days after the creation."""
    if "content" in document and content["version"] <= document["content"]["version"]:
        return document
    result: Document = {**document, "content": content}
    for part in COUNTED:
        if days := days_of(result, part):
            result = with_days(result, part, {day: count for day, count in days.items() if day <= content["day"]})
    return result


def take_totals(document: Document, event: Envelope) -> Document:
    """Store each of `scoring.COUNTS` that the event carries, as its day's count and as the present one."""
    day = day_of(event.time, board_zone())
    for ranked in scoring.COUNTS:
        if event.type in ranked.events and ranked.count_field in event.data:  # An optional field is missing from older events.
            total = Total(version=event.data[ranked.version_field], count=event.data[ranked.count_field])
            document = take_count(document, ranked.name, day, total["version"], total["count"])
            document = _take_current(document, ranked.name, total)
    return document


def _take_current(document: Document, part: CountedPart, total: Total) -> Document:
    current = current_of(document)
    stored = current["totals"].get(part)
    if stored is not None and total["version"] <= stored["version"]:
        return document
    current["totals"] = {**current["totals"], part: total}
    return {**document, "current": current}


def take_count(document: Document, part: CountedPart, day: date, version: int, count: int) -> Document:
    """Store a count for a day, unless a newer one is stored or the day is after the article's day of creation."""
    if "content" in document and day.isoformat() > document["content"]["day"]:
        return document
    days = days_of(document, part)
    stored = DailyCount(*days.get(day.isoformat(), NO_COUNT))
    if version <= stored.version:
        return document
    return with_days(document, part, {**days, day.isoformat(): [version, count]})


def is_pruned(document: Document, event: Envelope) -> bool:
    """Whether the article is unknown because it has expired, going by the time in its id, and not because its event is late."""
    return "content" not in document and event.time - made_at(int(event.subject)) > timedelta(days=DAYS_KEPT)


def counts(document: Document) -> tuple[int, ...]:
    """Return the counts at the end of the day of creation, in the order of `scoring.COUNTS`."""
    return tuple(newest(days_of(document, part)).total for part in COUNTED)


def current_counts(document: Document) -> tuple[int, ...]:
    """Return the present counts in the order of `scoring.COUNTS`. Likes and comments count people other than the author."""
    current = current_of(document)
    by_name = {part: total["count"] for part, total in current["totals"].items()}
    by_name["likes"] = max(0, by_name.get("likes", 0) - int(current["author_liked"]))
    by_name["comments"] = max(0, current["commenters"] - int(current["author_commented"]))
    return tuple(by_name.get(part, 0) for part in COUNTED)


def score(document: Document) -> float:
    return scoring.score(*counts(document))


def is_shown(document: Document) -> bool:
    """Whether the article is known, and neither deleted nor hidden."""
    return "content" in document and not document["content"]["deleted"]


def first_day(today: date) -> date:  # The oldest day whose articles are kept.
    return today - timedelta(days=DAYS_KEPT - 1)


def is_over(document: Document, first: date) -> bool:
    """Whether the document has expired: its day of creation, or else that of its last event, is before `first`."""
    days = [document["content"]["day"]] if "content" in document else [day for part in COUNTED for day in days_of(document, part)]
    return max(days, default="") < first.isoformat()


def current_index(created_at: datetime) -> str:
    """Return the name of the sorted set with the present scores of the articles created on the same day in UTC."""
    return f"current:{created_at.astimezone(UTC).date()}"


def change(document: Document) -> Change:
    """Return the document with its score in a sorted set of each ranking. No points or a deletion give None, which removes it."""
    content = document.get("content")
    if content is None:
        return Change(document)
    counts_by_index = {f"day:{content['day']}": counts(document)}
    if "created_at" in content:
        counts_by_index[current_index(datetime.fromisoformat(content["created_at"]))] = current_counts(document)
    is_ranked = is_shown(document) and "imported" not in content
    places: dict[str, float | None] = {}
    for index, its_counts in counts_by_index.items():
        points = scoring.score(*its_counts) if is_ranked else 0
        places[index] = points if points > 0 else None
    return Change(document, places)
