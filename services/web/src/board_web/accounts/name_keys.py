"""The three keys that are stored with each user name, to find it and to detect look-alikes (Unicode UTS #39, ADR 0116).

    function    column        for "Zoë O'Neil"   ignores                     is used to
    fold        folded_name   zoë o'neil         case and width              log in; it is unique
    skeleton    skeleton      zoëoneil           what a reader overlooks     refuse look-alike names; it is unique
    plain       plain_name    zoeoneil           case, accents and spaces    search for a name

Changing any of them needs a migration.
"""

import re
import unicodedata

from board_rules import mentions

from board_web.accounts import code_points
from board_web.accounts.unicode_tables import prototype_of

# Typed text is cut to this length, because Unicode normalization takes quadratic time. No spelling of a valid name is longer.
TYPED_MAX = 100
# The length of a stored `skeleton` or `plain`, in which one character may become several.
KEY_MAX = 200
# People leave these out when they type a name.
_OFTEN_OMITTED = (
    " .'"
    + mentions.NAME_PUNCTUATION
    + code_points.OKINA
    + code_points.ZERO_WIDTH_NON_JOINER
    + code_points.ZERO_WIDTH_JOINER
    + code_points.HEBREW_POINTS
    + code_points.ARABIC_VOWEL_MARKS
)
_ACCENTS = (
    code_points.DIACRITICAL_MARKS
    + code_points.DIACRITICAL_MARKS_EXTENDED
    + code_points.DIACRITICAL_MARKS_SUPPLEMENT
    + code_points.MARKS_FOR_SYMBOLS
    + code_points.HALF_MARKS
)
_DROPPED_BY_PLAIN = re.compile(f"[{_OFTEN_OMITTED}{_ACCENTS}]")
_DROPPED_BY_SKELETON = re.compile(f"(?![{code_points.CONSPICUOUS_ACCENTS}])[{_OFTEN_OMITTED}{_ACCENTS}]")
_BASE_LETTERS = str.maketrans("ıłøđðħŧĸŋþ", "iloddhtknp")  # Unicode does not decompose these.
_SMALL_STROKES = str.maketrans("łŁ", "lL")  # Readers overlook this stroke, so `skeleton` drops it.
_LOOK_ALIKES = str.maketrans("I10ĸ", "llok")


def fold(text: str) -> str:
    """Normalize a name so that spellings that differ only in case or width are equal."""
    return re.sub(" +", " ", mentions.fold(text.strip()[:TYPED_MAX]))


def plain(name: str) -> str:
    """Return the name as people type it in a hurry: in lower case, and without accents, spaces, dots and apostrophes."""
    letters = _DROPPED_BY_PLAIN.sub("", unicodedata.normalize("NFD", fold(name))).translate(_BASE_LETTERS)
    return unicodedata.normalize("NFC", letters)[:KEY_MAX]


def skeleton(name: str) -> str:
    """Return a key that is equal for look-alike names, such as olga, oIga and 0lga, or ape in Latin and in Cyrillic."""
    letters = _DROPPED_BY_SKELETON.sub("", unicodedata.normalize("NFD", name)).translate(_SMALL_STROKES)
    shapes = "".join(map(prototype_of, letters)).translate(_LOOK_ALIKES)
    # Convert to lower case, except L: `l` now stands for the look-alikes I, l and 1, and a capital L resembles none of them.
    shapes = "".join(shape if shape == "L" else shape.lower() for shape in shapes)
    # Only a leading vv counts as w: no real word begins with vv, but Savva and Sawa are different names.
    return unicodedata.normalize("NFC", re.sub("^vv", "w", shapes))[:KEY_MAX]


def look_alike(name: str, other: str) -> bool:
    """Return whether a reader could confuse the two names. If so, they have the same `skeleton` or the same `plain`."""
    if skeleton(name) == skeleton(other):
        return True
    # The skeleton keeps a capital L, so Lisa Lee and lisalee have different ones. Compare them without case too.
    return plain(name) == plain(other) and skeleton(fold(name)) == skeleton(fold(other))
