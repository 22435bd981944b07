"""Names of people: what may be in one, and which two are the same.

Hangul syllables and Latin letters only, so no letter of another script can pass for them. Two names that differ in case or
width alone are one name: `fold` gives what has to be unique. So has `skeleton`, which names share that look alike.
"""

import re
import unicodedata

from board_rules import mentions
from servicekit.rest.problems import BadInput

NAME_MIN, NAME_MAX = mentions.NAME_MIN, mentions.NAME_MAX
# No spelling of a name is longer, and normalizing takes time with the square of the length.
TYPED_MAX = 100
_LETTERS = f"{mentions.LATIN_LETTERS}가-힣"
# A letter follows each space, so no name is `user 7`, as pages call a writer without an account.
SHAPE = re.compile(rf"[{_LETTERS}](?:[{_LETTERS}0-9_.'-]| [{_LETTERS}])*(?: ?\([{_LETTERS}0-9](?: ?[{_LETTERS}0-9])*\))?")
# Accents, spaces and small punctuation are easily overlooked. Unicode does not decompose the letters of the table below.
_OVERLOOKED = re.compile("[\u0300-\u036f .']")
_BASE_LETTERS = str.maketrans("ıłŁøØđĐðÐħĦŧŦĸŋŊþÞ", "ilLoOdDdDhHtTknNpP")
# Pages show these in place of a name.
_PLACEHOLDERS = ("former member", "탈퇴한 회원")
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
    name = re.sub(" +", " ", unicodedata.normalize("NFKC", text.strip()[:TYPED_MAX])).replace("’", "'")
    # The folded name is stored too, and ß folds to two letters.
    if len(name) < NAME_MIN or len(fold(name)) > NAME_MAX:
        raise BadInput("name", f"{NAME_MIN} to {NAME_MAX} characters are needed", "name_length")
    if not SHAPE.fullmatch(name):
        problem = "use Hangul, Latin letters, digits and _ - . ', start each word with a letter, and put (brackets) last"
        raise BadInput("name", problem, "name_letters")
    return name


def is_reserved(name: str) -> bool:
    """Whether nobody may sign up with this name. `manage.py tokens` makes such accounts."""
    folded = fold(name)
    # A digit may end a word, or stand for a letter; a capital I is an i, or looks like an l.
    words = [folded, *re.findall(r"[^\W\d_]+", folded), *re.findall(r"[^\W_]+", folded)]
    reserved = {skeleton(word).replace("i", "l") for word in (*RESERVED_WORDS, *_PLACEHOLDERS)}
    return any(skeleton(word).replace("i", "l") in reserved for word in words)


def fold(text: str) -> str:
    """The same text for every spelling of a name."""
    return re.sub(" +", " ", mentions.fold(text.strip()[:TYPED_MAX]))


def skeleton(name: str) -> str:
    """The same text for names that look alike as they are shown, such as olga, oIga and 0lga (UTS #39)."""
    name = unicodedata.normalize("NFC", _OVERLOOKED.sub("", unicodedata.normalize("NFD", name))).translate(_BASE_LETTERS)
    return name.replace("rn", "m").replace("vv", "w").replace("VV", "W").translate(_LOOK_ALIKES).lower()
