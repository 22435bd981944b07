"""Unicode data for detecting look-alike names (UTS #39): a character's script, and the prototype that it resembles.

The tables are loaded on first use. Names in ASCII and Hangul need neither, so most processes never load them.
"""

import re
from functools import cache

_HANGUL = re.compile("[가-힣\u1100-\u11ff]")
# The table of Unicode 15 has the Cyrillic palochka as an i, although fonts draw it as an l.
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
    from confusable_homoglyphs.utils import load  # noqa: PLC0415 - it imports urllib.request

    # The library lists each pair in both directions, and puts direction marks around right-to-left characters.
    table = {
        source.strip("\u200e"): [entry["c"].strip("\u200e") for entry in entries]
        for source, entries in load("confusables.json").items()
    }
    prototypes = {}
    for source, (target, *others) in table.items():
        # Only a prototype has several partners. In an isolated pair, the longer string, or else the lower, is the prototype.
        is_prototype = others or (len(table.get(target, ())) == 1 and (-len(source), source) < (-len(target), target))
        if len(source) == 1 and not is_prototype:
            # The table maps every m to rn, which `names.skeleton` does not.
            prototypes[source] = target.replace("rn", "m")
    return prototypes | _CORRECTIONS
