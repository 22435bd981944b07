"""The REST API that gives the web service a pagination cursor for each sitemap file, so that it need not list all articles."""

from typing import Any

from board_rules.reading.routes import scope_of
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import IdField
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.parsing import query_of

from article import selectors

# A sitemap index may list 50,000 sitemaps, and the newest part needs no cursor.
CURSORS_MAX = 49_999


class CursorsQuery(serializers.Serializer[Any]):
    every = serializers.IntegerField(min_value=PAGE_SIZE_MAX, max_value=50_000, help_text="Articles in a part, hidden ones too.")


class CursorsOutput(serializers.Serializer[Any]):
    items = serializers.ListField(child=IdField())


class CursorsView(APIView):
    @extend_schema(operation_id="articles_cursors", parameters=[CursorsQuery], responses=CursorsOutput)
    def get(self, request: Request) -> Response:
        """Return the cursors that divide the list of all articles into parts, oldest first. The newest part needs none."""
        found = selectors.article_cursors(
            every=query_of(request, CursorsQuery)["every"], limit=CURSORS_MAX, scope=scope_of(request)
        )
        return Response(CursorsOutput({"items": found}).data)
