"""Counts the live updates that this process has received about posts. Cached lists are valid while the count is the same."""


class UpdateCounter:
    """The feed writes it, and all threads read it."""

    def __init__(self) -> None:
        self._total = 0
        # The count, or None while there is no subscription and updates would be missed.
        self.mark: int | None = None

    def increment(self) -> None:
        self._total += 1
        self.mark = self._total

    def disconnect(self) -> None:
        self.mark = None


updates = UpdateCounter()
