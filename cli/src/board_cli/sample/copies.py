"""Makes a large board from the sample data, by copying it with ids and times shifted into the past (ADR 0158).

`./board seed --posts` and `./board bench size` both place their copies with `shifts` and `older_id`. This module does no I/O.
"""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta

from board_cli.sample.history import DAYS, LOW_BITS, History, Record

DAY_MS = 86_400_000
SPAN_MS = 360 * DAY_MS  # The copies are spread over this time before the oldest sample post.


def shifts(count: int) -> list[int]:
    """Return how many milliseconds each of `count` copies of the sample lies before it, the newest copy first."""
    whole_seconds = SPAN_MS // (count + 1) // 1000
    step_ms = whole_seconds * 1000 + 1  # The odd millisecond keeps the ids of different copies apart.
    return [DAYS * DAY_MS + number * step_ms for number in range(1, count + 1)]


def older_id(snowflake: str, shift_ms: int) -> int:
    """Return the id that would have been generated `shift_ms` earlier."""
    return int(snowflake) - (shift_ms << LOW_BITS)


@dataclass(frozen=True)
class Copies:
    """`count` older copies of the sample's posts, as records for the import commands. They are generated one at a time.

    A copy keeps only its first comment. With all comments, likes and views, a post would cost about ten events.
    """

    sample: History
    count: int

    def articles(self) -> Iterator[Record]:
        for article, shift_ms in self._originals():
            yield _older(article, shift_ms) | {"likes": []}

    def comments(self) -> Iterator[Record]:
        first_comments: dict[str, Record] = {}
        for comment in self.sample.comments:
            first_comments.setdefault(comment["article_id"], comment)
        for article, shift_ms in self._originals():
            if article["id"] in first_comments:
                copy = _older(first_comments[article["id"]], shift_ms)
                yield copy | {"article_id": str(older_id(article["id"], shift_ms))}

    def _originals(self) -> Iterator[tuple[Record, int]]:
        """Yield the original and the shift of each post, beginning with the oldest copy of the sample."""
        articles = self.sample.articles
        remaining = self.count
        for shift_ms in reversed(shifts(math.ceil(self.count / len(articles)))):
            for article in articles[:remaining]:
                yield article, shift_ms
            remaining -= len(articles)


def _older(record: Record, shift_ms: int) -> Record:
    created_at = datetime.fromisoformat(record["created_at"]) - timedelta(milliseconds=shift_ms)
    return record | {"id": str(older_id(record["id"], shift_ms)), "created_at": created_at.isoformat()}
