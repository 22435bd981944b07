"""The order of matches, at a cost that does not grow with their number.

By relevance, articles that have all phrases in their titles come first, then everything else. Both tiers are read from the
newest on, in blocks, and a block is sorted by how often its texts have the phrases. So paging reaches every match.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from search.engines import Match
from search.entries import PLACE_MAX, Entries, in_title
from search.queries import Phrase
from search.tables import LIVE
from search.text import singular

BLOCK = 100
# Only the beginning of a long text counts.
READ_MAX = 2000
# As in BM25: further occurrences add less and less, and count less in a text that is longer than usual.
SATURATION, LENGTH_WEIGHT, USUAL_LENGTH = 1.2, 0.75, 300
TITLE_WEIGHT = 3


class Cursor(NamedTuple):
    """Where a page begins: behind the first `skipped` of the block whose newest match is at `place`."""

    tier: int = 0
    place: int = PLACE_MAX
    skipped: int = 0


# The place of a match, and the cursor of a page that begins with it.
Ranked = Iterator[tuple[int, Cursor]]


def by_date(match: Match, start: Cursor, limit: int) -> Ranked:
    for place in LIVE.engine.find(replace(match, highest=min(match.highest, start.place)), limit):
        yield place, Cursor(0, place)


def by_relevance(match: Match, phrases: Sequence[Phrase], start: Cursor) -> Ranked:
    """`match.phrases` begins with the terms of `phrases`; its others are filters."""
    titled = [in_title(terms) for terms in match.phrases[: len(phrases)]]
    tiers = [replace(match, phrases=[*titled, *match.phrases[len(phrases) :]]), replace(match, without=titled)]
    words = [singular(word) for phrase in phrases for word in phrase.folded.split()]
    _, highest, skipped = start
    for number, tier in list(enumerate(tiers))[start.tier :]:
        while block := LIVE.engine.find(replace(tier, highest=min(tier.highest, highest)), BLOCK):
            for rank, place in list(enumerate(_best_first(block, words)))[skipped:]:
                yield place, Cursor(number, block[0], rank)
            highest, skipped = block[-1] - 1, 0
            if len(block) < BLOCK:
                break
        highest, skipped = PLACE_MAX, 0


def _best_first(places: list[int], words: Sequence[str]) -> list[int]:
    if len(places) == 1:
        return places
    found = Entries(LIVE).beginnings(places, READ_MAX)
    scored = [(_score(title.lower(), content.lower(), words), place) for place, title, content in found]
    return [place for _, place in sorted(scored, reverse=True)]


def _score(title: str, content: str, words: Sequence[str]) -> float:
    """Counted roughly, which is enough for an order; the engine has found each word at least once."""
    damping = SATURATION * (1 - LENGTH_WEIGHT + LENGTH_WEIGHT * len(content) / USUAL_LENGTH)
    score = 0.0
    for word in words:
        count = content.count(word) or 1
        score += count / (count + damping) + TITLE_WEIGHT * (word in title)
    return score
