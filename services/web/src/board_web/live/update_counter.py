"""Counts the live updates that this process has received about posts. Cached lists are valid while the count is the same."""


class UpdateCounter:
    """`live.feed` counts each update that arrives from Valkey. Caches in any thread compare `mark` with its earlier value."""

    def __init__(self) -> None:
        self._total = 0
        self.mark: int | None = None  # The count, or None while there is no subscription and updates would be missed.

    def increment(self) -> None:
        self._total += 1
        self.mark = self._total

    def disconnect(self) -> None:
        self.mark = None


updates = UpdateCounter()
