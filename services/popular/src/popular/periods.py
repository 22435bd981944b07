"""The ranking of a period: the articles created in the last 24 hours, 7 days or 30 days, by their present counts.

Likes, comments and views count different people other than the author. `people` works out the first two from the events.
No event names a reader, so the web service counts the viewers, and publishes only their number. The guests of one network
are one viewer.
A score does not depend on the clock. There is a sorted set for each day of creation, and a read merges those of its period.
"""

from datetime import datetime, timedelta

from popular import scoring
from popular.documents import CountedPart, Current, Document, Total, current_of, is_shown


def index(created_at: str) -> str:
    """Return the name of the sorted set with the scores of the articles created on the same day. It takes an ISO time in UTC."""
    day, _, _ = created_at.partition("T")
    return f"current:{day}"


def indexes(start: datetime, end: datetime) -> tuple[str, ...]:
    """Return the sorted sets of the period between two times in UTC. The first one also has articles from before `start`."""
    day_count = (end.date() - start.date()).days + 1
    return tuple(index((start + timedelta(days=days)).isoformat()) for days in range(day_count))


def is_ranked(document: Document) -> bool:
    return is_shown(document) and "imported" not in document["content"] and "emptied" not in document["content"]


def is_listed(document: Document, start: datetime) -> bool:
    """Whether the article belongs in the list of the period that began at `start`."""
    if not is_ranked(document):
        return False
    created_at = document["content"].get("created_at")
    return created_at is not None and datetime.fromisoformat(created_at) >= start


def counts(document: Document) -> tuple[int, ...]:
    """Return the present counts, in the order of `scoring.COUNTS`."""
    current = current_of(document)
    by_name = totals(current)
    likers = max(0, by_name.get("likes", 0) - int(current["author_liked"]))
    commenters = max(0, current["commenters"] - int(current["author_commented"]))
    # If an article had views before viewers were counted, its events never have their number. Whoever liked or commented has
    # probably seen it, and reloading the page cannot raise this estimate beyond them.
    estimated_viewers = min(by_name.get("views", 0), likers + commenters)
    viewers = by_name.get("viewers", estimated_viewers)
    by_name |= {"likes": likers, "comments": commenters, "views": viewers}
    return tuple([by_name.get(ranked.name, 0) for ranked in scoring.COUNTS])


def totals(current: Current) -> dict[CountedPart, int]:
    """Return the present totals as they were published, with repeats and the author's own. One without an event is missing."""
    return {part: total["count"] for part, total in current["totals"].items()}


def take_total(document: Document, part: CountedPart, version: int, count: int) -> Document:
    """Store a present total, unless a newer one is stored."""
    current = current_of(document)
    stored = current["totals"].get(part)
    if stored is not None and version <= stored["version"]:
        return document
    new_totals = {**current["totals"], part: Total(version=version, count=count)}
    return {**document, "current": {**current, "totals": new_totals}}
