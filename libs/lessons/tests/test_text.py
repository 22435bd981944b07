"""Tests of `Text`, a text in Korean and English with placeholders."""

import pytest
from board_lessons.text import Text


def test_values_are_written_into_both_languages() -> None:
    text = Text("글 {count}개", "{count} posts")
    assert [text.of(language, count=3) for language in ("ko", "en")] == ["글 3개", "3 posts"]
    with pytest.raises(KeyError):
        text.of("en", posts=3)
