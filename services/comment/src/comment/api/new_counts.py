"""The REST API for lists that mark new comments: how many were written since a reader's last visit."""

import re
from datetime import UTC, datetime, timedelta
from typing import Any

from board_rules.reading.routes import credentials_of, scope_of
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import serializers
from rest_framework.permissions import IsAuthenticated
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import ID, IdField, StringField
from servicekit.rest.identity import caller_of
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.parsing import query_of
from servicekit.rest.problems import BadInput

from comment import selectors
from comment.articles import articles

ITEMS_MAX = 2000
_VISIT = f"{ID}-[0-9]{{1,14}}"  # A reader's last visit to an article: "ARTICLE_ID-MILLISECONDS". `since` is a list of these.
BLOCKS_MAX = 200  # The same limit as in the web service.
# Whom a member blocks is private. The ids are in a header, because proxies and servers write URLs to their logs.
BLOCKED_HEADER = "X-Blocked-Writers"
_BLOCKED_IDS = re.compile(f"{ID}(,{ID}){{0,{BLOCKS_MAX - 1}}}")
_BLOCKED_PARAMETER = OpenApiParameter(
    BLOCKED_HEADER,
    {"type": "string", "pattern": f"^{_BLOCKED_IDS.pattern}$"},
    OpenApiParameter.HEADER,
    description="Comma-separated: the ids of the users whom the caller blocks.",
)


class NewCountsQuery(serializers.Serializer[Any]):
    since = StringField(
        f"{_VISIT}(,{_VISIT}){{0,{PAGE_SIZE_MAX - 1}}}",
        help_text="Comma-separated: an article's id, `-`, milliseconds since 1970.",
    )


class WriterCountOutput(serializers.Serializer[Any]):
    article_id = IdField()
    writer_id = IdField()
    count = serializers.IntegerField()


# This name is also that of the schema in the OpenAPI document, from which clients generate code.
class NewsOutput(serializers.Serializer[Any]):
    items = WriterCountOutput(many=True)
    has_more = serializers.BooleanField(help_text=f"Whether there are more than these {ITEMS_MAX}.")


class ArticleCountOutput(serializers.Serializer[Any]):
    article_id = IdField()
    count = serializers.IntegerField()


class ArticleCountListOutput(serializers.Serializer[Any]):
    items = ArticleCountOutput(many=True)


def _readable_visits(request: Request) -> dict[int, datetime]:
    """Return the time in the query's `since` for each article that the caller may read."""
    visits = [visit.split("-") for visit in query_of(request, NewCountsQuery)["since"].split(",")]
    since = {int(article_id): datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=int(ms)) for article_id, ms in visits}
    # Ask the article service which articles the caller may read. `scope_of` returns the caller's readable boards.
    readable_ids = articles.readable(since, credentials_of(request), scope_of(request))
    return {article_id: since[article_id] for article_id in readable_ids}


def _blocked_ids(request: Request) -> set[int]:
    text = request.headers.get(BLOCKED_HEADER)
    if text is None:
        return set()
    if not _BLOCKED_IDS.fullmatch(text):
        raise BadInput(BLOCKED_HEADER, f"up to {BLOCKS_MAX} ids are allowed, with commas between", "invalid")
    return {int(writer_id) for writer_id in text.split(",")}


class NewCountsView(APIView):
    """The counts are grouped by writer, so that the caller can leave out blocked users without sending their ids."""

    @extend_schema(operation_id="comment_counts_new", parameters=[NewCountsQuery], responses=NewsOutput)
    def get(self, request: Request) -> Response:
        """Count each writer's comments on these articles after the given times. Unreadable articles are left out."""
        counts = selectors.counts_by_writer(_readable_visits(request), limit=ITEMS_MAX + 1)
        items = [dict(zip(("article_id", "writer_id", "count"), row, strict=True)) for row in counts[:ITEMS_MAX]]
        return Response(NewsOutput({"items": items, "has_more": len(counts) > ITEMS_MAX}).data)


class MemberCountsView(APIView):
    """The web service's lists use this route, whose response does not grow with the number of writers."""

    permission_classes = (IsAuthenticated,)

    @extend_schema(
        operation_id="comment_counts_for_member",
        parameters=[NewCountsQuery, _BLOCKED_PARAMETER],
        responses=ArticleCountListOutput,
    )
    def get(self, request: Request) -> Response:
        """Count the comments on these articles after the given times, without those of the caller and of blocked writers.

        Articles that are unreadable, or have no such comments, are left out.
        """
        ignored_writer_ids = _blocked_ids(request) | {caller_of(request).id}
        counts = selectors.counts_by_article(_readable_visits(request), ignored_writer_ids=ignored_writer_ids)
        items = [{"article_id": article_id, "count": count} for article_id, count in sorted(counts.items())]
        return Response(ArticleCountListOutput({"items": items}).data, headers={"Cache-Control": "no-store"})
