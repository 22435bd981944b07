"""How much of read-view's news this process has heard: while that stays the same, its lists do as well."""


class UpdateCounter:
    """Written by the feed, read by all threads."""

    def __init__(self) -> None:
        self._total = 0
        # Another number after each piece of news; None while they would not be heard.
        self.mark: int | None = None

    def increment(self) -> None:
        self._total += 1
        self.mark = self._total

    def disconnect(self) -> None:
        self.mark = None


updates = UpdateCounter()
