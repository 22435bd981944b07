"""Normalizes text to Unicode's NFC in linear time. It rejects long runs of combining marks, which take quadratic time."""

import re
import unicodedata

# The Stream-Safe Text Format of UAX #15: far more than any language needs.
MARKS_MAX = 30
# NFC composes at most this many characters into one.
COMPOSED_MAX = 4
# A quick filter for long runs of characters that could be combining marks: those are not `\w`, and none is below U+0300.
_MAY_BE_MARKS = re.compile(rf"[^\w\x00-\u02ff]{{{MARKS_MAX + 1},}}")


class TooManyMarks(ValueError):
    """More than MARKS_MAX combining marks follow each other."""


def nfc(text: str) -> str:
    """Return the text in NFC, where a Hangul syllable is one character. Raises TooManyMarks if a run exceeds MARKS_MAX."""
    for found in _MAY_BE_MARKS.finditer(text):
        marks = 0
        for character in found[0]:
            marks = marks + 1 if unicodedata.category(character).startswith("M") else 0
            if marks > MARKS_MAX:
                raise TooManyMarks
    return unicodedata.normalize("NFC", text)
