"""A bounded history of recent changes to posts, from which a page that connects for live updates can catch up."""

from collections.abc import Iterable
from typing import Any

Json = dict[str, Any]
ARTICLES_MAX = 2000


class Changes:
    """Maps post ids to their latest fields (`facts`) and when those changed, oldest first. Times are monotonic seconds."""

    def __init__(self, now: float) -> None:
        self._known_since = now  # The history is complete from this time on.
        self._articles: dict[str, tuple[float, Json]] = {}

    def take(self, article_id: str, facts: Json, now: float) -> bool:
        """Merge changed fields into the post's entry, which becomes the newest. Return False if they were all known."""
        _, known = self._articles.get(article_id, (now, {}))
        if facts.items() <= known.items():  # A subset test.
            return False
        self._articles.pop(article_id, None)
        self._articles[article_id] = now, known | facts
        if len(self._articles) > ARTICLES_MAX:
            oldest = next(iter(self._articles))
            self._known_since, _ = self._articles.pop(oldest)
        return True

    def of(self, article_ids: Iterable[str]) -> dict[str, Json]:
        return {article_id: self._articles[article_id][1] for article_id in article_ids if article_id in self._articles}

    def since(self, moment: float) -> dict[str, Json] | None:
        """Return the changes since this time, or None if the history does not reach back that far."""
        if moment < self._known_since:
            return None
        found = {}
        for article_id, (at, facts) in reversed(self._articles.items()):
            if at < moment:
                break
            found[article_id] = facts
        return found
