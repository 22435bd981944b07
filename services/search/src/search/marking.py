"""Highlights the matches of a search query in a text, and chooses the excerpt that shows most of them. Pure functions."""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate, islice
from typing import NamedTuple

from board_rules.excerpts import ELLIPSIS, LENGTH_MAX, boundary, window

from search.queries import Phrase
from search.text import FOLDING, fold

__all__ = ["ELLIPSIS", "LEADING_CONTEXT_MAX", "MATCHES_MAX", "STARTS_MAX", "STEMMED_MAX", "WORK_MAX", "Marked", "Marker", "Span"]
LEADING_CONTEXT_MAX = 40
MATCHES_MAX = 50  # The most matches of one phrase that are highlighted in a text.
# The most matches, of all phrases together, that are tried as the start of an excerpt. Each is compared with every phrase.
STARTS_MAX = 250
# A bound on the text's length times the query's tokens. With up to eight tokens, even the longest text is searched in full.
WORK_MAX = 8 << 16
STEMMED_MAX = 1000  # The most words of one text that are stemmed to test for a match, for all phrases together.
Span = tuple[int, int]


class Marked(NamedTuple):
    """A text and its highlights. `marks` and `struck` are half-open ranges of characters, each sorted and without overlaps."""

    text: str
    marks: list[Span]
    struck: Sequence[Span] = ()  # What the writer has struck through.


class Marker:
    """Highlights the phrases of one query. Texts must be in Unicode NFC (`text.composed`)."""

    def __init__(self, phrases: Sequence[Phrase]) -> None:
        self._patterns = {phrase: re.compile(phrase.pattern) for phrase in phrases}
        # A long run of unspaced script, such as Korean, counts as one token for every four syllables.
        token_count = max(1, sum(max(len(phrase.terms) // 4, len(phrase.tokens)) for phrase in phrases))
        self._read_max = WORK_MAX // token_count  # How many characters of a text are searched.
        self._tries_max = max(1, STEMMED_MAX // token_count)  # How many regex searches each phrase gets in a text.

    def whole(self, text: str) -> Marked:
        return Marked(text, _merged(self._find(text)))

    def excerpt(self, text: str, struck: Sequence[Span] = ()) -> Marked:
        """Return the earliest window of LENGTH_MAX characters that shows the most phrases, or the beginning if none match."""
        matches = self._find(text)
        starts = sorted(start for spans in matches for start, _ in spans[: STARTS_MAX // len(matches)])
        anchor = max(starts, key=lambda start: sum(_has_one_near(spans, start) for spans in matches), default=0)
        begin = 0
        if anchor > LEADING_CONTEXT_MAX and len(text) > LENGTH_MAX:
            space = text.find(" ", anchor - LEADING_CONTEXT_MAX, anchor)
            begin = boundary(text, space + 1 if space >= 0 else anchor - LEADING_CONTEXT_MAX)  # Goes back to the start of a word.
            if (
                anchor - begin > LENGTH_MAX - LEADING_CONTEXT_MAX
            ):  # The word is too long, as a URL may be. Start inside it, so the match shows.
                begin = anchor - LEADING_CONTEXT_MAX
            elif text[begin] == " ":
                begin += 1
        prefix, part, suffix = window(text, begin)  # Prefix and suffix mark the cuts with an ellipsis.
        end = begin + len(part)
        shift = len(prefix) - begin  # Turns an offset in the text into one in the excerpt.

        def in_excerpt(spans: Sequence[Span]) -> list[Span]:
            return [(max(start, begin) + shift, min(stop, end) + shift) for start, stop in spans if begin < stop and start < end]

        return Marked(prefix + part + suffix, in_excerpt(_merged(matches)), in_excerpt(struck))

    def _spans(self, phrase: Phrase, folded: str) -> Iterator[Span]:
        position = 0
        for _ in range(self._tries_max):
            if not (match := self._patterns[phrase].search(folded, position)):
                return
            position = match.start() + 1
            if phrase.accepts(match):  # The pattern also finds similar words, which this check rejects.
                yield match.span()
                position = match.end()

    def _find(self, text: str) -> list[list[Span]]:
        """Return the ranges in the text at which each phrase occurs."""
        folded = fold(text)[: self._read_max]
        matches = [list(islice(self._spans(phrase, folded), MATCHES_MAX)) for phrase in self._patterns]
        if text.isascii() or not any(matches):
            return matches
        # Map offsets in the folded (normalized) text back: `ß` has become two characters, and invisible ones have vanished.
        ends = list(accumulate(map(len, map(FOLDING.__getitem__, map(ord, text)))))  # Each character's end in the folded text.
        return [[(bisect_right(ends, start), bisect_left(ends, stop) + 1) for start, stop in spans] for spans in matches]


def _has_one_near(spans: Sequence[Span], start: int) -> bool:  # Whether an excerpt from `start` would show a span.
    index = bisect_left(spans, (start, 0))
    return index < len(spans) and spans[index][1] <= start + LENGTH_MAX - LEADING_CONTEXT_MAX


def _merged(matches: Sequence[Sequence[Span]]) -> list[Span]:  # Joins ranges that overlap or touch.
    merged: list[Span] = []
    for start, stop in sorted(span for spans in matches for span in spans):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(stop, merged[-1][1]))
        else:
            merged.append((start, stop))
    return merged
