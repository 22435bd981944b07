"""The REST API of read-view, which serves articles from a projection: a copy in Valkey that is built from Kafka events.

Views validate the query, call `selectors`, and add headers that say how current the result is. `scope_of(request)` says which
boards the caller may read. What the projection lacks is fetched from the article service, which `X-Source` calls `origin`.

The output serializers only describe the responses in the OpenAPI document. For speed, the selectors' dicts are written as JSON
directly, so a field that you add to a response must be added to its serializer by hand.
"""

import hashlib
from collections.abc import Mapping
from typing import Any, TypeVar

import msgspec
from board_rules.reading.lag import may_be_stale_field
from board_rules.reading.routes import credentials_of, scope_of
from django.http import HttpRequest, HttpResponse, HttpResponseBase, HttpResponseNotModified
from drf_spectacular.utils import extend_schema
from rest_framework import HTTP_HEADER_ENCODING, serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest import etags
from servicekit.rest.fields import ID, IdField, IdsField
from servicekit.rest.identity import caller_of_header
from servicekit.rest.pagination import FULL, CursorField, PageQuery, ViewField
from servicekit.rest.parsing import query_of
from servicekit.rest.problems import NotFound

from read_view import caching, results, selectors
from read_view.confirming import confirm_list
from read_view.projection import NEW, SORTS

EVICTED = "X-Evicted-Below"  # Articles with lower ids may have been evicted from Valkey.
SOURCE, VERSION, AGE, LAG = "X-Source", "X-Version", "X-Projection-Age-Ms", "X-Projection-Lag-Ms"
ANYTHING, JSON = "*/*", "application/json"
T = TypeVar("T", bound=HttpResponseBase)


class EventOutput(serializers.Serializer[Any]):
    topic = serializers.CharField()
    partition = serializers.IntegerField()
    offset = serializers.IntegerField()


class SummaryOutput(serializers.Serializer[Any]):
    id = IdField()
    board_id = IdField()
    title = serializers.CharField()
    excerpt = serializers.CharField()
    picture = serializers.CharField(allow_null=True, help_text="The path of its first picture at the web service.")
    content = serializers.CharField(
        required=False,
        allow_null=True,
        help_text="Left out with `view=short`. Null when only the article service has it, and does not respond.",
    )
    writer_id = IdField()
    writer_name = serializers.CharField(allow_null=True)
    created_at = serializers.CharField()
    modified_at = serializers.CharField()
    edited_by_staff = serializers.BooleanField(help_text="Whether its last edit was by staff, and not by its author.")
    is_emptied = serializers.BooleanField(help_text="Whether its author has deleted it or left, while its comments stay.")
    version = serializers.IntegerField()
    locked = serializers.BooleanField(help_text="Whether members can no longer comment, or edit it and its comments.")
    pinned = serializers.BooleanField()
    moderation_version = serializers.IntegerField(help_text="Counts the changes of `locked` and `pinned`.")
    has_poll = serializers.BooleanField(help_text="Whether it has a poll, which the article service serves.")
    like_count = serializers.IntegerField()
    like_version = serializers.IntegerField()
    comment_count = serializers.IntegerField()
    comment_version = serializers.IntegerField()
    last_comment_at = serializers.CharField(allow_null=True, help_text="The time of the newest visible comment.")
    event = EventOutput(allow_null=True, help_text="The last event about the article; null if there was none.")


class ArticleOutput(SummaryOutput):
    excerpt = None  # type: ignore[assignment]  # removes the inherited field
    content = serializers.CharField()
    liked = serializers.BooleanField(allow_null=True, help_text="Whether the caller likes it; null without a token.")
    may_be_stale = may_be_stale_field()


class ArticleListOutput(serializers.Serializer[Any]):
    items = SummaryOutput(many=True)
    pinned = SummaryOutput(many=True, required=False, help_text="With the first page of a board, or of all: the pinned ones.")
    next_cursor = serializers.CharField(allow_null=True)
    sort = serializers.ChoiceField(
        SORTS, required=False, help_text="The order of the items: `new` until the requested one is available. Not with `ids`."
    )
    total = serializers.IntegerField(help_text="The number of articles in the list; an estimate if `X-Source` is `origin`.")
    deleted = serializers.ListField(child=IdField(), required=False, help_text="Those of `ids` that were deleted.")
    may_be_stale = may_be_stale_field()


PAGE_MAX = 10


class ArticlePageQuery(PageQuery):
    page = serializers.IntegerField(
        min_value=1,
        max_value=PAGE_MAX,
        default=1,
        help_text="The number of the page, counted from the cursor. Use cursors for further pages.",
    )
    view = ViewField()


class WriterQuery(ArticlePageQuery):
    cursor = CursorField(ID, results.Position)


class ArticleListQuery(ArticlePageQuery):
    board_id = IdField(required=False, help_text="Omit it for all boards.")
    cursor = CursorField(results.POSITION, results.Position.parse)
    sort = serializers.ChoiceField(
        SORTS, default=NEW, help_text="`active`: by the last comment or the creation. A cursor continues in its own order."
    )
    ids = IdsField(required=False, help_text="Comma-separated ids: these articles instead of a page.")


class ArticleQuery(serializers.Serializer[Any]):
    at_least = serializers.IntegerField(min_value=1, default=1, help_text="The minimum version of the article.")
    moderation_at_least = serializers.IntegerField(min_value=0, default=0, help_text="The minimum `moderation_version`.")
    liked_known_at = serializers.IntegerField(
        min_value=0, required=False, help_text="The `like_version` of an earlier response. While it holds, `liked` is null."
    )


class ReadingView(APIView):
    """An APIView that skips DRF's request handling for a GET that accepts JSON.

    Authentication, content negotiation and DRF's request wrapper cost more than reading the projection. On this fast path `get`
    receives Django's own HttpRequest. `scope_of` refuses an invalid token. Errors still go through DRF's exception handler.
    """

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
        if request.method != "GET" or request.META.get("HTTP_ACCEPT", ANYTHING) not in (ANYTHING, JSON):
            return super().dispatch(request, *args, **kwargs)
        try:
            response: HttpResponseBase = self.get(request, *args, **kwargs)  # type: ignore[attr-defined]
        except Exception as error:  # noqa: BLE001 - DRF's handler turns it into a response, or raises it
            self.headers = self.default_response_headers
            self.request = self.initialize_request(request, *args, **kwargs)
            response = self.finalize_response(self.request, self.handle_exception(error), *args, **kwargs)
        return response


class ArticlesView(ReadingView):
    """The articles of one board, or of all boards."""

    @extend_schema(operation_id="articles_list", parameters=[ArticleListQuery], responses=ArticleListOutput)
    def get(self, request: Request) -> HttpResponse:
        query = query_of(request, ArticleListQuery)
        if "ids" in query:
            # Private ids are dropped first, because `X-Source` would otherwise distinguish them from unknown ones.
            readable = scope_of(request).readable(query["ids"])
            ids = [str(article_id) for article_id in query["ids"] if article_id in readable]
            return _respond_list(request, selectors.articles_by_id(ids, whole=query["view"] == FULL))
        board_id = str(query["board_id"]) if "board_id" in query else None
        page = _page(request, query)  # `page.behind` is the cursor, whose sort order overrides the parameter.
        sort = page.behind.sort if page.behind else query["sort"]
        return _respond_list(request, selectors.article_list(board_id, page, sort), board_id)


class WriterView(ReadingView):
    """The articles of a person, of all boards, newest first."""

    @extend_schema(operation_id="writers_articles_list", parameters=[WriterQuery], responses=ArticleListOutput)
    def get(self, request: Request, writer_id: int) -> HttpResponse:
        return _respond_list(
            request, selectors.articles_of_writer(str(writer_id), _page(request, query_of(request, WriterQuery)))
        )


def _page(request: Request, query: Mapping[str, Any]) -> results.Page:
    return results.Page(
        query["page_size"],
        query["page"],
        query["cursor"],
        whole=query["view"] == FULL,
        scope=scope_of(request),
        authorization=credentials_of(request),
    )


class ArticleView(ReadingView):
    """One article with its counts."""

    @extend_schema(parameters=[ArticleQuery, etags.ETAG], responses=ArticleOutput)
    def get(self, request: Request, article_id: int) -> HttpResponse:
        versions = query_of(request, ArticleQuery)
        scope = scope_of(request)
        authorization = request.META.get("HTTP_AUTHORIZATION", "")
        reader = caller_of_header(authorization.encode(HTTP_HEADER_ENCODING))
        member = {} if reader is None else {"reader_id": reader.id, "authorization": authorization}
        if scope.readable([article_id]):
            result = selectors.article_get(str(article_id), **member, **versions)
            if scope.may_read_board(result.body["board_id"]):
                return caching.offer_article(_respond(request, result), result, scope)
        raise NotFound(f"article not found: {article_id}")

    def handle_exception(self, exc: Exception) -> Response:
        response = super().handle_exception(exc)
        return _with_provenance(response, exc.provenance) if isinstance(exc, selectors.Missing | selectors.Deleted) else response


def _respond_list(request: Request, result: results.Result, board_id: str | None = None) -> HttpResponse:
    # Private articles are dropped first, because `may_be_stale` would otherwise reveal that there are some.
    scope = scope_of(request)
    readable = selectors.only_readable(result, scope)
    confirmed = confirm_list(readable, scope, board_id)
    return caching.offer_list(_respond(request, confirmed), confirmed)


def _respond(request: HttpRequest | Request, result: results.Result) -> HttpResponse:
    """Write the result as JSON with an ETag, or respond 304 if the client has it already.

    DRF's renderer and Django's ConditionalGetMiddleware would do the same, but cost as much as reading the projection.
    """
    content = msgspec.json.encode(result.body)
    if "version" in result.body:  # It is one article, whose ETag the article service accepts in `If-Match`.
        tag = etags.etag_of(result.body, content)
    else:
        tag = f'"{hashlib.md5(content, usedforsecurity=False).hexdigest()}"'
    if tag in request.META.get("HTTP_IF_NONE_MATCH", ""):
        response: HttpResponse = HttpResponseNotModified()
    else:
        response = HttpResponse(content, content_type=JSON)
    response["ETag"] = tag
    if "version" in result.body:
        response[VERSION] = str(result.body["version"])
    return _with_provenance(response, result.provenance)


def _with_provenance(response: T, provenance: results.Provenance) -> T:
    response[SOURCE] = provenance.source
    if provenance.evicted_below is not None:
        response[EVICTED] = str(provenance.evicted_below)
    if provenance.age_ms is not None:
        response[AGE] = str(provenance.age_ms)
    if provenance.lag_ms is not None:
        response[LAG] = str(provenance.lag_ms)
    return response
