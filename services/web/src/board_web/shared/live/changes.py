"""A bounded history of recent changes to posts, from which a page that connects for live updates can catch up."""

import math
from collections.abc import Mapping
from typing import Any, NamedTuple

Json = dict[str, Any]
ARTICLES_MAX = 2000


class _Entry(NamedTuple):
    facts: Json
    changed_at: float
    edited_at: float = -math.inf

    def facts_since(self, moment: float) -> Json:
        return self.facts | {"is_edited": True} if self.edited_at >= moment else self.facts


class Changes:
    """Maps post ids to their latest fields (`facts`) and when those changed, oldest first. Times are monotonic seconds.

    The facts also have `is_edited` for a page that has missed an edit, and so may show a text that is no longer there.
    """

    def __init__(self, now: float) -> None:
        self.known_since = now  # The history is complete from this time on.
        self._articles: dict[str, _Entry] = {}

    def take(self, article_id: str, facts: Json, now: float, *, is_edit: bool = False) -> bool:
        """Merge changed fields into the post's entry, which becomes the newest. Return False if nothing is new."""
        known = self._articles.get(article_id, _Entry({}, now))
        # Read-view may have learned of an edit before its event, and so another update may bring the new version first.
        is_edit |= facts.get("version", 0) > known.facts.get("version", math.inf)
        if not is_edit and facts.items() <= known.facts.items():  # A subset test.
            return False
        self._articles.pop(article_id, None)
        self._articles[article_id] = _Entry(known.facts | facts, now, now if is_edit else known.edited_at)
        if len(self._articles) > ARTICLES_MAX:
            oldest = next(iter(self._articles))
            self.known_since = max(self.known_since, self._articles.pop(oldest).changed_at)
        return True

    def of(self, moments: Mapping[str, float]) -> dict[str, Json]:
        """Return the facts of these posts, for a page that has missed the changes of each since its moment."""
        return {key: self._articles[key].facts_since(moment) for key, moment in moments.items() if key in self._articles}

    def since(self, moment: float) -> dict[str, Json] | None:
        """Return the changes since this time, or None if the history does not reach back that far."""
        if moment < self.known_since:
            return None
        found = {}
        for article_id, entry in reversed(self._articles.items()):
            if entry.changed_at < moment:
                break
            found[article_id] = entry.facts_since(moment)
        return found
