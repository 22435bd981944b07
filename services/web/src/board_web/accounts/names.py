"""Names of people: what may be in one, and which two are the same.

Hangul syllables and ASCII only, so no letter of another script can pass for one of them. Two names that differ in case or
width alone are one name: `fold` gives what has to be unique. So has `skeleton`, which names share that look alike.
"""

import re
import unicodedata

from servicekit.rest.problems import BadInput

NAME_MIN = 2
NAME_MAX = 20
# No spelling of a name is longer, and normalizing takes time with the square of the length.
TYPED_MAX = 100
SHAPE = re.compile(r"[A-Za-z가-힣][A-Za-z가-힣0-9_-]*")
_LOOK_ALIKES = str.maketrans("I10", "llo")
# Readers would take a person with such a word in their name for one of the staff.
RESERVED_WORDS = {
    "admin",
    "administrator",
    "moderator",
    "operator",
    "root",
    "staff",
    "system",
    "관리자",
    "운영자",
    "운영진",
}


def parse_name(text: str) -> str:
    """The name as it is shown. Raises BadInput if an argument is not valid."""
    name = unicodedata.normalize("NFKC", text.strip()[:TYPED_MAX])
    if not NAME_MIN <= len(name) <= NAME_MAX:
        raise BadInput("name", f"{NAME_MIN} to {NAME_MAX} characters are needed", "name_length")
    if not SHAPE.fullmatch(name):
        raise BadInput("name", "only Hangul, a-z, digits, _ and - are allowed, and a letter comes first", "name_letters")
    return name


def is_reserved(name: str) -> bool:
    """Whether nobody may sign up with this name. `manage.py tokens` makes such accounts."""
    folded = fold(name)
    # A digit may end a word, or stand for a letter; a capital I is an i, or looks like an l.
    words = [*re.findall(r"[^\W\d_]+", folded), *re.findall(r"[^\W_]+", folded)]
    reserved = {skeleton(word).replace("i", "l") for word in RESERVED_WORDS}
    return any(skeleton(word).replace("i", "l") in reserved for word in words)


def fold(text: str) -> str:
    """The same text for every spelling of a name."""
    return unicodedata.normalize("NFKC", text.strip()[:TYPED_MAX]).casefold()


def skeleton(name: str) -> str:
    """The same text for names that look alike as they are shown, such as olga, oIga and 0lga (UTS #39)."""
    return name.replace("rn", "m").replace("vv", "w").replace("VV", "W").translate(_LOOK_ALIKES).lower()
