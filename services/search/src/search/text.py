"""Normalizes and tokenizes texts and queries into the terms of the search index. Pure functions.

Korean spacing varies, so a run of syllables is read without its spaces. Its terms are its first syllable, its bigrams, and then
its last syllable: `정기 모임` is `정 정기 기모 모임 임`. Chinese, Japanese and Thai are read the same way. Other words are one
term each, and so is a symbol: `C++` is `c + +`. After a text's terms come its variants: extra terms for Korean words of up to
three syllables, for abbreviations, and for numbers without their separators (ADR 0057).
The texts must be plain ones; `markdown` removes the syntax of a post first.

A change of the terms needs a new format version (`tables.SHAPE`), because SQLite removes a text by the terms it was added with.
"""

import re
import unicodedata
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from servicekit.rest.normalizing import TooManyMarks, nfc

from search import english, korean

# Thai, Hangul's letters, Japanese, Chinese, and Hangul's syllables.
_UNSPACED = "\u0e01-\u0e4e\u1100-\u11ff\u3005-\u3007\u3041-\u30ff\u3400-\u9fff\uac00-\ud7ff\uf900-\ufaff\U00020000-\U000323af"
LETTER = rf"[^\W{_UNSPACED}]"
ALPHABETIC = rf"[^\W\d{_UNSPACED}]"
UNSPACED = f"[{_UNSPACED}]"
# Group 1 is a run (characters of the scripts above, with any spaces between them), 2 is another word, and 3 is a symbol.
PIECE = re.compile(rf"({UNSPACED}++(?: ++{UNSPACED}++)*)|({LETTER}+)|([^\s,])")
# Splits `iphone15pro` and `10km` into letters, number and letters. `s3` and a hash do not match, and stay one word.
_WORDS_AND_NUMBER = re.compile(r"([a-z]{2,})?([0-9]+)([a-z]{2,})?")
_OTHER_COMMA = re.compile(r",(?:(?<![0-9],)|(?![0-9]{3}(?![0-9])))")  # A comma that is not a thousands separator.
# Either an amount (`1,000` or `1 000`), or at least seven digits in groups (a phone number, a date). Not `3.5` or `12:30`.
GROUPED_NUMBER = re.compile(r"(?<!,)[0-9]{1,3}(?:,[0-9]{3}| 000)+|(?=(?: *[0-9]){7})(?<!,)[0-9]{1,12}(?: {1,3}[0-9]{2,12})+")
GROUPS_MAX = 5  # The most groups of digits that are joined into one number.
# The variant of a number includes up to this many terms of the token on each side, so that a phrase with the number matches.
NEIGHBOUR_MAX = 8
# This term stands between two variants, so that no phrase spans them. It also begins the term of a short word.
BREAK = "|"
# Variants are cut off at this size: PostgreSQL allows 1 MB of distinct terms for a text, and its own terms may need half of that.
VARIANT_BYTES_MAX = 450_000
# The only ASCII characters in terms, besides letters and digits. All others count as punctuation, and become spaces.
SYMBOLS = "#$%&+<=@"
WORD_MAX = 64  # Longer words are truncated.
FOLDED_MAX = 20_000  # The most characters that the table FOLDING caches.
# Accents, Hangul's fillers, and the selectors that choose how an emoji looks.
_IGNORED = re.compile("[\u0300-\u036f\u115f\u1160\ufe00-\ufe0f]")
_LATIN_OR_GREEK = re.compile("[\u00c0-\u024f\u0386-\u03ce\u1e00-\u1fff]")
_BASE_LETTERS = {"ø": "o", "ł": "l", "đ": "d", "\u0131": "i", "æ": "ae", "œ": "oe"}  # Unicode does not decompose these.
_HALF_WIDTH_KANA = re.compile("[\uff66-\uff9d][\uff9e\uff9f]")  # A kana and its voicing mark, which only NFKC joins.


class _Folding(dict[int, str]):
    """A lazy table for `str.translate`. Each character is folded by itself, so offsets can be mapped back to the text."""

    def __missing__(self, code: int) -> str:
        folded = "".join(map(_fold_character, unicodedata.normalize("NFKC", unicodedata.normalize("NFKC", chr(code)).casefold())))
        if len(self) < FOLDED_MAX:
            self[code] = folded
        return folded


def _fold_character(character: str) -> str:
    """A letter loses its accent, punctuation becomes a space, and an invisible character vanishes."""
    category = unicodedata.category(character)
    if character.isascii():
        return character if character.isalnum() or character in f"{SYMBOLS}," else " "
    if _LATIN_OR_GREEK.match(character):
        base = unicodedata.normalize("NFD", character)[0]
        return _BASE_LETTERS.get(base, base)
    if category == "Cf" or _IGNORED.match(character):
        return ""
    return " " if category[0] in "PZ" or category in ("Cc", "Cs") else character


FOLDING = _Folding()


def composed(text: str) -> str:
    """Return the text in Unicode NFC, unless it has so many combining marks that this would not take linear time."""
    with suppress(TooManyMarks):
        text = nfc(text)
    return _HALF_WIDTH_KANA.sub(lambda match: unicodedata.normalize("NFKC", match[0]), text)


def fold(text: str) -> str:
    """Remove case, width and accents from a `composed` text, and replace punctuation by spaces, except thousands separators."""
    return _OTHER_COMMA.sub(" ", text.translate(FOLDING))


class Token(NamedTuple):
    """A word, a number, a symbol, or a run without its spaces, and where it is in the folded text."""

    text: str
    start: int
    end: int
    is_run: bool = False

    @property
    def terms(self) -> list[str]:
        if not self.is_run:
            return [stem(self.text)]
        run = self.text  # Its terms are the first character, each pair of neighbours, and the last character.
        return [run[0], *map(str.__add__, run, run[1:]), run[-1]] if len(run) > 1 else [run]


def stem(word: str) -> str:
    return english.stem(word[:WORD_MAX])


def tokenize(folded: str) -> list[Token]:
    tokens: list[Token] = []
    for piece in PIECE.finditer(folded):
        if run := piece[1]:
            tokens.append(Token(run.replace(" ", ""), *piece.span(), is_run=True))
        elif not piece[0].isalpha() and (parts := _WORDS_AND_NUMBER.fullmatch(folded, *piece.span())):
            tokens += (Token(parts[group], *parts.span(group)) for group in (1, 2, 3) if parts[group])
        else:
            tokens.append(Token(piece[0], *piece.span()))
    return tokens


def grouped_numbers(folded: str, tokens: Sequence[Token]) -> Iterator[tuple[int, int, Token]]:
    """Yield the start and the stop of each slice of tokens that can be read as one number, and that number."""
    for start, token in enumerate(tokens):
        if not token.text.isdigit():
            continue
        digits = token.text
        for stop, last in enumerate(tokens[start + 1 : start + GROUPS_MAX], start + 2):  # `stop` is the index after `last`.
            if not last.text.isdigit():
                break
            digits += last.text
            if GROUPED_NUMBER.fullmatch(folded, token.start, last.end) and not folded.startswith(",", last.end):
                yield start, stop, Token(digits, token.start, last.end)


def short_term(syllables: str, *, is_whole: bool = False) -> str:
    """Return the term of a short Korean word: `|책`, or `|책|` if `is_whole` says that it is no part of a longer word."""
    return BREAK + syllables + BREAK * is_whole


def _variants(folded: str, tokens: Sequence[Token]) -> Iterator[str]:
    """Yield the variants by which a text is also found, each as its terms joined by spaces."""
    for token in tokens:
        if token.is_run:
            words = folded[token.start : token.end].split()
            yield from map(short_term, korean.short_words(words))
            yield from (short_term(word[0], is_whole=True) for word in words if korean.is_monosyllable(word))
        elif abbreviation := english.clipped(token.text):  # `photo` for `photography`.
            yield f"{BREAK} {abbreviation}"
    for start, stop, number in grouped_numbers(folded, tokens):
        terms_before = tokens[start - 1].terms[-NEIGHBOUR_MAX:] if start else []
        terms_after = tokens[stop].terms[:NEIGHBOUR_MAX] if stop < len(tokens) else []
        yield " ".join([BREAK, *terms_before, *number.terms, *terms_after])


def terms(folded: str) -> list[str]:
    """Return the terms that a text is indexed with: those of its tokens in order, and then its variants."""
    tokens = tokenize(folded)
    variants = " ".join(dict.fromkeys(_variants(folded, tokens))).encode()
    if len(variants) > VARIANT_BYTES_MAX:
        variants = variants[: variants.rindex(b" ", 0, VARIANT_BYTES_MAX)]
    return [term for token in tokens for term in token.terms] + variants.decode().split()
