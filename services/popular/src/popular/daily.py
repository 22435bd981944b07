"""The daily ranking: the articles created on a day, by all their likes, comments and views until the end of that day.

It uses the events' own times, so a later replay gives the same list. A count may arrive before its article, so counts are kept
for each day until the day of creation is known. From then on, later days are ignored.
A deleted article leaves its list whenever it was deleted, so that no list has a dead link.
"""

from datetime import date, datetime
from typing import cast
from zoneinfo import ZoneInfo

from django.conf import settings

from popular import scoring
from popular.documents import CountedPart, DailyCounts, Document, is_shown

NO_COUNT = [0, 0]  # Stands in for a missing [version, count].


def board_zone() -> ZoneInfo:
    """Return the time zone whose midnight ends a day."""
    return ZoneInfo(settings.BOARD_ZONE)


def day_of(time: datetime, zone: ZoneInfo) -> date:
    return time.astimezone(zone).date()


def index(day: str) -> str:
    """Return the name of the sorted set with the scores of the articles created on this ISO date."""
    return f"day:{day}"


def is_ranked(document: Document) -> bool:
    return is_shown(document) and "imported" not in document["content"]


def counts(document: Document) -> tuple[int, ...]:
    """Return the counts at the end of the day of creation, in the order of `scoring.COUNTS`."""
    return tuple([_newest_total(days_of(document, ranked.name)) for ranked in scoring.COUNTS])


def _newest_total(days: DailyCounts) -> int:
    _, total = max(days.values()) if days else NO_COUNT  # The lists are compared by their first item, the version.
    return total


def take_count(document: Document, part: CountedPart, day: date, version: int, count: int) -> Document:
    """Store a count for a day, unless a newer one is stored or the day is after the article's day of creation."""
    iso_day = day.isoformat()
    if "content" in document and iso_day > document["content"]["day"]:
        return document
    days = days_of(document, part)
    stored_version, _ = days.get(iso_day, NO_COUNT)
    if version <= stored_version:
        return document
    return with_days(document, part, {**days, iso_day: [version, count]})


def without_later_days(document: Document) -> Document:
    """Drop the counts of the days after the creation, which were stored while the article was not known."""
    last_day = document["content"]["day"]
    for ranked in scoring.COUNTS:
        if days := days_of(document, ranked.name):
            document = with_days(document, ranked.name, {day: count for day, count in days.items() if day <= last_day})
    return document


def days_of(document: Document, part: CountedPart) -> DailyCounts:
    return cast("DailyCounts", document.get(part, {}))


def with_days(document: Document, part: CountedPart, days: DailyCounts) -> Document:
    """Replace a part's daily counts. An empty part is left out, so that the order of the two topics leaves no trace."""
    parts: dict[str, object] = {**document, part: days}
    if not days:
        del parts[part]
    return cast("Document", parts)
