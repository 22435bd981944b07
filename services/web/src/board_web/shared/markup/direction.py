"""Bidirectional text (Unicode UAX #9): a user's text takes the direction of its first letter, and never affects others."""

import re
import unicodedata

# Embeddings, overrides and isolates show letters in another order than they were typed, and reach beyond their text.
CONTROLS = re.compile("[\u202a-\u202e\u2066-\u2069]")
# The blocks of Hebrew, Arabic and the other scripts that run from right to left, and the mark that counts as such a letter.
RIGHT_TO_LEFT = re.compile(
    "[\u0590-\u08ff\u200f\ufb1d-\ufdcf\ufdf0-\ufdff\ufe70-\ufefc\U00010800-\U00010fff\U0001e800-\U0001efff]"
)
_BREAK = re.compile("\r\n|[\t-\r\x1c-\x1e\x85\u2028\u2029]")
# No font has a glyph for control characters, such as the ESC of a terminal's output: a browser draws a box.
_NO_GLYPH = re.compile("[\x00-\x1f\x7f-\x9f\ufffe\uffff]")
_DIRECTIONS = {"L": "ltr", "R": "rtl", "AL": "rtl"}


def direction_of(text: str) -> str:
    """Return "ltr" or "rtl" for HTML's `dir`, by the first letter with a direction."""
    kinds = map(unicodedata.bidirectional, text)
    return next((_DIRECTIONS[kind] for kind in kinds if kind in _DIRECTIONS), "ltr")


def one_line(text: str) -> str:
    """Replace line breaks by spaces and remove control characters. A break would reset the direction of `dir="auto"`."""
    return _NO_GLYPH.sub("", _BREAK.sub(" ", CONTROLS.sub("", text)))


def isolated(text: str) -> str:
    """Return the text on one line with its direction isolated, for use inside a sentence or `<title>`."""
    line = one_line(text)
    return f"\N{FIRST STRONG ISOLATE}{line}\N{POP DIRECTIONAL ISOLATE}" if RIGHT_TO_LEFT.search(line) else line
