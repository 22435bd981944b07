"""The REST API of the popular service: one view that returns the ten highest-ranked articles of a day."""

from typing import Any

from board_rules.reading._lag import may_be_stale_field
from board_rules.reading.routes import scope_of
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import IdField

from popular import selectors
from popular.weights import find_weights

DATE = OpenApiParameter("date", OpenApiTypes.DATE, description=f"One of the last {selectors.DAYS} days; default: today.")


class ItemOutput(serializers.Serializer[Any]):
    rank = serializers.IntegerField()
    article_id = IdField()
    board_id = IdField()
    title = serializers.CharField()
    writer_id = IdField(allow_null=True)
    score = serializers.IntegerField()
    like_count = serializers.IntegerField()
    comment_count = serializers.IntegerField()
    view_count = serializers.IntegerField()


class WeightsOutput(serializers.Serializer[Any]):
    like = serializers.FloatField()
    comment = serializers.FloatField()
    view = serializers.FloatField()


class PopularOutput(serializers.Serializer[Any]):
    date = serializers.DateField()
    items = ItemOutput(many=True)
    weights = WeightsOutput(allow_null=True, help_text="The points for each; null if the score is not a weighted sum.")
    may_be_stale = may_be_stale_field()


class PopularView(APIView):
    """The popular articles of a day."""

    @extend_schema(parameters=[DATE], responses=PopularOutput)
    def get(self, request: Request) -> Response:
        day = selectors.parse_day(request.query_params.get("date"))
        items, may_be_stale = selectors.confirmed_list(day, scope_of(request))
        weights = find_weights((item["like_count"], item["comment_count"], item["view_count"]) for item in items)
        return Response({"date": day.isoformat(), "items": items, "weights": weights, "may_be_stale": may_be_stale})
