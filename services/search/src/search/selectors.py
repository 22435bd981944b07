"""Runs a search, and returns a page of results from the boards that the reader may read.

Invariant: no result is stale by more than a moment, compared with Kafka's log. Either the index had no lag just now, or the
article and comment services have confirmed the page. Changes that still wait in their outboxes are not known here.

An entry is an indexed article or comment, and its "place" is its number in the index, which sorts by creation time.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from itertools import islice

from board_rules.reading.policy import UNRESTRICTED, Scope
from servicekit.rest.problems import Unavailable

from search import queries, ranking, text
from search.engines import Match
from search.entries import PLACE_MAX, Entries, Entry, first_place
from search.marking import Marked, Marker
from search.positions import Freshness, IndexPositions
from search.ranking import Cursor
from search.scanning import Scan
from search.tables import LIVE

# The consumer reports about once a second that it has no lag. After this long without a report, results are confirmed.
TRUSTED_MS = 1500
# From this age on, the index is reported as behind, and a search fails if its results cannot be confirmed.
BEHIND_MS = 5000
RELEVANCE, NEWEST = SORTS = ("relevance", "newest")
BUILDING, BEHIND, CURRENT = STATES = ("building", "behind", "current")


@dataclass(frozen=True)
class Hit:
    """One result. `title` and `article_writer_id` belong to the article, even if the hit is a comment."""

    entry: Entry
    article_writer_id: int
    title: Marked
    excerpt: Marked


@dataclass(frozen=True)
class Page:
    """A page of results. `count` is the total, or only this page's while the index lags, and `has_more` says that more exist.

    `stems` is the query without its Korean particles (suffixes), if only that form had matches. `is_partial` says that the search
    stopped at its limit of texts to check, so there may be more than `count`, and a short page may have a `next_cursor`.
    """

    hits: list[Hit]
    next_cursor: Cursor | None
    count: int
    has_more: bool
    freshness: Freshness
    stems: str | None = None
    is_partial: bool = False


def state_of(freshness: Freshness) -> str:
    if freshness.age_ms is None:
        return BUILDING
    return BEHIND if freshness.age_ms > BEHIND_MS else CURRENT


def search(
    typed: str,
    filters: Sequence[str],
    *,
    since: datetime | None,
    until: datetime | None,
    sort: str,
    cursor: Cursor | None,
    size: int,
    by_stems: bool = False,
    scope: Scope = UNRESTRICTED,
) -> Page:
    """Return a page of results. `filters` come from `entries.filter_terms`. `by_stems`: the previous page had `stems`.

    Raises Unavailable if the index is behind and the owning services cannot confirm the results.
    """
    positions = IndexPositions(LIVE)
    freshness, phrases = positions.freshness(), queries.parse(typed)
    if not phrases or (state_of(freshness) == BUILDING and not positions.has_current_shape()):
        return Page([], None, 0, False, freshness)  # No words to search for, or an index in an older format.
    match, stems = _match(phrases, filters, since, until, scope), None
    first = Scan([]) if by_stems else ranking.newest(match)  # The newest matches, which also give the count.
    if by_stems or (first.has_no_match and cursor is None):
        for shorter, others in queries.fallbacks(typed):
            phrases, match = others, _match(others, filters, since, until, scope)
            first = ranking.newest(match)
            if not first.has_no_match:
                stems = shorter
                break
    ordered = ranking.by_date(match, first, cursor) if sort == NEWEST else ranking.by_relevance(match, phrases, first, cursor)
    ranked = list(islice(ordered, size + 1))  # Pairs of place and cursor. A place of None marks a scan that was cut off.
    places = [place for place, _ in ranked[:size] if place is not None]
    next_cursor = ranked[-1][1] if len(ranked) > len(places) else None
    is_partial = first.resume_at is not None or any(place is None for place, _ in ranked)
    hits = _hits(places, phrases, freshness) if places else []
    if not _is_trusted(freshness):
        # Matches on other pages are not confirmed, and may be hidden by now.
        return Page(hits, next_cursor, len(hits), bool(cursor or next_cursor), freshness, stems, is_partial)
    has_more = is_partial or len(first.places) > ranking.BLOCK
    return Page(hits, next_cursor, min(len(first.places), ranking.BLOCK), has_more, freshness, stems, is_partial)


def _match(
    phrases: Sequence[queries.Phrase], filters: Sequence[str], since: datetime | None, until: datetime | None, scope: Scope
) -> Match:
    wanted = [*(phrase.terms for phrase in phrases), *([term] for term in filters)]
    keep = None if scope.sees_all else partial(Entries(LIVE).within, scope)
    return Match(wanted, (), first_place(since) if since else 0, first_place(until) - 1 if until else PLACE_MAX, keep=keep)


def _is_trusted(freshness: Freshness) -> bool:
    return freshness.age_ms is not None and freshness.age_ms <= TRUSTED_MS


def _hits(places: Sequence[int], phrases: Sequence[queries.Phrase], freshness: Freshness) -> list[Hit]:
    found, headings = _readable(places, freshness)
    marker, hits = Marker(phrases), []
    for entry in found:
        if entry.article_id in headings:
            title, writer_id = headings[entry.article_id]
            shown = Marked(title, []) if entry.title is None else marker.whole(text.composed(title))
            hits.append(Hit(entry, writer_id, shown, _excerpt(entry, marker)))
    return hits


def _excerpt(entry: Entry, marker: Marker) -> Marked:
    """Return a highlighted excerpt. Quotations are shortened, unless only they have the matches."""
    before, content = [*map(text.composed, entry.optional_texts())], entry.content or ""
    found = marker.excerpt(" ".join([*before, text.shown(content, shortens_quotations=True)]))
    if found.marks or ">" not in content:  # `>` begins a quotation in Markdown.
        return found
    with_quotations = marker.excerpt(" ".join([*before, text.shown(content)]))
    return with_quotations if with_quotations.marks else found


def _readable(places: Sequence[int], freshness: Freshness) -> tuple[list[Entry], dict[int, tuple[str, int]]]:
    """Return the entries that may be shown, and the title and writer of their articles."""
    entries = Entries(LIVE)
    found = entries.at(places)
    if not _is_trusted(freshness):
        from search.owners import confirm  # noqa: PLC0415 - a process that is never behind needs no HTTP client

        try:
            return confirm(found)
        except Unavailable:
            if state_of(freshness) != CURRENT:
                raise
    return found, entries.headings(sorted({entry.article_id for entry in found}))
