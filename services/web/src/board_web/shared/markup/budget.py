"""Bounds the work and the output for rendering one Markdown text, as a defence against pathological input.

Some parser rules scan to the end of the text for each marker, and a link definition is copied at each use.
"""

from collections.abc import Mapping
from typing import Any

# These limits are far above what prose, long lists and tables need.
STEPS_FREE, STEPS_PER_CHARACTER = 2000, 1  # "Free" is the base allowance, whatever the text's length.
HTML_FREE, HTML_PER_CHARACTER = 4000, 10


class TooExpensive(Exception):
    """The text exceeds its budget, and is shown without formatting."""


class Budget:
    """The allowed parser steps and characters of HTML, both linear in the length of the text."""

    def __init__(self, text: str) -> None:
        self.steps = STEPS_FREE + STEPS_PER_CHARACTER * len(text)
        self.html_max = HTML_FREE + HTML_PER_CHARACTER * len(text)

    def check_html(self, length: int) -> None:
        """Raise TooExpensive if HTML of this length exceeds the budget."""
        if length > self.html_max:
            raise TooExpensive


def spend(env: Mapping[str, Any], steps: int = 1) -> None:
    """Charge steps to the budget in the parser's environment. Raises TooExpensive if it is used up."""
    budget: Budget = env["budget"]
    budget.steps -= steps
    if budget.steps < 0:
        raise TooExpensive
