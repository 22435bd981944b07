"""The REST API for lists that mark new comments: how many each person wrote since a reader's last visit."""

from datetime import UTC, datetime, timedelta
from typing import Any

from board_rules.reading.routes import credentials_of, scope_of
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import ID, IdField, StringField
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.parsing import query_of

from comment import selectors
from comment.articles import articles

ITEMS_MAX = 2000
_VISIT = f"{ID}-[0-9]{{1,14}}"  # A reader's last visit to an article: "ARTICLE_ID-MILLISECONDS". `since` is a list of these.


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


class NewCountsView(APIView):
    """The counts are grouped by writer, so that the caller can leave out blocked users without sending their ids."""

    @extend_schema(operation_id="comment_counts_new", parameters=[NewCountsQuery], responses=NewsOutput)
    def get(self, request: Request) -> Response:
        """Count each writer's comments on these articles after the given times. Unreadable articles are left out."""
        visits = [visit.split("-") for visit in query_of(request, NewCountsQuery)["since"].split(",")]
        since = {int(article_id): datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=int(ms)) for article_id, ms in visits}
        # Ask the article service which articles the caller may read. `scope_of` returns the caller's readable boards.
        readable_ids = articles.readable(since, credentials_of(request), scope_of(request))
        counts = selectors.counts_by_writer({article_id: since[article_id] for article_id in readable_ids}, limit=ITEMS_MAX + 1)
        items = [dict(zip(("article_id", "writer_id", "count"), row, strict=True)) for row in counts[:ITEMS_MAX]]
        return Response(NewsOutput({"items": items, "has_more": len(counts) > ITEMS_MAX}).data)
