"""How much of read-view's news this process has heard: while that stays the same, its lists do as well."""


class Heard:
    """Written by the feed, read by all threads."""

    def __init__(self) -> None:
        self._total = 0
        # Another number after each piece of news; None while they would not be heard.
        self.mark: int | None = None

    def more(self) -> None:
        self._total += 1
        self.mark = self._total

    def no_more(self) -> None:
        self.mark = None


heard = Heard()
