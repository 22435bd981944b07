"""What one text may cost. Some rules of the parser read on to the end for each mark, and a link is copied at each use."""

from collections.abc import Mapping
from typing import Any

# Far above prose, and above long lists and tables of single words.
STEPS_FREE, STEPS_PER_CHARACTER = 2000, 1
HTML_FREE, HTML_PER_CHARACTER = 4000, 10


class TooExpensive(Exception):
    """The text is shown without formatting."""


class Budget:
    """Steps of the parser and characters of HTML, both linear in the length of the text."""

    def __init__(self, text: str) -> None:
        self.steps = STEPS_FREE + STEPS_PER_CHARACTER * len(text)
        self.html_max = HTML_FREE + HTML_PER_CHARACTER * len(text)

    def check_html(self, length: int) -> None:
        """Raises TooExpensive if the text exceeds its budget."""
        if length > self.html_max:
            raise TooExpensive


def spend(env: Mapping[str, Any], steps: int = 1) -> None:
    """Of the budget in the parser's environment. Raises TooExpensive if the text exceeds its budget."""
    budget: Budget = env["budget"]
    budget.steps -= steps
    if budget.steps < 0:
        raise TooExpensive
