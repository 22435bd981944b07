"""What somebody has typed, as phrases that must all occur. There are no operators: whatever is typed is text. Pure functions."""

import re
from dataclasses import dataclass

from search import text

LENGTH_MAX = 200
# Phones and word processors make curly quotes. One that is not closed is punctuation.
_QUOTES = '"\u201c\u201d\u201e\uff02'
_PHRASE = re.compile(rf"[{_QUOTES}]([^{_QUOTES}]*)[{_QUOTES}]|([^\s{_QUOTES}]+)")
# Those that say where, whence or with whom may have one more behind them: 서울에서는.
_PARTICLE = (
    "(?:에게서|한테서|에게|한테|께서|께|에서|에|으로|(?<!으)로|부터|까지|처럼|보다|마다|이랑|랑|하고|와|과)(?:부터|[는은도만의])?"
    "|이라고|라고|이란|이나|조차|마저|밖에|[은는이가을를의도만]"
)
# A stem keeps two syllables, since one is a part of too many words. A Latin letter is found whole: C를.
_WITH_PARTICLE = re.compile(rf"(\W*+(?:[A-Za-z]|\w.+?))(?:{_PARTICLE})\W*")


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


def without_particles(typed: str) -> str:
    """The query with the stems of its Korean words: `자전거를` is `자전거`. What is in quotes stays."""

    def stem(phrase: re.Match[str]) -> str:
        found = _WITH_PARTICLE.fullmatch(phrase[2] or "")
        return found[1] if found else phrase[0]

    return _PHRASE.sub(stem, text.composed(typed)[:LENGTH_MAX])
