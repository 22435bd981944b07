"""The REST API through which the read-view service (a cache in Valkey) lists, counts and checks articles that it has evicted."""

from typing import Any

from board_rules.reading.routes import scope_of
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import IdField
from servicekit.rest.pagination import FULL, PAGE_SIZE_MAX, ViewField
from servicekit.rest.parsing import query_of

from article import selectors
from article.api.serializers import AccessQuery, ArticleItemOutput, ShortItemOutput

SKIP_MAX = 10 * PAGE_SIZE_MAX
LIKES_MAX = 10**15  # Only keeps the parameter within a database integer.


class FilterQuery(serializers.Serializer[Any]):
    board_id = IdField(required=False, help_text="Omit it for all boards.")
    writer_id = IdField(required=False, help_text="Omit it for all writers.")
    before_id = IdField(required=False, help_text="Begin after the article with this id, which need not exist.")


class SliceQuery(FilterQuery):
    by_likes = serializers.BooleanField(default=False, help_text="Sort by the number of likes, and then by age.")
    like_count = serializers.IntegerField(
        min_value=0, max_value=LIKES_MAX, default=0, help_text="With `by_likes`: the likes of the article `before_id`."
    )
    skip = serializers.IntegerField(min_value=0, max_value=SKIP_MAX, default=0)
    limit = serializers.IntegerField(min_value=0, max_value=PAGE_SIZE_MAX, default=PAGE_SIZE_MAX)
    view = ViewField()


class SliceOutput(serializers.Serializer[Any]):
    items = ArticleItemOutput(many=True)
    has_more = serializers.BooleanField()


class TotalOutput(serializers.Serializer[Any]):
    total = serializers.IntegerField()


class GoneOutput(serializers.Serializer[Any]):
    items = serializers.ListField(child=IdField())


class GoneView(APIView):
    @extend_schema(operation_id="articles_gone", parameters=[AccessQuery], responses=GoneOutput)
    def get(self, request: Request) -> Response:
        """Return the ids, among the given ones, of the articles that are deleted or hidden."""
        gone = selectors.gone_ids(query_of(request, AccessQuery)["ids"])
        # `scope_of` has the boards that the caller may read. Nothing is revealed about the articles of other boards.
        return Response(GoneOutput({"items": sorted(scope_of(request).readable(gone))}).data)


class SliceView(APIView):
    @extend_schema(operation_id="articles_slice", parameters=[SliceQuery], responses=SliceOutput)
    def get(self, request: Request) -> Response:
        """Public articles of a board, of a writer or of everybody, the newest or the most liked first."""
        query = dict(query_of(request, SliceQuery))
        limit, whole = query.pop("limit"), query.pop("view") == FULL
        articles: Any = selectors.article_slice(limit=limit + 1, whole=whole, scope=scope_of(request), **query)
        output = ArticleItemOutput if whole else ShortItemOutput
        return Response({"items": output(articles[:limit], many=True).data, "has_more": len(articles) > limit})


class TotalView(APIView):
    @extend_schema(operation_id="articles_total", parameters=[FilterQuery], responses=TotalOutput)
    def get(self, request: Request) -> Response:
        """The number of public articles. They are counted for each request, so cache the response."""
        return Response({"total": selectors.article_total(scope=scope_of(request), **query_of(request, FilterQuery))})
