"""Tests Unicode normalization with its limit of 30 combining marks in a row, and that excerpts do not split a grapheme."""

import random
import unicodedata

import pytest
from board_rules.excerpts import excerpt, with_ellipsis
from rest_framework.exceptions import ValidationError
from servicekit.rest.fields import TextField
from servicekit.rest.normalizing import TooManyMarks, nfc

# All characters whose decomposition begins with a combining mark, which normalization has to sort.
SORTED = [
    character for character in map(chr, range(0x20000)) if unicodedata.combining(unicodedata.normalize("NFD", character)[0])
]


def test_more_than_30_combining_marks_in_a_row_are_rejected() -> None:
    draw = random.Random(1)
    for mark in SORTED:
        text = "😀a" + "".join(draw.choices(SORTED, k=29)) + mark
        assert nfc(text) == unicodedata.normalize("NFC", text)
        with pytest.raises(TooManyMarks):
            nfc(text + mark)


def test_long_runs_of_emoji_and_decomposed_hangul_are_accepted() -> None:
    assert nfc("❤️" * 100 + unicodedata.normalize("NFD", "한글" * 100)) == "❤️" * 100 + "한글" * 100


def test_text_field_error_names_the_limit_on_combining_marks() -> None:
    with pytest.raises(ValidationError, match="at most 30 combining marks"):
        TextField(max_length=65_536).run_validation("a" + "\u0301\u0316" * 20_000)


@pytest.mark.parametrize("sign", ["👨‍👩‍👧‍👦", "👍🏽", "🇰🇷", "1️⃣", "ก้"])
def test_excerpt_does_not_split_a_grapheme(sign: str) -> None:
    for length in range(190, 200):
        found = excerpt("가" * length + sign * 20)
        assert with_ellipsis(found).replace(sign, "").lstrip("가 ") == "…" and length - 1 <= len(found) <= 200
