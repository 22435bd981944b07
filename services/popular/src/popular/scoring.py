"""The counts and the score that rank the popular articles. The service, the pages and `./board verify` all follow this file.

The order of the lists is stored, so run `./board manage popular rebuild` after a change (docs/exercises.md).
`verify` imports this file without Django's settings, so it must not use them.
"""

from datetime import timedelta
from typing import Any, NamedTuple

from board_events import article, comment
from servicekit.envelope import EventType


class RankedCount(NamedTuple):
    """A number that earns an article points. Its `events` are all that have its new total and version, in these two fields."""

    name: str
    events: tuple[EventType[Any], ...]
    count_field: str
    version_field: str


# To rank by another count, add it at the end, and give `score` a parameter for it with the default 0.
COUNTS = (
    RankedCount("likes", (article.LIKED, article.UNLIKED, article.LIKES_COUNTED), "like_count", "like_version"),
    RankedCount(
        "comments", (comment.CREATED, comment.UPDATED, comment.DELETED, comment.COUNTED), "comment_count", "comment_version"
    ),
    RankedCount("views", (article.VIEWED,), "view_count", "view_version"),
)
PERIODS = {"24h": timedelta(hours=24), "7d": timedelta(days=7), "30d": timedelta(days=30)}

LIKE_POINTS = 3
COMMENT_POINTS = 2
VIEW_POINTS = 1


def score(likes: int, comments: int, views: int) -> float:
    """Return the score for these counts, any of which may be 0. Only articles with a score above 0 are listed.

    The result must depend on nothing else, such as the time, or a replay of the log would give another list.
    """
    return likes * LIKE_POINTS + comments * COMMENT_POINTS + views * VIEW_POINTS
