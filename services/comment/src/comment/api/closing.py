"""The internal route with which the article service closes a thread, before it deletes an article for its author or an import."""

from typing import Any

from django.core.exceptions import PermissionDenied
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.permissions import AllowAny
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest import service_key
from servicekit.rest.fields import IdField
from servicekit.rest.parsing import query_of

from comment import services


class ClosingQuery(serializers.Serializer[Any]):
    writer_id = IdField(required=False, help_text="The author who deletes the article. Without it, every comment counts.")


class ClosingOutput(serializers.Serializer[Any]):
    is_closed = serializers.BooleanField(help_text="False if others have commented. The thread then stays open.")


class ClosedView(APIView):
    permission_classes = (AllowAny,)  # The service key takes the place of a token.

    @extend_schema(operation_id="articles_close_thread", request=None, parameters=[ClosingQuery], responses=ClosingOutput)
    def put(self, request: Request, article_id: int) -> Response:
        """Refuse new comments for two minutes, unless others have commented. Only the board's own services may."""
        key = request.META.get(service_key.META_NAME)
        if not key or not service_key.is_valid(key):
            raise PermissionDenied("this route is for the board's own services")
        return Response({"is_closed": services.thread_close(article_id=article_id, **query_of(request, ClosingQuery))})
