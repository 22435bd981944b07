"""The REST API of the search service: DRF serializers and views. `selectors` runs the search itself.

A query without matches is retried with "stems": its Korean words without their particles (grammatical suffixes).
"""

import hashlib
from typing import Any

from board_rules.reading.lag import may_be_stale_field
from board_rules.reading.routes import scope_of
from board_rules.search_query import BY_STEMS, MomentField, SearchCursorField
from django.core.exceptions import PermissionDenied
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import ID, IdField, StringField, TimeField
from servicekit.rest.normalizing import COMPOSED_MAX
from servicekit.rest.pagination import CursorField, PageQuery, listed, page
from servicekit.rest.parsing import query_of

from search import queries, selectors
from search.entries import ARTICLE, PLACE_MAX, Entries, Entry, filter_terms
from search.positions import IndexPositions
from search.ranking import BLOCK, Cursor
from search.tables import LIVE

KINDS = ("article", "comment")


class SearchQuery(PageQuery):
    q = StringField(
        allow_blank=True,
        max_length=COMPOSED_MAX * queries.LENGTH_MAX,
        help_text=f"Words that must all occur; quotes make a phrase. The first {queries.LENGTH_MAX} characters count.",
    )
    kind = serializers.ChoiceField(KINDS, required=False, help_text="Omit it for both.")
    board_id = IdField(required=False)
    writer_id = IdField(required=False)
    since = MomentField(default=None, help_text="Written at this time or later.")
    until = MomentField(default=None, help_text="Written before this time.")
    sort = serializers.ChoiceField(selectors.SORTS, default=selectors.RELEVANCE)
    cursor = SearchCursorField()


class MarkedOutput(serializers.Serializer[Any]):
    text = serializers.CharField(allow_blank=True, help_text="Plain text, not HTML.")
    marks = serializers.ListField(
        child=serializers.ListField(child=serializers.IntegerField(), min_length=2, max_length=2),
        help_text="The matches, as half-open ranges of code points, counted from 0.",
    )
    struck = serializers.ListField(
        child=serializers.ListField(child=serializers.IntegerField(), min_length=2, max_length=2),
        help_text="What the writer has struck through, as such ranges. Show it so, or the text may say the opposite.",
    )


class EntryFields(serializers.Serializer[Any]):
    article_id = IdField()
    comment_id = IdField(allow_null=True, help_text="Null for an article.")
    board_id = IdField()
    writer_id = IdField()
    created_at = TimeField()


class HitOutput(EntryFields):
    article_writer_id = IdField()
    is_emptied = serializers.BooleanField(help_text="Whether the article's author has deleted it or left, and its comments stay.")
    title = MarkedOutput(help_text="The article's title. It has no marks if the hit is a comment.")
    excerpt = MarkedOutput()


class IndexOutput(serializers.Serializer[Any]):
    state = serializers.ChoiceField(selectors.STATES, help_text="Unless it is `current`, results may be missing.")
    percent = serializers.IntegerField(help_text="How much of the log it has read, as far as its consumer knows.")
    age_ms = serializers.IntegerField(allow_null=True, help_text="Time since it last had no lag; null while it is `building`.")


class SearchOutput(serializers.Serializer[Any]):
    items = HitOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True, help_text="Also a page with few or no items may have one.")
    count = serializers.IntegerField(help_text=f"The total, up to {BLOCK}. While the index lags, only this page is counted.")
    has_more = serializers.BooleanField(help_text="Whether there are more than `count`; with `partial`, there may be.")
    # DRF moves declared fields out of the class, so this one does not collide with the serializer's attribute `partial`.
    partial = serializers.BooleanField(  # type: ignore[assignment]
        help_text="One request could not check all texts. `next_cursor` continues the search."
    )
    index = IndexOutput()
    may_be_stale = may_be_stale_field()
    query = serializers.CharField(allow_blank=True, help_text="The query that was used: `q`, unless `without_particles`.")
    without_particles = serializers.BooleanField(help_text="`q` found nothing, and these are the results of its words' stems.")


class EntriesQuery(PageQuery):
    cursor = CursorField(ID, int)


class EntryOutput(EntryFields):
    digest = serializers.CharField(help_text="SHA-256 of the title, a line feed and the content. A comment's title is empty.")
    poll_digest = serializers.CharField(required=False, help_text="SHA-256 of the events' `poll_text`, if there is a poll.")


class EntriesOutput(serializers.Serializer[Any]):
    items = EntryOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)


def _fields(entry: Entry) -> dict[str, Any]:
    """Serialize an indexed article or comment as `EntryFields` by hand, because DRF would take longer than the search."""
    return {
        "article_id": str(entry.article_id),
        "comment_id": None if entry.comment_id == ARTICLE else str(entry.comment_id),
        "board_id": str(entry.board_id),
        "writer_id": str(entry.writer_id),
        "created_at": entry.created_at,
    }


def _hit(hit: selectors.Hit) -> dict[str, Any]:
    texts = {"title": hit.title._asdict(), "excerpt": hit.excerpt._asdict()}
    return {**_fields(hit.entry), "article_writer_id": str(hit.article_writer_id), "is_emptied": hit.is_emptied, **texts}


def _cursor_text(cursor: Cursor) -> str:
    return "-".join(str(number) for number in cursor if number is not None)


def _digests(entry: Entry) -> dict[str, str]:
    digests = {"digest": hashlib.sha256(f"{entry.title or ''}\n{entry.content}".encode()).hexdigest()}
    if entry.poll_text:
        digests["poll_digest"] = hashlib.sha256(entry.poll_text.encode()).hexdigest()
    return digests


class SearchView(APIView):
    @extend_schema(operation_id="search", parameters=[SearchQuery], responses=SearchOutput)
    def get(self, request: Request) -> Response:
        """Find words in titles, texts and comments. 503 when the index is behind and the results cannot be checked."""
        query = query_of(request, SearchQuery)
        filters = filter_terms(query.get("kind"), query.get("board_id"), query.get("writer_id"))
        options = {name: query[name] for name in ("since", "until", "sort")} | {"scope": scope_of(request)}
        position, by_stems, _ = (query["cursor"] or "").partition(BY_STEMS)
        cursor = Cursor(*map(int, position.split("-"))) if position else None
        result = selectors.search(query["q"], filters, size=query["page_size"], cursor=cursor, by_stems=bool(by_stems), **options)
        suffix = BY_STEMS if result.stems else ""
        next_cursor = _cursor_text(result.next_cursor) + suffix if result.next_cursor else None
        body = listed(list(map(_hit, result.hits)), next_cursor)
        body |= {"query": result.stems or query["q"], "without_particles": result.stems is not None}
        body["may_be_stale"] = result.may_be_stale
        counts = {"count": result.count, "has_more": result.has_more, "partial": result.is_partial}
        return Response({**body, **counts, "index": {"state": selectors.state_of(result.freshness), **vars(result.freshness)}})


class EntriesView(APIView):
    @extend_schema(operation_id="entries_list", parameters=[EntriesQuery], responses=EntriesOutput)
    def get(self, request: Request) -> Response:
        """List the indexed texts as digests, newest first, for `board verify`. 403 unless the caller may read all boards."""
        if not scope_of(request).sees_all:
            raise PermissionDenied("only those who may read all boards may list the index")
        query = query_of(request, EntriesQuery)
        is_readable = IndexPositions(LIVE).has_current_shape()  # LIVE is the index in use; its shape is its format version.
        entries = Entries(LIVE).below(query["cursor"] or PLACE_MAX, query["page_size"] + 1) if is_readable else []
        # The cursor is an entry's `place`: its number in the index, which sorts by creation time.
        items, next_cursor = page(entries, query["page_size"], lambda entry: str(entry.place))
        return Response(listed([{**_fields(entry), **_digests(entry)} for entry in items], next_cursor))
