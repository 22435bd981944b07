"""From a text to its terms: the same for what is written and what is asked for, and for both engines. Pure functions.

Korean puts particles and compounds together without a space, so a run of syllables has a term for each syllable and, between
them, for each pair: `서울에` is `서 서울 울 울에 에`. Consecutive terms then find any part of a run, and none across a space.
Chinese, Japanese and Thai are read the same way. Other words are one term each, and so is a symbol: `C++` is `c + +`.

A change of the terms needs a migration that makes the tables anew: SQLite removes an entry by the terms that it was added with.
"""

import re
import unicodedata
from contextlib import suppress

from board_rules.masks import mask, masked, unmask
from servicekit.rest.normalizing import TooManyMarks, nfc

# Thai, Hangul's letters, Japanese, Chinese, and Hangul's syllables.
_UNSPACED = "\u0e01-\u0e4e\u1100-\u11ff\u3005-\u3007\u3041-\u30ff\u3400-\u9fff\uac00-\ud7ff\uf900-\ufaff\U00020000-\U000323af"
LETTER = rf"[^\W{_UNSPACED}]"
# A run, a word, or a symbol.
PIECE = re.compile(rf"([{_UNSPACED}]+)|({LETTER}+)|(\S)")
# The only ASCII characters in terms, besides letters and digits. All others are punctuation, or Markdown's.
SYMBOLS = "#$%&+<=@"
WORD_MAX = 64
SINGULAR_MIN = 3
FOLDED_MAX = 20_000
# Hangul's fillers, and the selectors that choose how an emoji looks.
_IGNORED = re.compile("[\u115f\u1160\ufe00-\ufe0f]")
_HALF_WIDTH_KANA = re.compile("[\uff66-\uff9d][\uff9e\uff9f]")
# Every pattern is bounded, so that a text is read in linear time.
_LINK = re.compile(r"(!?)\[([^\[\]\n]{0,1000})\]\(([^()\n]{0,2000})\)")
_LINE_MARKS = re.compile(r"^ {0,3}(?:#{1,6}|>{1,9}|[-+*]) ", re.MULTILINE)
_CODE = re.compile(r"(```.*?```|`[^`\n]+`)", re.DOTALL)
_ESCAPE = re.compile(r"\\([!-/:-@\[-`{-~])")
# Only pairs around words: not `2**10`, `홍*동` or `안녕~~`. What stays of a mark separates words, as all punctuation does.
_EMPHASIS = re.compile(r"((?<![*0-9A-Za-z])\*{2,3}|(?<![*\w])\*|(?<![~\w])~~)([^*~\s][^*~\n]{0,500})(?<!\s)\1")
# Marks that pages show, besides those of `mask`: >>> 신청, + 추가, - 3,000원, - 끝 -, *^^* and [속보](종합).
_NO_MARK = re.compile(
    r"^>>+ |^\+ |^([-*]) (?=[0-9]|.{0,200} \1$)|(?<!\*)\*[^\w\s*`]{1,8}\*|\](?=\([^()./#\n]{0,2000}\))", re.MULTILINE
)


class _Folding(dict[int, str]):
    """A table for `str.translate`. Each character is folded by itself, so a place in the result leads back to the text."""

    def __missing__(self, code: int) -> str:
        folded = "".join(map(_kept, unicodedata.normalize("NFKC", unicodedata.normalize("NFKC", chr(code)).casefold())))
        if len(self) < FOLDED_MAX:
            self[code] = folded
        return folded


def _kept(character: str) -> str:
    category = unicodedata.category(character)
    if character.isascii():
        return character if character.isalnum() or character in SYMBOLS else " "
    if category == "Cf" or _IGNORED.match(character):
        return ""
    return " " if category[0] in "PZ" or category in ("Cc", "Cs") else character


FOLDING = _Folding()


def composed(text: str) -> str:
    """In NFC, where that takes linear time."""
    with suppress(TooManyMarks):
        text = nfc(text)
    return _HALF_WIDTH_KANA.sub(lambda found: unicodedata.normalize("NFKC", found[0]), text)


def plain(markdown: str) -> str:
    """What a reader sees of it, roughly, in one line. A picture is its alternative text; a link keeps its address."""
    parts = _CODE.split(_LINE_MARKS.sub("", markdown))
    parts[::2], parts[1::2] = map(_prose, parts[::2]), (code.strip("`") for code in parts[1::2])
    return composed(" ".join("".join(parts).split()))


def shown(markdown: str) -> str:
    """`plain` for an excerpt: with the punctuation of paths and emoticons, which the terms do without."""
    parts = _CODE.split(_NO_MARK.sub(lambda found: masked(found[0]), mask(markdown)))
    parts[::2] = (_ESCAPE.sub(lambda found: masked(found[1]), part) for part in parts[::2])
    return unmask(plain("".join(parts)))


def _prose(markdown: str) -> str:
    text = _LINK.sub(lambda link: f" {link[2]} " if link[1] else f"{link[2]} ({link[3]})", markdown)
    return _ESCAPE.sub(r"\1", _EMPHASIS.sub(r"\2", text))


def fold(text: str) -> str:
    """Of a `composed` text: without case and width, and with spaces for punctuation."""
    return text.translate(FOLDING)


def singular(word: str) -> str:
    """So that `offset` finds `offsets`, and the other way round."""
    return word[:-1] if len(word) > SINGULAR_MIN and word[-1] == "s" and word[-2] != "s" else word


def terms(folded: str) -> list[str]:
    found: list[str] = []
    for run, word, symbol in PIECE.findall(folded):
        if run:
            both = [""] * (2 * len(run) - 1)
            both[::2], both[1::2] = run, map(str.__add__, run, run[1:])
            found += both
        else:
            found.append(symbol or singular(word)[:WORD_MAX])
    return found
