"""Counts the updates that this process has received from read-view. Cached lists are valid while the count stays the same."""


class UpdateCounter:
    """Written by the feed, read by all threads."""

    def __init__(self) -> None:
        self._total = 0
        # The count; None while there is no subscription, and updates would be missed.
        self.mark: int | None = None

    def increment(self) -> None:
        self._total += 1
        self.mark = self._total

    def disconnect(self) -> None:
        self.mark = None


updates = UpdateCounter()
