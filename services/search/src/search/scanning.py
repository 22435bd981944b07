"""Finds the matches of a search query, with a bound on the number of texts that are checked for word order.

An index finds candidates, which are the texts that have all terms. A phrase of common words has nearly every text as a candidate,
and perhaps no match. So a scan stops after CANDIDATES_MAX of them, and says where the next scan continues.
Texts that the reader may not see are dropped here too, so that no count, order or suggestion depends on them.
"""

from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from search.engines import Engine, Match

CANDIDATES_MAX = 5000
# Candidates are read in batches that grow by this factor. The first is small, as nearly all candidates of a Korean word match.
BATCH_GROWTH = 4


class Scan(NamedTuple):
    """The `places` (numbers in the index) of matches, newest first. A scan from `start` finds the same ones after later writes.

    `resume_at` is the first unchecked candidate if the scan was cut off at CANDIDATES_MAX, and otherwise None.
    """

    places: list[int]
    start: int = 0
    resume_at: int | None = None

    @property
    def has_no_match(self) -> bool:
        """Whether it is certain that nothing matches."""
        return not self.places and self.resume_at is None


def scan(engine: Engine, match: Match, limit: int) -> Scan:
    """Return the newest `limit` matches. There are fewer only if no more exist, or if the scan was cut off."""
    is_exact = all(len(terms) == 1 for terms in match.phrases)  # Single terms have no order, so every candidate matches.
    if is_exact and match.keep is None:  # `keep` drops the texts that the reader may not see.
        places = engine.find(match, limit)
        return Scan(places, max(places, default=0))
    places = []
    start = 0  # The highest candidate. A scan that is cut off reports it, because it may have no match to start from.
    budget = CANDIDATES_MAX
    size = limit + limit // 4  # A quarter more than needed, because some candidates do not match.
    while budget:
        size = min(size, budget)  # One more than `size` is fetched, to learn where the next batch begins.
        batch = [(place, True) for place in engine.find(match, size + 1)] if is_exact else engine.candidates(match, size + 1)
        matches = [place for place, is_match in batch[:size] if is_match]
        places += matches if match.keep is None else islice(match.keep(matches), limit - len(places))
        if len(places) >= limit or len(batch) <= size:
            return Scan(places[:limit], max(places, default=0))
        (highest_place, _), (next_place, _) = batch[0], batch[size]
        start = max(start, highest_place)
        match = replace(match, highest=next_place)
        budget -= size
        size *= BATCH_GROWTH
    return Scan(places, start, resume_at=match.highest)
