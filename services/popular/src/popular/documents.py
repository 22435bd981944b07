"""The type of the JSON document that popular keeps in Valkey for each article. After a change, raise `projection.SHAPE`."""

from typing import Any, NamedTuple, NotRequired, TypedDict, cast

CountedPart = str  # The name of one of `scoring.COUNTS`.
# The `DailyCount` at the end of each day, as a JSON array, by the day's ISO date: {"2026-03-01": [8, 6]}.
DailyCounts = dict[str, list[int]]


class DailyCount(NamedTuple):
    version: int
    total: int


_NO_COUNT = DailyCount(version=0, total=0)


class Content(TypedDict):
    """What the ranking needs of the article itself."""

    version: int
    board_id: str
    day: str  # The ISO date of its creation, which is the day in whose ranking it is.
    created_at: NotRequired[str]  # In UTC. Documents of older formats lack it until they are rebuilt.
    deleted: bool  # Also true while it is hidden. It then has no title and no writer.
    title: NotRequired[str]
    writer_id: NotRequired[str]
    imported: NotRequired[bool]  # An imported article is in no ranking.


class Total(TypedDict):
    version: int
    count: int


class Current(TypedDict):
    """An article's present counts, by which the periods rank it."""

    totals: dict[CountedPart, Total]
    commenters: int  # How many people have a visible comment, including the author.
    author_liked: bool
    author_commented: bool


class CommentEntry(TypedDict):
    version: int
    writer_id: str | None  # None if the comment is deleted or hidden.


class LikeEntry(TypedDict):
    version: int
    liked: bool


class Document(TypedDict, total=False):
    """Any part may be missing. The topics have no common order, so a comment may arrive before its article."""

    content: Content
    current: Current
    entries: dict[str, Any]  # Who has liked and commented. They are stored beside the document; see `people`.
    # The counts of the daily lists. A further count in `scoring.COUNTS` gets such a part too, through `with_days`.
    likes: DailyCounts
    comments: DailyCounts
    views: DailyCounts


def current_of(document: Document) -> Current:
    """Return a shallow copy of the present counts, which are zeros at first."""
    if "current" in document:
        return document["current"].copy()
    return Current(totals={}, commenters=0, author_liked=False, author_commented=False)


def days_of(document: Document, part: CountedPart) -> DailyCounts:
    return cast("DailyCounts", document.get(part, {}))


def with_days(document: Document, part: CountedPart, days: DailyCounts) -> Document:
    """Replace a part's daily counts. An empty part is left out, so that the order of the two topics leaves no trace."""
    parts: dict[str, object] = {**document, part: days}
    if not days:
        del parts[part]
    return cast("Document", parts)


def newest(days: DailyCounts) -> DailyCount:
    """Return the count with the highest version, or zeros."""
    return DailyCount(*max(days.values())) if days else _NO_COUNT
