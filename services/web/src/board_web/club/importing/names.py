"""Decides which of the names that wrote from one address are those of the member who has confirmed it.

An address may be a family's, or pass from one secretary to the next. A doubtful name goes to nobody, and staff settle it.
"""

import re
import unicodedata
from itertools import combinations

NAMELESS_END = "…"  # A sender without a name is shown as two letters of the address and this.


def own_names(member_name: str, names: set[str]) -> set[str]:
    """Return those of an address's names whose texts the member gets."""
    named = {name for name in names if not name.endswith(NAMELESS_END)}
    if _are_one_person(named) and not any(_is_somebody_else(name, member_name) for name in named):
        return names
    own = set()
    for name in named:
        # "I. Park" is doubtful if the address has both an Ivy Park and an Ian Park.
        candidates = {other for other in named if agree(other, name) or agree(other, member_name)}
        if _words(name) == _words(member_name) or _are_one_person({member_name, name, *candidates}):
            own.add(name)
    return own


def agree(first: str, second: str) -> bool:
    """Return whether one name may be a form of the other, as "Park, Ivy", "I. Park" and "ivy" are of "Ivy Park"."""
    first_words = _words(first)
    second_words = _words(second)
    if not first_words or not second_words:
        return False
    if "".join(_word_list(first)) == "".join(_word_list(second)):  # Only the spaces differ.
        return True
    return _abbreviates(first_words, second_words) or _abbreviates(second_words, first_words)


def _are_one_person(names: set[str]) -> bool:
    return all(agree(first, second) for first, second in combinations(names, 2))


def _is_somebody_else(name: str, member_name: str) -> bool:
    """Only full names can contradict each other, because an account's name of one word is often a nickname."""
    return len(_words(name)) > 1 and len(_words(member_name)) > 1 and not agree(name, member_name)


def _abbreviates(short: set[str], full: set[str]) -> bool:
    initials = {word[0] for word in full - short}
    return short <= full | initials


def _words(name: str) -> set[str]:
    return set(_word_list(name))


def _word_list(name: str) -> list[str]:
    """Return a name's words in lower case, without accents and punctuation."""
    decomposed = unicodedata.normalize("NFKD", name.casefold())
    unaccented = "".join(character for character in decomposed if not unicodedata.combining(character))
    return re.findall(r"[^\W_]+", unicodedata.normalize("NFC", unaccented))
