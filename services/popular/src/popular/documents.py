"""The type of the JSON document that popular keeps in Valkey for each article. After a change, raise `projection.SHAPE`."""

from typing import Any, NamedTuple, NotRequired, TypedDict

CountedPart = str  # The name of one of `scoring.COUNTS`.
# The `DailyCount` at the end of each day, as a JSON array, by the day's ISO date: {"2026-03-01": [8, 6]}.
DailyCounts = dict[str, list[int]]


class DailyCount(NamedTuple):
    version: int
    total: int


class Content(TypedDict):
    """What both rankings need of the article itself."""

    version: int
    board_id: str
    day: str  # The ISO date of its creation, which is the day in whose ranking it is.
    created_at: NotRequired[str]  # In UTC. Documents of older formats lack it until they are rebuilt.
    deleted: bool  # Also true while it is hidden. It then has no title and no writer.
    title: NotRequired[str]
    writer_id: NotRequired[str]
    imported: NotRequired[bool]  # It was copied from another forum or a mailing list, and is in no ranking.
    emptied: NotRequired[bool]  # Its author has deleted its texts or has left, while its comments stay.


class Total(TypedDict):
    version: int
    count: int


class Current(TypedDict):
    """An article's present counts, by which the periods rank it."""

    totals: dict[CountedPart, Total]  # Those of `scoring.COUNTS`, and "viewers".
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
    current: Current  # For the periods.
    entries: dict[str, Any]  # For the periods: who has liked and commented. They are stored apart; see `people`.
    # The counts of the daily lists. A further count in `scoring.COUNTS` gets such a part too, through `daily.with_days`.
    likes: DailyCounts
    comments: DailyCounts
    views: DailyCounts


def current_of(document: Document) -> Current:
    """Return a shallow copy of the present counts, which are zeros at first."""
    if "current" in document:
        return document["current"].copy()
    return Current(totals={}, commenters=0, author_liked=False, author_commented=False)


def is_shown(document: Document) -> bool:
    """Whether the article is known, and neither deleted nor hidden."""
    return "content" in document and not document["content"]["deleted"]
