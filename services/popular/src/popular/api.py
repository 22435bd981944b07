"""The REST API of the popular service: one view that returns the highest-ranked articles of a day or a period."""

from typing import Any
from zoneinfo import ZoneInfo

from board_rules import site_zone
from board_rules.reading.lag import ARTICLE_SERVICE, may_be_stale_field
from board_rules.reading.routes import scope_of
from django.conf import settings
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.caching import cacheable
from servicekit.rest.fields import IdField
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import BadInput
from servicekit.runtime import change_feed

from popular import scoring, selectors
from popular.weights import explain, find_weights

DATE = OpenApiParameter(
    "date",
    OpenApiTypes.DATE,
    description=f"The articles created on this day in the site's time zone: one of the last {selectors.DAYS}, by default today.",
)
PERIOD = OpenApiParameter("period", enum=list(scoring.PERIODS), description="Instead of `date`: those created in this period.")


class SizeInput(serializers.Serializer[Any]):
    limit = serializers.IntegerField(
        min_value=1, max_value=PAGE_SIZE_MAX, default=selectors.SIZE, help_text="How many articles to list at most."
    )


class TermOutput(serializers.Serializer[Any]):
    name = serializers.CharField(help_text="A count, such as `likes`, or `base` for points that every article gets.")
    count = serializers.IntegerField(allow_null=True, help_text="Null for `base`.")
    weight = serializers.FloatField(allow_null=True, help_text="The points for each; null if the score is not a weighted sum.")
    points = serializers.FloatField()


class TotalsOutput(serializers.Serializer[Any]):
    like_count = serializers.IntegerField()
    comment_count = serializers.IntegerField()
    view_count = serializers.IntegerField()


class ItemOutput(serializers.Serializer[Any]):
    rank = serializers.IntegerField()
    article_id = IdField()
    board_id = IdField()
    title = serializers.CharField()
    is_emptied = serializers.BooleanField(help_text="Always false, because emptied articles are left out.")
    writer_id = IdField()
    created_at = serializers.DateTimeField()
    totals = TotalsOutput(help_text="The article's counts, as other lists show them, whether or not they earn points.")
    score = serializers.IntegerField()
    like_count = serializers.IntegerField(help_text="The people other than the author who like it.")
    comment_count = serializers.IntegerField(help_text="The different people other than the author who have commented.")
    view_count = serializers.IntegerField(help_text="All views. The points for views go to `viewer_count`.")
    viewer_count = serializers.IntegerField(
        help_text="The different people other than the author who have opened it. If they were not counted from its first view "
        "on, it is the lesser of `view_count` and `like_count` + `comment_count`."
    )
    explanation = TermOutput(many=True, help_text="Its `points` add up to `score`.")


class WeightsOutput(serializers.Serializer[Any]):
    like = serializers.FloatField()
    comment = serializers.FloatField()
    view = serializers.FloatField()


class PopularOutput(serializers.Serializer[Any]):
    date = serializers.DateField()
    period = serializers.CharField(required=False, help_text="Only if it was requested; `date` is then today.")
    items = ItemOutput(many=True)
    weights = WeightsOutput(allow_null=True, help_text="The points for each; null if the score is not a weighted sum.")
    may_be_stale = may_be_stale_field()


class PopularView(APIView):
    """The articles of a day or a period, by their present points."""

    @extend_schema(parameters=[DATE, PERIOD, SizeInput], responses=PopularOutput)
    def get(self, request: Request) -> Response:
        period = request.query_params.get("period")
        if period is not None and "date" in request.query_params:
            raise BadInput("period", "send either `period` or `date`, not both")
        query = SizeInput(data=request.query_params)
        query.is_valid(raise_exception=True)
        announced_zone = site_zone.announced.read()
        zone = announced_zone or ZoneInfo(settings.BOARD_ZONE)
        day = selectors.parse_day(request.query_params.get("date"), zone)
        span = selectors.span_of_day(day, zone) if period is None else selectors.span_of_period(period)
        body = _explained(selectors.best(span, scope_of(request), query.validated_data["limit"]))
        if period is None:
            body["may_be_stale"] |= announced_zone is None  # The day may begin at another time.
        else:
            body = {"period": period, **body}
        groups = change_feed.of_projection(settings.SERVICE), change_feed.of_publisher(ARTICLE_SERVICE)
        return cacheable(Response({"date": day.isoformat(), **body}), *groups, is_personal=False)


def _explained(ranking: selectors.PopularList) -> dict[str, Any]:
    listed = [selectors.scored_counts(item) for item in ranking.items]
    weights = find_weights(listed)
    items = [{**item, "explanation": explain(counts, weights)} for item, counts in zip(ranking.items, listed, strict=True)]
    return {"items": items, "weights": weights, "may_be_stale": ranking.may_be_stale}
