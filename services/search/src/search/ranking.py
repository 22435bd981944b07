"""The order of matches, at a cost that does not grow with their number.

By relevance, articles that have all phrases in their titles come first, then everything else. Both tiers are read from the
newest on, in blocks, and a block is sorted by how often its texts have the phrases. So paging reaches every match.
Matches that fit into one block need no tiers.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from servicekit.rest.pagination import PAGE_SIZE_MAX

from search.engines import Match
from search.entries import PLACE_MAX, Entries, in_title
from search.queries import Phrase
from search.tables import LIVE
from search.text import fold, singular

BLOCK = PAGE_SIZE_MAX
TITLES, OTHERS, ALL = range(3)
# Only the beginning of a long text counts.
READ_MAX = 2000
# As in BM25: further occurrences add less and less, and count less in a text that is longer than usual.
SATURATION, LENGTH_WEIGHT, USUAL_LENGTH = 1.2, 0.75, 300
TITLE_WEIGHT = 3


class Cursor(NamedTuple):
    """Where a page begins: behind the first `skipped` of the block whose newest match is at `place`."""

    tier: int
    place: int
    skipped: int = 0


# The place of a match, and the cursor of a page that begins with it.
Ranked = Iterator[tuple[int, Cursor]]


def newest(match: Match) -> list[int]:
    """One more than a block, if there are so many: enough to count, and to begin either order."""
    return LIVE.engine.find(match, BLOCK + 1)


def by_date(match: Match, first: list[int], start: Cursor | None) -> Ranked:
    """`first`: what `newest` has returned. Enough for the largest page."""
    for place in first if start is None else newest(replace(match, highest=min(match.highest, start.place))):
        yield place, Cursor(ALL, place)


def by_relevance(match: Match, phrases: Sequence[Phrase], first: list[int], start: Cursor | None) -> Ranked:
    """`match.phrases` begins with the terms of `phrases`; its others are filters."""
    words = [singular(word) for phrase in phrases for word in phrase.folded.split()]
    if start is None and len(first) <= BLOCK:
        yield from _sorted(first, ALL, words)
        return
    titled = [in_title(terms) for terms in match.phrases[: len(phrases)]]
    tiers = {
        TITLES: replace(match, phrases=[*titled, *match.phrases[len(phrases) :]]),
        OTHERS: replace(match, without=titled),
        ALL: match,
    }
    begun, highest, skipped = start or Cursor(TITLES, PLACE_MAX)
    for tier in (TITLES, OTHERS) if begun == TITLES else (begun,):
        while block := LIVE.engine.find(replace(tiers[tier], highest=min(match.highest, highest)), BLOCK):
            yield from islice(_sorted(block, tier, words), skipped, None)
            highest, skipped = block[-1] - 1, 0
            if len(block) < BLOCK:
                break
        highest, skipped = PLACE_MAX, 0


def _sorted(block: list[int], tier: int, words: Sequence[str]) -> Ranked:
    found = Entries(LIVE).beginnings(block, READ_MAX) if block else []
    scored = sorted(((_score(fold(title), content.lower(), words), place) for place, title, content in found), reverse=True)
    for rank, (_, place) in enumerate(scored):
        yield place, Cursor(tier, block[0], rank)


def _score(title: str, content: str, words: Sequence[str]) -> float:
    """Counted roughly, which is enough for an order; the engine has found each word at least once."""
    damping = SATURATION * (1 - LENGTH_WEIGHT + LENGTH_WEIGHT * len(content) / USUAL_LENGTH)
    score = 0.0
    for word in words:
        count = content.count(word) or 1
        score += count / (count + damping) + TITLE_WEIGHT * (word in title)
    return score
