"""Runs a search, and returns a page of results from the boards that the reader may read.

Invariant: no result has a text that was deleted, hidden or edited away. Either the article and comment services have confirmed
the page, or their notes of versions show that it is unchanged (`board_rules.reading.lag`).

An entry is an indexed article or comment, and its "place" is its number in the index, which sorts by creation time. LIVE names
the index tables in use. A `Match` is a query for the index, a `Scan` is its result, and `Marked` is a text with highlights.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from itertools import islice

from board_rules.reading import lag
from board_rules.reading.policy import UNRESTRICTED, Scope
from servicekit.rest.problems import Unavailable

from search import markdown, owners, queries, ranking, text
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
BEHIND_MS = lag.BEHIND_MS
RELEVANCE, NEWEST = SORTS = ("relevance", "newest")
BUILDING, BEHIND, CURRENT = STATES = ("building", "behind", "current")


@dataclass(frozen=True)
class Hit:
    """One result. `title`, `article_writer_id` and `is_emptied` belong to the article, even if the hit is a comment."""

    entry: Entry
    article_writer_id: int
    title: Marked
    excerpt: Marked
    is_emptied: bool = False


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
    may_be_stale: bool = False  # Whether the hits needed confirming, and a service did not respond.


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
    """Return a page of results. `filters` are further index terms that a result must have (`entries.filter_terms`).

    If `typed` finds nothing, it is retried without Korean particles. `by_stems` skips to that retry, for the later pages of such
    a search. Raises Unavailable if the index is behind and the owning services cannot confirm the results.
    """
    positions = IndexPositions(LIVE)
    freshness = positions.freshness()
    phrases = queries.parse(typed)
    if not phrases or (state_of(freshness) == BUILDING and not positions.has_current_shape()):
        return Page([], None, 0, False, freshness)  # No words to search for, or an index in an older format.
    match, stems = _match(phrases, filters, since, until, scope), None
    newest = Scan([]) if by_stems else ranking.newest(match)  # At most ranking.BLOCK + 1; they also give the count.
    if by_stems or (newest.has_no_match and cursor is None):
        for shorter_query, shorter_phrases in queries.fallbacks(typed):
            phrases, match = shorter_phrases, _match(shorter_phrases, filters, since, until, scope)
            newest = ranking.newest(match)
            if not newest.has_no_match:
                stems = shorter_query
                break
    results = ranking.by_date(match, newest, cursor) if sort == NEWEST else ranking.by_relevance(match, phrases, newest, cursor)
    pairs = list(islice(results, size + 1))  # (place, cursor); a place of None marks a scan that was cut off.
    places = [place for place, _ in pairs[:size] if place is not None]
    next_cursor = pairs[-1][1] if len(pairs) > len(places) else None  # The pair beyond this page has the next page's cursor.
    is_partial = newest.resume_at is not None or any(place is None for place, _ in pairs)
    entries = Entries(LIVE).at(places) if places else []
    headings, may_be_stale = _indexed_headings(entries), False
    is_trusted = _is_trusted(freshness, entries, headings)
    if entries and not is_trusted:
        entries, headings, may_be_stale = _confirmed(entries, headings, freshness)
    hits = _hits(entries, headings, phrases) if entries else []
    if not is_trusted:
        # Count only this page's hits: the matches on other pages are not confirmed, and may be hidden by now.
        return Page(hits, next_cursor, len(hits), bool(cursor or next_cursor), freshness, stems, is_partial, may_be_stale)
    has_more = is_partial or len(newest.places) > ranking.BLOCK
    return Page(hits, next_cursor, min(len(newest.places), ranking.BLOCK), has_more, freshness, stems, is_partial)


def _match(
    phrases: Sequence[queries.Phrase], filters: Sequence[str], since: datetime | None, until: datetime | None, scope: Scope
) -> Match:
    """Build the index query. The time range becomes a range of places, and `keep` drops what the reader may not read."""
    term_lists = [*(phrase.terms for phrase in phrases), *([term] for term in filters)]
    keep = None if scope.sees_all else partial(Entries(LIVE).within, scope)
    return Match(term_lists, (), first_place(since) if since else 0, first_place(until) - 1 if until else PLACE_MAX, keep=keep)


def _is_trusted(freshness: Freshness, entries: Sequence[Entry], headings: owners.Headings) -> bool:
    if freshness.age_ms is None or freshness.age_ms > TRUSTED_MS:
        return False
    if lag.is_behind(freshness.age_ms, lag.ARTICLE_SERVICE, lag.COMMENT_SERVICE):
        return False
    return owners.unchanged_headings(headings) == headings and not any(map(owners.is_entry_outdated, entries))


def _hits(entries: Sequence[Entry], headings: owners.Headings, phrases: Sequence[queries.Phrase]) -> list[Hit]:
    marker, hits = Marker(phrases), []  # A `Marker` highlights the phrases in a text.
    for entry in entries:
        if entry.article_id in headings:  # Otherwise its article is deleted or hidden.
            title, writer_id, is_emptied, _ = headings[entry.article_id]
            # A comment has no title of its own, so the title of its article gets no highlights.
            marked_title = Marked(title, []) if entry.title is None else marker.whole(text.composed(title))
            hits.append(Hit(entry, writer_id, marked_title, _excerpt(entry, marker), is_emptied))
    return hits


def _excerpt(entry: Entry, marker: Marker) -> Marked:
    """Return a highlighted excerpt. Quotations are shortened, unless only they have the matches."""
    other_texts, content = [*map(text.composed, entry.optional_texts())], entry.content or ""
    poll = text.composed(" · ".join(entry.poll_lines()))

    def excerpt_with(*, shortens_quotations: bool) -> Marked:
        shown_content, struck = markdown.to_excerpt_text(content, shortens_quotations=shortens_quotations)
        shift = sum(len(other) + 1 for other in other_texts if other)
        whole = " ".join(filter(None, [*other_texts, shown_content, poll]))
        return marker.excerpt(whole, [(start + shift, stop + shift) for start, stop in struck])

    excerpt = excerpt_with(shortens_quotations=True)
    if excerpt.marks or ">" not in content:  # `>` begins a quotation in Markdown.
        return excerpt
    with_quotations = excerpt_with(shortens_quotations=False)
    return with_quotations if with_quotations.marks else excerpt


def _confirmed(
    entries: list[Entry], headings: owners.Headings, freshness: Freshness
) -> tuple[list[Entry], owners.Headings, bool]:
    """Return the entries that may be shown, the headings of their articles, and whether these may be stale."""
    if state_of(freshness) != CURRENT:
        entries, headings = owners.confirm(entries)
        return entries, headings, False
    # An index that lags by at most BEHIND_MS is served even if a service cannot confirm it, without what that has noted.
    may_be_stale = False
    try:
        entries, headings = owners.confirm_articles(entries)
    except Unavailable:
        lag.require_notes(freshness.age_ms, lag.ARTICLE_SERVICE)
        headings, may_be_stale = owners.unchanged_headings(headings), True
    try:
        entries = owners.confirm_comments(entries)
    except Unavailable:
        lag.require_notes(freshness.age_ms, lag.COMMENT_SERVICE)
        entries = [entry for entry in entries if not owners.is_entry_outdated(entry)]
        may_be_stale = True
    return entries, headings, may_be_stale


def _indexed_headings(entries: Sequence[Entry]) -> owners.Headings:
    return Entries(LIVE).headings(sorted({entry.article_id for entry in entries})) if entries else {}
