"""Orders search results by date or by relevance, at a cost that does not grow with the number of matches.

By relevance there are two tiers: articles with all phrases in their titles, and then everything else. Each tier is read newest
first in blocks, and a block is sorted by term frequency, so paging reaches every match. Matches that fit into one block need no
tiers. A scan that hits its limit (see `scanning`) ends its block and the page. A "place" is a text's number in the index;
newer texts have higher places. A `Match` is a query over a range of places, and a `Scan` is its result, newest first.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from servicekit.rest.pagination import PAGE_SIZE_MAX

from search.engines import Match
from search.entries import PLACE_MAX, Entries, in_title
from search.queries import Phrase
from search.scanning import Scan, scan
from search.tables import LIVE
from search.text import fold, stem

BLOCK = PAGE_SIZE_MAX
TITLES, OTHERS, ALL = range(3)  # The two tiers, and ALL for results that are not divided into tiers.
READ_MAX = 2000  # Only this many characters at the beginning of a text count for its score.
# As in BM25, further occurrences add less and less, and count less in a text that is longer than usual.
SATURATION, LENGTH_WEIGHT, USUAL_LENGTH = 1.2, 0.75, 300
TITLE_WEIGHT = 3
_SCORE_SCALE = 10**12  # Scores are scaled to whole numbers, which a cursor holds exactly.


class Cursor(NamedTuple):
    """The start of a page, in the block whose scan starts at `place`.

    By relevance, the block ends at `last_place`, and the page begins with the match that has `next_score` and `next_place`, or
    with the next worse one. No deletion shifts these. A cursor without them skips `skipped` matches of the block instead.
    """

    tier: int
    place: int
    skipped: int = 0
    last_place: int | None = None
    next_score: int | None = None
    next_place: int | None = None


# Each match's place, and the cursor of a page that begins with it. A last item without a place resumes an unfinished scan.
Ranked = Iterator[tuple[int | None, Cursor]]


def newest(match: Match) -> Scan:
    """Scan for the newest BLOCK + 1 matches, which is enough to count them and to begin either order."""
    return scan(LIVE.engine, match, BLOCK + 1)


def by_date(match: Match, first: Scan, start: Cursor | None) -> Ranked:
    """Yield enough matches for the largest page, newest first. `first` is the result of `newest`."""
    block = first if start is None else newest(replace(match, highest=min(match.highest, start.place)))
    for place in block.places:
        yield place, Cursor(ALL, place)
    if block.resume_at is not None:
        yield None, Cursor(ALL, block.resume_at)


def by_relevance(match: Match, phrases: Sequence[Phrase], first: Scan, start: Cursor | None) -> Ranked:
    """Yield the matches by relevance. `match.phrases` has the terms of `phrases` first, and then the filters."""
    words = [_root(word) for phrase in phrases for word in phrase.folded.replace(",", "").split()]
    if start is None and len(first.places) <= BLOCK:  # `first`, the result of `newest`, has too few matches to need tiers.
        yield from _by_score(first, ALL, words)
        return
    title_terms = [in_title(terms) for terms in match.phrases[: len(phrases)]]  # The same terms, restricted to titles.
    tiers = {
        TITLES: replace(match, phrases=[*title_terms, *match.phrases[len(phrases) :]]),
        OTHERS: replace(match, without=title_terms),
        ALL: match,
    }
    cursor = start or Cursor(TITLES, PLACE_MAX)
    for tier in (TITLES, OTHERS) if cursor.tier == TITLES else (cursor.tier,):
        while True:
            block = scan(LIVE.engine, replace(tiers[tier], highest=min(match.highest, cursor.place)), BLOCK)
            if start is None and (tier, cursor.place) == (TITLES, PLACE_MAX) and block.has_no_match:
                # No title matches, so `first` is the first block of OTHERS, and its extra last place starts the next block.
                yield from _by_score(first._replace(places=first.places[:BLOCK]), OTHERS, words)
                yield from by_relevance(match, phrases, first, Cursor(OTHERS, first.places[BLOCK]))
                return
            last_place = cursor.last_place or 0
            own_places = [place for place in block.places if place >= last_place]
            if own_places != block.places:
                # After deletions the scan reaches into the next block, whose best matches would sort before the cursor.
                yield from _by_score(Scan(own_places, block.start), tier, words, cursor)
                cursor = Cursor(tier, last_place - 1)
                continue
            yield from _by_score(block, tier, words, cursor)
            if block.resume_at is not None:  # The scan hit its limit, which ends the page.
                return
            if len(block.places) < BLOCK:  # This tier has no more matches.
                break
            cursor = Cursor(tier, block.places[-1] - 1)
        cursor = Cursor(OTHERS, PLACE_MAX)  # The next tier starts at the newest text again.


def _by_score(block: Scan, tier: int, words: Sequence[str], start: Cursor | None = None) -> Ranked:
    """Yield a block's matches from `start` on, best first."""
    texts = Entries(LIVE).beginnings(block.places, READ_MAX) if block.places else []
    scores = sorted(((_score(fold(title), content.lower(), words), place) for place, title, content in texts), reverse=True)
    for rank, (score, place) in enumerate(scores):
        if start is None or not _is_before(start, rank, score, place):
            yield place, Cursor(tier, block.start, rank, block.places[-1], score, place)
    if block.resume_at is not None:
        yield None, Cursor(tier, block.resume_at)


def _is_before(cursor: Cursor, rank: int, score: int, place: int) -> bool:
    """Whether a match of the cursor's block was on an earlier page."""
    if cursor.next_score is None or cursor.next_place is None:
        return rank < cursor.skipped
    return (score, place) > (cursor.next_score, cursor.next_place)


def _score(title: str, content: str, words: Sequence[str]) -> int:
    """Estimate a text's relevance by counting substrings. The engine has found each word, so each counts at least once."""
    damping = SATURATION * (1 - LENGTH_WEIGHT + LENGTH_WEIGHT * len(content) / USUAL_LENGTH)
    score, unspaced = 0.0, title.replace(" ", "").replace(",", "")
    for word in words:
        count = content.count(word) or 1
        # Korean words and numbers (not `islower`) may be spaced differently in the title, so longer ones ignore its spaces.
        is_in_title = word in title or (len(word) > 2 and not word.islower() and word in unspaced)
        score += count / (count + damping) + TITLE_WEIGHT * is_in_title
    return round(score * _SCORE_SCALE)


def _root(word: str) -> str:
    """Return the prefix that the forms of a word share. A stem may end in a letter that they lack: `batteri`."""
    stemmed = stem(word)
    return stemmed if word.startswith(stemmed) else stemmed[:-1]
