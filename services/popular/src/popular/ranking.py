"""The one rule of every list: the articles created in a span of time, by their present counts.

Likes, comments and views count different people other than the author. `people` works out the first two from the events.
No event names a reader, so the web service counts the viewers, and publishes only their number.

A score depends on no clock and no time zone. It is stored in two sorted sets, for the day and for the hour of the article's
creation in UTC, and a read merges the sets that cover its span.
"""

from datetime import datetime, timedelta
from typing import NamedTuple

from servicekit.projections import Change

from popular import scoring
from popular.documents import Document, current_of, is_shown, totals_of

HOUR, DAY = timedelta(hours=1), timedelta(days=1)


class Span(NamedTuple):
    """The times of creation of a list's articles, in UTC. `end` is not included."""

    start: datetime
    end: datetime


def counts(document: Document) -> tuple[int, ...]:
    """Return the counts that earn points, in the order of `scoring.COUNTS`."""
    current = current_of(document)
    by_name = totals_of(document)
    likers = max(0, by_name.get("likes", 0) - int(current["author_liked"]))
    commenters = max(0, current["commenters"] - int(current["author_commented"]))
    # If an article had views before viewers were counted, its events never have their number. Whoever liked or commented has
    # probably seen it, and reloading the page cannot raise this estimate beyond them.
    estimated_viewers = min(by_name.get("views", 0), likers + commenters)
    viewers = by_name.get("viewers", estimated_viewers)
    by_name |= {"likes": likers, "comments": commenters, "views": viewers}
    return tuple([by_name.get(ranked.name, 0) for ranked in scoring.COUNTS])


def change(document: Document) -> Change:
    """Return the document with its score in its sorted sets. The score None removes it from them."""
    if "created_at" not in document.get("content", {}):  # Older formats lack it, and get events until they are rebuilt.
        return Change(document)
    points = scoring.score(*counts(document)) if _is_ranked(document) else 0
    score = points if points > 0 else None
    created_at = datetime.fromisoformat(document["content"]["created_at"])
    return Change(document, {_day_index(created_at): score, _hour_index(created_at): score})


def indexes(span: Span, *, has_hours: bool = True) -> tuple[str, ...]:
    """Return the sorted sets that cover a span. The first and the last may also have articles from outside it.

    A short span reads hours, because in the sets of whole days, articles from outside would crowd out its own.
    """
    index_of, step = (_hour_index, HOUR) if has_hours and span.end - span.start < 2 * DAY else (_day_index, DAY)
    last = span.end - timedelta.resolution
    step_count = (last - span.start) // step
    times = [span.start + number * step for number in range(step_count + 1)]
    return tuple(sorted({index_of(time) for time in (*times, last)}))


def is_listed(document: Document, span: Span) -> bool:
    return _is_ranked(document) and span.start <= datetime.fromisoformat(document["content"]["created_at"]) < span.end


def _is_ranked(document: Document) -> bool:
    return is_shown(document) and "imported" not in document["content"] and "emptied" not in document["content"]


def _day_index(time: datetime) -> str:
    return f"current:{time.date()}"


def _hour_index(time: datetime) -> str:
    return f"current:{time.date()}T{time.hour:02}"
