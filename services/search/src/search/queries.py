"""Parses a search query into phrases that must all occur. The only syntax is quotes; there are no operators.

"Folded" text is normalized by `text.fold`. A "run" is text in a script that is indexed by syllable pairs, such as Korean, and a
particle is a Korean grammatical suffix.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from search import english, korean, text

LENGTH_MAX = 200
# Phones and word processors make curly quotes. One that is not closed is punctuation.
_QUOTES = '"\u201c\u201d\u201e\uff02'
_PHRASE = re.compile(rf"[{_QUOTES}]([^{_QUOTES}]*)[{_QUOTES}]|([^\s{_QUOTES}]+)")
# A stem keeps at least two syllables, since a single one occurs in too many words. A single Latin letter is allowed: C를.
_WITH_PARTICLE = re.compile(rf"(\W*+(?:[A-Za-z]|\w.+?))(?:{korean.PARTICLE})\W*")


@dataclass(frozen=True)
class Phrase:
    """One word, or several in quotes; `folded` has at least one term.

    `is_whole` says that it is a syllable which must be a word by itself, with any particle or none.
    """

    folded: str
    is_whole: bool = False

    @cached_property
    def tokens(self) -> list[text.Token]:
        """The tokens. A number loses its separators, unless the phrase has more context than the index keeps with it."""
        found = text.tokenize(self.folded)
        for first, stop, number in text.grouped_numbers(self.folded, found):
            before, after = found[:first], found[stop:]
            fits = all(len(token.terms) <= text.NEIGHBOUR_MAX and not token.text.isdigit() for token in before + after)
            if fits and len(before) <= 1 and len(after) <= 1:
                return [*before, number, *after]
        return found

    @property
    def _is_short(self) -> bool:
        return self.tokens[0].is_run and self.tokens[0].text == self.folded and len(self.folded) <= korean.SHORT_MAX

    @property
    def terms(self) -> list[str]:
        """The terms to look up. A run's first and last single syllable are dropped, because it may continue in the text."""
        if self._is_short:
            return [text.short_term(self.folded, is_whole=self.is_whole)]
        found = [term for token in self.tokens for term in token.terms]
        return found[len(self.tokens[0].terms) > 1 : len(found) - (len(self.tokens[-1].terms) > 1)]

    @property
    def pattern(self) -> str:
        """A regular expression that finds the phrase in a folded text. It also finds similar words, which `accepts` rejects."""
        if not self._is_short:
            return "[ ,]*+".join(f"({_token_pattern(token)})" for token in self.tokens)
        first, rest = self.folded[0], self.folded[1:]
        spaced = " *+".join([f"(?<!{text.UNSPACED}.)", *rest])
        if len(self.folded) < korean.SHORT_MAX:
            spaced += f"(?=(?:{korean.PARTICLE})?(?!{text.UNSPACED}))"
        return f"({first}{spaced})" if self.is_whole else f"({first}(?:{rest}|{spaced}))"

    def accepts(self, match: re.Match[str]) -> bool:
        """Whether a match of `pattern` is an occurrence of the phrase."""
        return all(map(_is_spelling, self.tokens, match.groups()))


def _token_pattern(token: text.Token) -> str:
    """Return a token's regular expression. Lookbehinds follow the first characters, so that `re` can skip ahead to those."""
    word = token.text
    if token.is_run:
        return " *+".join(word)
    if word.isdecimal():
        return "[ ,]{0,3}+".join([rf"{word[0]}(?<!\d.)", *word[1:]]) + r"(?!\d)"
    if not word.isalnum():
        return re.escape(word)
    if len(word) == 1:
        return f"{word}(?<!{text.LETTER}.)(?!{text.LETTER})"
    # Stemming changes only these letters at the end of what it keeps: `hiking` is `hike`, and `battery` is `batteri`.
    root = text.stem(word).rstrip("eily") or word[0]
    letter = text.ALPHABETIC if word.isalpha() else text.LETTER
    return f"{root}(?<!{letter}{root}){letter}*+"


def _is_spelling(token: text.Token, found: str) -> bool:
    if token.is_run or found == token.text:
        return True
    if token.text.isdecimal():
        return bool(text.GROUPED_NUMBER.fullmatch(found))
    return text.stem(token.text) in (text.stem(found), english.clipped(found))


def parse(typed: str) -> list[Phrase]:
    """Return the distinct phrases of a query, or none if it has only punctuation."""
    folded = (" ".join(text.fold(quoted or word).split()) for quoted, word in _PHRASE.findall(text.composed(typed)[:LENGTH_MAX]))
    return [Phrase(words) for words in dict.fromkeys(folded) if words]


def without_particles(typed: str) -> str:
    """Return the query with the particles of its Korean words removed: `자전거를` becomes `자전거`. Quoted phrases stay."""

    def stem(phrase: re.Match[str]) -> str:
        found = _WITH_PARTICLE.fullmatch(phrase[2] or "")
        return found[1] if found else phrase[0]

    return _PHRASE.sub(stem, text.composed(typed)[:LENGTH_MAX])


def fallbacks(typed: str) -> Iterator[tuple[str, list[Phrase]]]:
    """Yield the queries to try in turn when the typed one finds nothing, each with its phrases.

    Stems of one syllable come last, because many words only look like a syllable with a particle, such as 회의.
    """
    shorter = without_particles(typed)
    if (phrases := parse(shorter)) and phrases != parse(typed):
        yield shorter, phrases
    syllables = set()

    def stem(phrase: re.Match[str]) -> str:
        word = text.fold(phrase[2] or "").strip()
        if len(word) > 1 and korean.is_monosyllable(word):
            syllables.add(word[0])
            return word[0]
        return without_particles(phrase[0])

    shortest = _PHRASE.sub(stem, text.composed(typed)[:LENGTH_MAX])
    if syllables:
        yield shortest, [Phrase(phrase.folded, is_whole=phrase.folded in syllables) for phrase in parse(shortest)]
