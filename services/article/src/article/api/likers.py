"""The internal route from which the read-view service loads who likes an article, where its events do not tell it."""

from typing import Any

from django.core.exceptions import PermissionDenied
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest import service_key
from servicekit.rest.fields import IdField
from servicekit.rest.parsing import query_of

from article import selectors

PAGE_SIZE = 1000


class LikersQuery(serializers.Serializer[Any]):
    cursor = IdField(required=False, help_text="The `next_cursor` of the previous page.")


class LikersOutput(serializers.Serializer[Any]):
    items = serializers.ListField(child=IdField(), help_text="The ids of users, in ascending order.")
    next_cursor = IdField(allow_null=True)
    like_version = serializers.IntegerField(help_text="The version of the likes that this page shows.")


class LikersView(APIView):
    @extend_schema(operation_id="articles_likers", parameters=[LikersQuery], responses=LikersOutput)
    def get(self, request: Request, article_id: int) -> Response:
        """A page of the users who like an article. Only the board's own services may read it."""
        key = request.META.get(service_key.META_NAME)
        if not key or not service_key.is_valid(key):
            raise PermissionDenied("this route is for the board's own services")
        after_id = query_of(request, LikersQuery).get("cursor", 0)
        like_version, user_ids = selectors.liker_page(article_id, after_id=after_id, limit=PAGE_SIZE + 1)
        page = user_ids[:PAGE_SIZE]
        next_cursor = page[-1] if len(user_ids) > PAGE_SIZE else None
        return Response(LikersOutput({"items": page, "next_cursor": next_cursor, "like_version": like_version}).data)
