"""The type of the JSON document that popular keeps in Valkey for each article. After a change, raise `projection.SHAPE`."""

from typing import Any, NotRequired, TypedDict

CountedPart = str  # The name of one of `scoring.COUNTS`, or "viewers".


class Content(TypedDict):
    """What the ranking needs of the article itself."""

    version: int
    board_id: str
    created_at: str  # In UTC.
    day: NotRequired[str]  # Only a worker of 1.4.0 reads it, which gets these documents during a rolling upgrade.
    deleted: bool  # Also true while it is hidden. It then has no title and no writer.
    title: NotRequired[str]
    writer_id: NotRequired[str]
    imported: NotRequired[bool]  # It was copied from another forum or a mailing list, and is in no ranking.
    emptied: NotRequired[bool]  # Its author has deleted its texts or has left, while its comments stay.


class Total(TypedDict):
    version: int
    count: int


class Current(TypedDict):
    """An article's present counts, by which it is ranked."""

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
    entries: dict[str, Any]  # Who has liked and commented. They are stored apart; see `people`.


def current_of(document: Document) -> Current:
    """Return a shallow copy of the present counts, which are zeros at first."""
    if "current" in document:
        return document["current"].copy()
    return Current(totals={}, commenters=0, author_liked=False, author_commented=False)


def totals_of(document: Document) -> dict[CountedPart, int]:
    """Return the totals as they were published, with repeats and the author's own. One without an event is missing."""
    return {part: total["count"] for part, total in current_of(document)["totals"].items()}


def is_shown(document: Document) -> bool:
    """Whether the article is known, and neither deleted nor hidden."""
    return "content" in document and not document["content"]["deleted"]
