"""Validates a user name that somebody has typed (Unicode UTS #39, ADR 0116). A "mark" is a combining character.

`name_keys` has the keys by which names are compared, and `reserved_names` the names that nobody may sign up with.
"""

import re
import unicodedata

from board_rules import mentions
from servicekit.rest.problems import BadInput

from board_web.accounts import code_points
from board_web.accounts.name_keys import TYPED_MAX, fold
from board_web.accounts.unicode_tables import script_of

NAME_MIN, NAME_MAX = mentions.NAME_MIN, mentions.NAME_MAX
_LETTERS = f"{mentions.LATIN_LETTERS}가-힣"
# Words that begin with a letter, and an optional suffix in brackets. So no name can be `user 7`, which pages show for an author
# without an account. The letters and digits of other scripts are checked as if they were `a` and `0` (`_outline`).
SHAPE = re.compile(rf"[{_LETTERS}](?:[{_LETTERS}0-9_.'-]| [{_LETTERS}])*(?: ?\([{_LETTERS}0-9](?: ?[{_LETTERS}0-9])*\))?")
# A reader cannot see these, or cannot tell them from other characters.
_DECEPTIVE = code_points.INVISIBLE_MARKS + code_points.OVERLAID_STROKES + code_points.HANGUL_JAMO
# An @mention of the name would end at any of these.
_UNMENTIONABLE = (
    code_points.MARKS_FOR_SYMBOLS
    + code_points.LETTERLIKE_SYMBOLS
    + code_points.NUMBER_FORMS
    + code_points.CJK_TONE_MARKS
    + code_points.HALF_MARKS
    + code_points.HISTORIC_MARKS
)
_FORBIDDEN = re.compile(f"[{_DECEPTIVE}{_UNMENTIONABLE}]")
# The only letters of Unicode's script COMMON that are allowed.
_SHARED_LETTERS = code_points.KANA_LONG_VOWEL + code_points.OKINA
_JOINERS = code_points.ZERO_WIDTH_NON_JOINER, code_points.ZERO_WIDTH_JOINER
# These Arabic letters never join the next one. A non-joiner after them would be invisible, so it is rejected.
_NEVER_JOINING = "ءآأؤإاةدذرزژوۀ"
_VIRAMA_CLASS = 9  # The combining class of the virama, the sign that suppresses a vowel in Indic scripts.
_MARKS_MAX = 4  # On one letter.
# "Highly restrictive" in UTS #39: a name has one script, or one of these sets.
_MIXABLE = {"LATIN", "HAN", "HIRAGANA", "KATAKANA"}, {"LATIN", "HAN", "BOPOMOFO"}, {"LATIN", "HAN", "HANGUL"}


def parse_name(text: str) -> str:
    """Validate a typed name and return its normalized form for display. Raises BadInput if it is not allowed."""
    name = re.sub(" +", " ", unicodedata.normalize("NFKC", text.strip()[:TYPED_MAX])).replace("’", "'")
    # NFKC splits the vowel AM of Thai and Lao, which keyboards and fonts have as one character. So join it again.
    name = name.replace("\N{THAI CHARACTER NIKHAHIT}\N{THAI CHARACTER SARA AA}", "\N{THAI CHARACTER SARA AM}")
    name = name.replace("\N{LAO NIGGAHITA}\N{LAO VOWEL SIGN AA}", "\N{LAO VOWEL SIGN AM}")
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
    return name[at] == code_points.ZERO_WIDTH_NON_JOINER and is_in_word and before not in _NEVER_JOINING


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
