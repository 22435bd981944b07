"""The beginning of a text, for lists: the same in every service that shows one."""

import re
import unicodedata

LENGTH_MAX = 200
# White space is left out, so more is read than shown; of a long text not all.
READ_MAX = 4 * LENGTH_MAX
# Characters of one emoji.
SEQUENCE_MAX = 16
# The joiner, skin tones, and the tags of a region's flag. A country's flag is two letters.
_JOINS = re.compile("[\u200d\U0001f3fb-\U0001f3ff\U000e0020-\U000e007f]")
_FLAG_LETTERS = "".join(map(chr, range(0x1F1E6, 0x1F200)))


def excerpt(text: str) -> str:
    """The first 200 characters, in one line; fewer where that would cut an emoji or an accent from its letter."""
    line, end = " ".join(text[:READ_MAX].split()), LENGTH_MAX
    while LENGTH_MAX - SEQUENCE_MAX < end < len(line) and _is_joined(line[:end], line[end]):
        end -= 1
    return line[:end].rstrip()


def _is_joined(before: str, character: str) -> bool:
    if character in _FLAG_LETTERS:
        return (len(before) - len(before.rstrip(_FLAG_LETTERS))) % 2 == 1
    return before.endswith("\u200d") or bool(_JOINS.match(character)) or unicodedata.category(character).startswith("M")
