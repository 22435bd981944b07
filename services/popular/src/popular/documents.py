"""The type of the JSON document that popular keeps in Valkey for each article. After a change, raise `projection.SHAPE`."""

from typing import Literal, NotRequired, TypedDict

CountedPart = Literal["likes", "comments", "views"]
# The [version, count] at the end of each day, by the day's ISO date: {"2026-03-01": [8, 6]}.
DailyCounts = dict[str, list[int]]


class Content(TypedDict):
    """What the ranking needs of the article itself."""

    version: int
    board_id: str
    day: str  # The ISO date of its creation, which is the day in whose ranking it is.
    deleted: bool  # Also true while it is hidden. It then has no title and no writer.
    title: NotRequired[str]
    writer_id: NotRequired[str]
    imported: NotRequired[bool]  # An imported article is in no ranking.


class Document(TypedDict, total=False):
    """Any part may be missing. The topics have no common order, so a comment may arrive before its article."""

    content: Content
    likes: DailyCounts
    comments: DailyCounts
    views: DailyCounts
