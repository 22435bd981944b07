"""What somebody has typed, as phrases that must all occur. There are no operators: whatever is typed is text. Pure functions."""

import re
from dataclasses import dataclass

from search import text

LENGTH_MAX = 200
# Phones and word processors make curly quotes. One that is not closed is punctuation.
_QUOTES = '"\u201c\u201d\u201e\uff02'
_PHRASE = re.compile(rf"[{_QUOTES}]([^{_QUOTES}]*)[{_QUOTES}]|([^\s{_QUOTES}]+)")


@dataclass(frozen=True)
class Phrase:
    """One word, or several in quotes; `folded` has at least one term."""

    folded: str

    @property
    def terms(self) -> list[str]:
        """Without the syllables at its ends that a pair implies: they are common, and would only cost time."""
        found, pieces = text.terms(self.folded), text.PIECE.findall(self.folded)
        return found[len(pieces[0][0]) > 1 : len(found) - (len(pieces[-1][0]) > 1)]

    @property
    def pattern(self) -> str:
        """A regular expression that finds it in a folded text."""
        pieces = text.PIECE.findall(self.folded)
        return " *".join(_word_pattern(word) if word else re.escape(run or symbol) for run, word, symbol in pieces)


def _word_pattern(word: str) -> str:
    stem = text.singular(word)
    # Looking back only behind the word lets the search skip ahead to it.
    return rf"{stem}(?<!{text.LETTER}{stem}){'s?' if text.singular(f'{stem}s') == stem else ''}(?!{text.LETTER})"


def parse(typed: str) -> list[Phrase]:
    """Each phrase once; none when there is nothing but punctuation."""
    folded = (" ".join(text.fold(quoted or word).split()) for quoted, word in _PHRASE.findall(text.composed(typed)[:LENGTH_MAX]))
    return [Phrase(one) for one in dict.fromkeys(folded) if one]
