"""Tests of which excerpts of a post `board verify` accepts as matching its text.

An excerpt is a post's one-line preview in lists. It must have the first letters and digits of the Markdown text, whatever the
punctuation. "…" stands for omitted text, "¶" for a line break, and curly quotes for a quotation (`>`).
"""

import pytest
from board_cli.verify.excerpts import agrees


@pytest.mark.parametrize(
    ("excerpt", "text", "is_right"),
    [
        ("Room 1 ¶ 200 people", "Room 1\n200 people", True),
        ("Room 1 200 people", "Room 1\n200 people", True),
        ("Room 1 …", "Room 1\n200 people", True),
        ("No. “…” I cannot.", "No.\n1. > I can drive\n\nI cannot.", True),
        ("Room 1", "Room 1\n200 people", False),
        ("Room 2 …", "Room 1\n200 people", False),
        ("", "> I can drive", False),
    ],
)
def test_excerpt_is_accepted_only_if_it_matches_the_start_of_its_text(excerpt: str, text: str, is_right: bool) -> None:
    assert agrees(excerpt, text) == is_right
