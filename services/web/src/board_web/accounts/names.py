"""Validates and normalizes user names, and detects equal and look-alike ones (Unicode UTS #39, ADR 0116).

Three keys are stored with each name: `fold` ignores case and width, `skeleton` is equal for look-alike names, and `plain`
drops accents, for searching. The first two are unique. Changing any of them needs a migration. A "mark" is a combining character.
"""

import re
import unicodedata

from board_rules import mentions
from servicekit.rest.problems import BadInput

from board_web.accounts.unicode_tables import prototype_of, script_of

NAME_MIN, NAME_MAX = mentions.NAME_MIN, mentions.NAME_MAX
# Typed text is cut to this length, because Unicode normalization takes quadratic time. No spelling of a valid name is longer.
TYPED_MAX = 100
# The length of a stored `skeleton` or `plain`, in which one character may become several.
KEY_MAX = 200
_LETTERS = f"{mentions.LATIN_LETTERS}가-힣"
# Words that begin with a letter, and an optional suffix in brackets. So no name can be `user 7`, which pages show for an author
# without an account. The letters and digits of other scripts are checked as if they were `a` and `0` (`_outline`).
SHAPE = re.compile(rf"[{_LETTERS}](?:[{_LETTERS}0-9_.'-]| [{_LETTERS}])*(?: ?\([{_LETTERS}0-9](?: ?[{_LETTERS}0-9])*\))?")
# First line: invisible characters (Default_Ignorable_Code_Point), strokes laid over a letter, and Hangul jamo (syllable parts).
# Second line: marks for symbols, tones and ligatures, and letterlike symbols. An @mention of the name would end at any of these.
_FORBIDDEN = re.compile(
    "[\u034f\u17b4\u17b5\u180b-\u180f\ufe00-\ufe0f\U000e0100-\U000e01ef\u0334-\u0338\u1100-\u11ff\ua960-\ua97f\ud7b0-\ud7ff"
    "\u20d0-\u218f\u302a-\u302f\ufe20-\ufe2f\U000101fd\U000102e0]"
)
# The only letters of Unicode's script COMMON that are allowed: the long vowel of kana, and the okina of Hawaiian and Uzbek.
_SHARED_LETTERS = "ー\u02bb"
_JOINERS = _ZWNJ, _ZWJ = "\u200c", "\u200d"  # The zero-width non-joiner and joiner.
# These Arabic letters never join the next one. A non-joiner after them would be invisible, so it is rejected.
_NEVER_JOINING = "ءآأؤإاةدذرزژوۀ"
_VIRAMA_CLASS = 9  # The combining class of the virama, the sign that suppresses a vowel in Indic scripts.
_MARKS_MAX = 4  # On one letter.
# "Highly restrictive" in UTS #39: a name has one script, or one of these sets.
_MIXABLE = {"LATIN", "HAN", "HIRAGANA", "KATAKANA"}, {"LATIN", "HAN", "BOPOMOFO"}, {"LATIN", "HAN", "HANGUL"}
# What people leave out when they type a name: spaces, small punctuation, and the vowel points of Hebrew and Arabic.
_OPTIONAL = f" .'\u02bb{mentions.NAME_PUNCTUATION}{_ZWNJ}{_ZWJ}\u0591-\u05c7\u064b-\u0652\u0670"
_ACCENTS = "\u0300-\u036f\u1ab0-\u1aff\u1dc0-\u1dff\u20d0-\u20ff\ufe20-\ufe2f"
_NOT_PLAIN = re.compile(f"[{_OPTIONAL}{_ACCENTS}]")
# What readers overlook, and `skeleton` drops. The lookahead exempts the accents that are easy to see: circumflex, tilde, breve,
# diaeresis, hook, ring, double acute, caron, horn, comma, cedilla and ogonek.
_OVERLOOKED = re.compile(f"(?![\u0302\u0303\u0306\u0308-\u030c\u031b\u0326-\u0328])[{_OPTIONAL}{_ACCENTS}]")
_BASE_LETTERS = str.maketrans("ıłøđðħŧĸŋþ", "iloddhtknp")  # Unicode does not decompose these.
_SMALL_STROKES = str.maketrans("łŁ", "lL")  # Readers overlook this stroke, so `skeleton` drops it.
_LOOK_ALIKES = str.maketrans("I10ĸ", "llok")
_PLACEHOLDERS = ("former member", "탈퇴한 회원")  # Pages show these for a deleted account, in English and Korean.
# Readers would mistake a user with such a word in their name for staff.
RESERVED_WORDS = {
    "admin",
    "administrator",
    "moderator",
    "operator",
    "root",
    "staff",
    "system",
    "관리자",  # administrator
    "운영자",  # operator
    "운영진",  # staff
}


def parse_name(text: str) -> str:
    """Validate a typed name and return its normalized form for display. Raises BadInput if it is not allowed."""
    name = re.sub(" +", " ", unicodedata.normalize("NFKC", text.strip()[:TYPED_MAX])).replace("’", "'")
    # NFKC splits the vowel AM of Thai and Lao, which keyboards and fonts have as one character. So join it again.
    name = name.replace("\u0e4d\u0e32", "\u0e33").replace("\u0ecd\u0eb2", "\u0eb3")
    # The folded name is stored too, so check both lengths. Folding may lengthen a name (ß becomes ss) or shorten it.
    if not all(NAME_MIN <= len(spelling) <= NAME_MAX for spelling in (name, fold(name))):
        raise BadInput("name", f"{NAME_MIN} to {NAME_MAX} characters are needed", "name_length")
    if _FORBIDDEN.search(name) or not SHAPE.fullmatch(_outline(name)) or _has_piled_marks(name):
        problem = "use letters, digits and _ - . ', start each word with a letter, and put (brackets) last"
        raise BadInput("name", problem, "name_letters")
    if _mixes_scripts(name):
        problem = "use one script; only Korean, Chinese and Japanese may be mixed with Latin letters"
        raise BadInput("name", problem, "name_scripts")
    return name


def _outline(name: str) -> str:
    """Return the name with `a` for each letter and its marks and joiners, `0` for each digit, and `.` for punctuation."""
    outline = ""
    for index, character in enumerate(name):
        category = unicodedata.category(character)
        if outline.endswith("a") and (category in ("Mn", "Mc") or _is_needed_joiner(name, index)):
            continue
        if character.isalpha() and (character in _SHARED_LETTERS or script_of(character) != "COMMON"):
            outline += "a"
        elif category == "Nd":
            outline += "0"
        elif character in mentions.NAME_PUNCTUATION or character == "\N{MODIFIER LETTER APOSTROPHE}":
            outline += "."
        else:
            outline += character
    return outline


def _is_needed_joiner(name: str, at: int) -> bool:
    """Whether this is a joiner that changes its neighbours: behind a virama, or within a Persian word (UTS #39, 3.1.1)."""
    before, after = name[at - 1], name[at + 1 : at + 2]
    if name[at] not in _JOINERS:
        return False
    if unicodedata.combining(before) == _VIRAMA_CLASS:
        return True
    is_in_word = after.isalpha() and script_of(before) == script_of(after) == "ARABIC"
    return name[at] == _ZWNJ and is_in_word and before not in _NEVER_JOINING


def _has_piled_marks(name: str) -> bool:
    """Detect too many or repeated combining marks on one letter, which are drawn over each other (UTS #39, 5.4)."""
    marks = "".join(c if unicodedata.category(c) == "Mn" else " " for c in unicodedata.normalize("NFD", name))
    return any(len(pile) > _MARKS_MAX or len(set(pile)) < len(pile) for pile in marks.split())  # A pile is one letter's marks.


def _mixes_scripts(name: str) -> bool:
    scripts = {script_of(character) for character in name if character not in mentions.NAME_PUNCTUATION} - {"COMMON", "INHERITED"}
    # A digit's code point minus its value is the zero of its numeral system. Several zeros mean that systems are mixed.
    zeros = {ord(character) - int(character) for character in name if character.isdecimal()}
    return len(zeros) > 1 or (len(scripts) > 1 and not any(scripts <= mixable for mixable in _MIXABLE))


def could_be_stored(text: str) -> bool:
    """Return whether the text is safe in a database query, which allows neither NUL nor lone surrogates."""
    return not re.search("[\x00\ud800-\udfff]", text)


def is_reserved(name: str) -> bool:
    """Return whether this name is forbidden at sign-up. Only `manage.py tokens` can create such accounts."""
    name = unicodedata.normalize("NFKC", name[:TYPED_MAX])
    # Also check the Latin look-alike of the unfolded name: a letter of another script may look Latin only as a capital.
    spellings = fold(name), "".join(map(prototype_of, name))
    # Check the whole text, its runs of letters (for `admin2`), and its runs of letters and digits (for `r00t`).
    words = [word for text in spellings for word in (text, *re.findall(r"[^\W\d_]+", text), *re.findall(r"[^\W_]+", text))]
    reserved_keys = {_rough(word) for word in (*RESERVED_WORDS, *_PLACEHOLDERS)}
    return not reserved_keys.isdisjoint(map(_rough, words))


def _rough(word: str) -> str:
    """Normalize more coarsely than `skeleton`, so that `adrnin` and `admln` count as `admin`. Only for reserved words."""
    return skeleton(plain(word)).replace("i", "l").replace("rn", "m")


def fold(text: str) -> str:
    """Normalize a name so that spellings that differ only in case or width are equal."""
    return re.sub(" +", " ", mentions.fold(text.strip()[:TYPED_MAX]))


def plain(name: str) -> str:
    """Return the name as people type it in a hurry: in lower case, and without accents, spaces, dots and apostrophes."""
    letters = _NOT_PLAIN.sub("", unicodedata.normalize("NFD", fold(name))).translate(_BASE_LETTERS)
    return unicodedata.normalize("NFC", letters)[:KEY_MAX]


def skeleton(name: str) -> str:
    """Return a key that is equal for look-alike names, such as olga, oIga and 0lga, or ape in Latin and in Cyrillic."""
    letters = _OVERLOOKED.sub("", unicodedata.normalize("NFD", name)).translate(_SMALL_STROKES)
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
