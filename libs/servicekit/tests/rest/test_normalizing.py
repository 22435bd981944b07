"""Tests Unicode normalization with its limit of 30 combining marks in a row, and that excerpts do not split a grapheme.

Normalization sorts each run of combining marks in quadratic time, which is why `nfc` limits their number. `excerpt` cuts a text
to 200 characters, and `with_ellipsis` marks a cut one with "…". The Korean strings are only sample letters.
"""

import random
import unicodedata

import pytest
from board_rules.excerpts import excerpt, with_ellipsis
from rest_framework.exceptions import ValidationError
from servicekit.rest.fields import TextField
from servicekit.rest.normalizing import TooManyMarks, nfc

# All characters whose decomposition begins with a combining mark, which normalization has to sort.
COMBINING_MARKS = [
    character for character in map(chr, range(0x20000)) if unicodedata.combining(unicodedata.normalize("NFD", character)[0])
]


def test_more_than_30_combining_marks_in_a_row_are_rejected() -> None:
    draw = random.Random(1)
    for mark in COMBINING_MARKS:
        text = "😀a" + "".join(draw.choices(COMBINING_MARKS, k=29)) + mark
        assert nfc(text) == unicodedata.normalize("NFC", text)
        with pytest.raises(TooManyMarks):
            nfc(text + mark)


def test_long_runs_of_emoji_and_decomposed_hangul_are_accepted() -> None:
    assert nfc("❤️" * 100 + unicodedata.normalize("NFD", "한글" * 100)) == "❤️" * 100 + "한글" * 100


def test_text_field_error_names_the_limit_on_combining_marks() -> None:
    with pytest.raises(ValidationError, match="at most 30 combining marks"):
        TextField(max_length=65_536).run_validation("a" + "\u0301\u0316" * 20_000)


# Graphemes of several code points: a family, a skin tone, a flag, a keycap, and a Thai letter with a tone mark.
@pytest.mark.parametrize("sign", ["👨‍👩‍👧‍👦", "👍🏽", "🇰🇷", "1️⃣", "ก้"])
def test_excerpt_does_not_split_a_grapheme(sign: str) -> None:
    for length in range(190, 200):
        found = excerpt("가" * length + sign * 20)
        # Without the whole graphemes and the filler, only the ellipsis may remain. Part of a split grapheme would be left over.
        assert with_ellipsis(found).replace(sign, "").lstrip("가 ") == "…" and length - 1 <= len(found) <= 200
