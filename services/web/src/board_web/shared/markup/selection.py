"""Decides which characters of a text are quoted: those that the reader has selected, up to a limit on their number.

A position in a text counts the characters above U+0020, and one for each picture or rule. forms.js counts in the same way, so
a selection in the browser means the same part here.
"""

from board_rules.excerpts import cut


class Selection:
    """Follows a text from its start. `position` is that of the next character."""

    def __init__(self, positions: range, limit: int) -> None:
        self.position = 0
        self._positions = positions
        self._characters_left = limit

    def advance(self, text: str) -> str:
        """Move the position past `text`, and return its selected characters."""
        selected = []
        for character in text:
            start = self.position
            if character > " ":
                self.position += 1
            if self.overlaps_since(start):
                selected.append(character)
        return "".join(selected)

    def overlaps_since(self, start: int) -> bool:
        """Whether anything between `start` and the current position is selected."""
        return self._positions.start < self.position and start < self._positions.stop

    def within_limit(self, text: str) -> str:
        """Count the text towards the limit. If it exceeds that, cut it and end the selection here."""
        if len(text) > self._characters_left:
            text = cut(text, self._characters_left)
            self._positions = range(self._positions.start, self.position)
        self._characters_left = max(0, self._characters_left - len(text))
        return text
