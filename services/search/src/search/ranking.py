"""The order of matches, at a cost that does not grow with their number.

By relevance, articles that have all phrases in their titles come first, then everything else. Both tiers are read from the
newest on, in blocks, and a block is sorted by how often its texts have the phrases. So paging reaches every match.
Matches that fit into one block need no tiers. A scan that was cut (see `scanning`) ends its block and the page.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from servicekit.rest.pagination import PAGE_SIZE_MAX

from search.engines import Match
from search.entries import PLACE_MAX, Entries, in_title
from search.queries import Phrase
from search.scanning import Scan, scan
from search.tables import LIVE
from search.text import fold, stem

BLOCK = PAGE_SIZE_MAX
TITLES, OTHERS, ALL = range(3)
# Only the beginning of a long text counts.
READ_MAX = 2000
# As in BM25: further occurrences add less and less, and count less in a text that is longer than usual.
SATURATION, LENGTH_WEIGHT, USUAL_LENGTH = 1.2, 0.75, 300
TITLE_WEIGHT = 3


class Cursor(NamedTuple):
    """Where a page begins: behind the first `skipped` of the block whose scan starts at `place`."""

    tier: int
    place: int
    skipped: int = 0


# The place of a match, and the cursor of a page that begins with it. A last item without a place continues a cut scan.
Ranked = Iterator[tuple[int | None, Cursor]]


def newest(match: Match) -> Scan:
    """One more than a block, if there are so many: enough to count, and to begin either order."""
    return scan(LIVE.engine, match, BLOCK + 1)


def by_date(match: Match, first: Scan, start: Cursor | None) -> Ranked:
    """`first`: what `newest` has returned. Enough for the largest page."""
    found = first if start is None else newest(replace(match, highest=min(match.highest, start.place)))
    for place in found.places:
        yield place, Cursor(ALL, place)
    if found.resume_at is not None:
        yield None, Cursor(ALL, found.resume_at)


def by_relevance(match: Match, phrases: Sequence[Phrase], first: Scan, start: Cursor | None) -> Ranked:
    """`match.phrases` begins with the terms of `phrases`; its others are filters."""
    words = [_root(word) for phrase in phrases for word in phrase.folded.replace(",", "").split()]
    if start is None and len(first.places) <= BLOCK:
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
        while True:
            block = scan(LIVE.engine, replace(tiers[tier], highest=min(match.highest, highest)), BLOCK)
            if start is None and (tier, highest) == (TITLES, PLACE_MAX) and block.has_no_match:
                # No title matches, so the other tier begins with what the first scan has found.
                yield from _sorted(first._replace(places=first.places[:BLOCK]), OTHERS, words)
                yield from by_relevance(match, phrases, first, Cursor(OTHERS, first.places[BLOCK]))
                return
            yield from _sorted(block, tier, words, skipped)
            if block.resume_at is not None:
                return
            if len(block.places) < BLOCK:
                break
            highest, skipped = block.places[-1] - 1, 0
        highest, skipped = PLACE_MAX, 0


def _sorted(block: Scan, tier: int, words: Sequence[str], skipped: int = 0) -> Ranked:
    found = Entries(LIVE).beginnings(block.places, READ_MAX) if block.places else []
    scored = sorted(((_score(fold(title), content.lower(), words), place) for place, title, content in found), reverse=True)
    for rank, (_, place) in islice(enumerate(scored), skipped, None):
        yield place, Cursor(tier, block.start, rank)
    if block.resume_at is not None:
        yield None, Cursor(tier, block.resume_at)


def _score(title: str, content: str, words: Sequence[str]) -> float:
    """Counted roughly, which is enough for an order; the engine has found each word at least once."""
    damping = SATURATION * (1 - LENGTH_WEIGHT + LENGTH_WEIGHT * len(content) / USUAL_LENGTH)
    score, unspaced = 0.0, title.replace(" ", "").replace(",", "")
    for word in words:
        count = content.count(word) or 1
        is_in_title = word in title or (len(word) > 2 and not word.islower() and word in unspaced)
        score += count / (count + damping) + TITLE_WEIGHT * is_in_title
    return score


def _root(word: str) -> str:
    """Return how the forms of a word begin. A stem may end in a letter that they lack: `batteri`."""
    found = stem(word)
    return found if word.startswith(found) else found[:-1]
