"""Unicode data for detecting look-alike names (UTS #39): a character's script, and the prototype that it resembles.

The tables are loaded on first use. Names in ASCII and Hangul need neither, so most processes never load them.
"""

import re
from functools import cache

_HANGUL = re.compile("[가-힣\u1100-\u11ff]")
# Overrides Unicode 15, which lists the Cyrillic palochka as a look-alike of i, although fonts draw it as an l.
_CORRECTIONS = {"\N{CYRILLIC SMALL LETTER PALOCHKA}": "l"}


def script_of(letter: str) -> str:
    """Return Unicode's name for the script of a letter, mark or digit, such as LATIN, HAN, COMMON or INHERITED."""
    if letter.isascii():
        return "LATIN" if letter.isalpha() else "COMMON"
    if _HANGUL.match(letter):
        return "HANGUL"
    from confusable_homoglyphs import categories  # noqa: PLC0415 - importing it loads its table

    return str(categories.alias(letter))


def prototype_of(character: str) -> str:
    """Return what a character looks like: `a` for the Cyrillic one. ASCII and Hangul stand for themselves."""
    return character if character.isascii() or _HANGUL.match(character) else _prototypes().get(character, character)


@cache
def _prototypes() -> dict[str, str]:
    """Map each confusable character to its prototype, the representative of its group of look-alikes."""
    from confusable_homoglyphs.utils import load  # noqa: PLC0415 - it imports urllib.request

    # Strip the direction marks (U+200E) that the library puts around right-to-left characters.
    table = {
        source.strip("\u200e"): [entry["c"].strip("\u200e") for entry in entries]
        for source, entries in load("confusables.json").items()
    }
    prototypes = {}
    for source, (target, *others) in table.items():
        # The library lists each pair in both directions, so work out which side is the prototype. Only a prototype has several
        # partners. If two strings have only each other, it is the longer one, or else the one with the lower code point.
        is_isolated_pair = len(table.get(target, ())) == 1
        is_prototype = bool(others) or (is_isolated_pair and (-len(source), source) < (-len(target), target))
        if len(source) == 1 and not is_prototype:
            prototypes[source] = target.replace("rn", "m")  # Unicode's prototype of m is rn, but here ASCII stands for itself.
    return prototypes | _CORRECTIONS
