"""Counts the live updates that this process has received about posts. Cached lists are valid while the count is the same."""

from cachetools import LRUCache

VERSIONS_MAX = 1000


class UpdateCounter:
    """`live.feed` counts each update that arrives from Valkey. Caches in any thread compare `mark` with its earlier value."""

    def __init__(self) -> None:
        self._total = 0
        self.mark: int | None = None  # The count, or None while there is no subscription and updates would be missed.
        self.edits = 0  # Counts the updates that may be more than a like or a comment.
        self._versions = LRUCache[str, int](VERSIONS_MAX)

    def increment(self) -> None:
        self._total += 1
        self.mark = self._total

    def note_version(self, article_id: str, version: int) -> None:
        self.edits += self._versions.get(article_id) != version
        self._versions[article_id] = version

    def disconnect(self) -> None:
        self.mark, self.edits = None, self.edits + 1


updates = UpdateCounter()
