"""Parses a search query into phrases that must all occur. The only syntax is quotes; there are no operators.

"Folded" text has no case, accents or punctuation (`text.fold`). A token is a word, a number, a symbol or a "run": text in a
script such as Korean, whose spaces are ignored. Terms are what the index stores: a word's stem, or a run's first syllable, its
syllable pairs and its last syllable. A particle is a Korean grammatical suffix. A phrase's `pattern` serves to highlight it.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from search import english, korean, text

LENGTH_MAX = 200
# Phones and word processors make curly quotes. One that is not closed is punctuation.
_QUOTES = '"\u201c\u201d\u201e\uff02'
_PHRASE = re.compile(rf"[{_QUOTES}]([^{_QUOTES}]*)[{_QUOTES}]|(?P<word>[^\s{_QUOTES}]+)")  # Quoted text, or a bare word.
# A stem and its particle. The stem has one Latin letter (C를) or at least two syllables, since one occurs in too many words.
_WITH_PARTICLE = re.compile(rf"(?P<stem>\W*+(?:[A-Za-z]|\w.+?))(?:{korean.PARTICLE})\W*")


@dataclass(frozen=True)
class Phrase:
    """One word, or several in quotes; `folded` has at least one term.

    `is_whole` says that the phrase is one syllable, which matches only as a word by itself, with or without a particle.
    """

    folded: str
    is_whole: bool = False

    @cached_property
    def tokens(self) -> list[text.Token]:
        """The tokens. The index also has `1,000` as `1000`, with one short neighbour on each side. Use that if it is enough."""
        tokens = text.tokenize(self.folded)
        for start, stop, number in text.grouped_numbers(self.folded, tokens):
            before, after = tokens[:start], tokens[stop:]
            fits = all(len(token.terms) <= text.NEIGHBOUR_MAX and not token.text.isdigit() for token in before + after)
            if fits and len(before) <= 1 and len(after) <= 1:
                return [*before, number, *after]
        return tokens

    @property
    def _is_short(self) -> bool:  # Whether it is one run of a few syllables, for which the index has a single term.
        return self.tokens[0].is_run and self.tokens[0].text == self.folded and len(self.folded) <= korean.SHORT_MAX

    @property
    def terms(self) -> list[str]:
        """The terms to look up. A run's first and last single syllable are dropped, as the text's run may be longer."""
        if self._is_short:
            return [text.short_term(self.folded, is_whole=self.is_whole)]
        terms = [term for token in self.tokens for term in token.terms]
        start = 1 if len(self.tokens[0].terms) > 1 else 0  # Only a run has several terms.
        stop = -1 if len(self.tokens[-1].terms) > 1 else None
        return terms[start:stop]

    @property
    def pattern(self) -> str:
        """A regular expression that finds the phrase in a folded text. It also finds similar words, which `accepts` rejects."""
        if not self._is_short:
            return "[ ,]*+".join(f"({_token_pattern(token)})" for token in self.tokens)  # One group for each token.
        first, rest = self.folded[0], self.folded[1:]
        spaced = " *+".join([f"(?<!{text.UNSPACED}.)", *rest])  # Allows spaces, if `first` starts a word.
        if len(self.folded) < korean.SHORT_MAX:  # One or two syllables must also end a word, apart from a particle.
            spaced += f"(?=(?:{korean.PARTICLE})?(?!{text.UNSPACED}))"
        return f"({first}{spaced})" if self.is_whole else f"({first}(?:{rest}|{spaced}))"

    def accepts(self, match: re.Match[str]) -> bool:
        """Whether a match of `pattern` is an occurrence of the phrase."""
        return all(map(_is_spelling, self.tokens, match.groups()))


def _token_pattern(token: text.Token) -> str:
    """Return a token's regular expression. Lookbehinds follow the first characters, so that `re` can skip ahead to those."""
    word = token.text
    if token.is_run:
        return " *+".join(word)  # The syllables, with any spaces between them.
    if word.isdecimal():
        return "[ ,]{0,3}+".join([rf"{word[0]}(?<!\d.)", *word[1:]]) + r"(?!\d)"  # The digits, with any separators.
    if not word.isalnum():
        return re.escape(word)
    if len(word) == 1:
        return f"{word}(?<!{text.LETTER}.)(?!{text.LETTER})"  # A letter that stands alone.
    # Match every word that begins with the stem, less the final letters that stemming changes (hiking: hike, battery: batteri).
    root = text.stem(word).rstrip("eily") or word[0]
    letter = text.ALPHABETIC if word.isalpha() else text.LETTER
    return f"{root}(?<!{letter}{root}){letter}*+"


def _is_spelling(token: text.Token, matched_text: str) -> bool:
    """Whether the matched text is a form of the token: the same number, the same stem, or the long form of an abbreviation."""
    if token.is_run or matched_text == token.text:
        return True
    if token.text.isdecimal():
        return bool(text.GROUPED_NUMBER.fullmatch(matched_text))
    return text.stem(token.text) in (text.stem(matched_text), english.clipped(matched_text))


def parse(typed: str) -> list[Phrase]:
    """Return the distinct phrases of a query, or none if it has only punctuation."""
    folded = (" ".join(text.fold(quoted or word).split()) for quoted, word in _PHRASE.findall(text.composed(typed)[:LENGTH_MAX]))
    return [Phrase(words) for words in dict.fromkeys(folded) if words]


def without_particles(typed: str) -> str:
    """Return the query with the particles of its Korean words removed: 자전거를 becomes 자전거. Quoted phrases stay."""

    def stem(phrase: re.Match[str]) -> str:
        match = _WITH_PARTICLE.fullmatch(phrase["word"] or "")
        return match["stem"] if match else phrase.group()

    return _PHRASE.sub(stem, text.composed(typed)[:LENGTH_MAX])


def fallbacks(typed: str) -> Iterator[tuple[str, list[Phrase]]]:
    """Yield the queries to try in turn when the typed one finds nothing, each with its phrases.

    Stems of one syllable come last, because many words only look like a syllable with a particle, such as 회의 (meeting).
    """
    shorter = without_particles(typed)
    if (phrases := parse(shorter)) and phrases != parse(typed):
        yield shorter, phrases
    syllables = set()

    def stem(phrase: re.Match[str]) -> str:
        word = text.fold(phrase["word"] or "").strip()
        if len(word) > 1 and korean.is_monosyllable(word):
            syllables.add(word[0])
            return word[0]
        return without_particles(phrase.group())

    shortest = _PHRASE.sub(stem, text.composed(typed)[:LENGTH_MAX])
    if syllables:
        yield shortest, [Phrase(phrase.folded, is_whole=phrase.folded in syllables) for phrase in parse(shortest)]
