"""Tests that the generated pages in docs/learn match the lessons' current texts."""

import pytest
from board_lessons.__main__ import DIRECTORY
from board_lessons.document import documents


@pytest.mark.parametrize(("name", "text"), documents().items(), ids=documents())
def test_the_document_is_up_to_date(name: str, text: str) -> None:
    assert (DIRECTORY / name).read_text("utf-8") == text, "run .venv/bin/python -m board_lessons, and commit docs/learn"
