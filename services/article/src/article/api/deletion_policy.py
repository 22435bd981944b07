"""The REST API of the site's setting for what an author's deletion keeps. It holds no texts, so GET needs no login."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import BooleanField
from servicekit.rest.identity import caller_of
from servicekit.rest.parsing import body_of

from article import withdrawing


class DeletionPolicy(serializers.Serializer[Any]):
    keeps_comments = BooleanField(
        help_text="If true, an article on which others have commented is only emptied when its author deletes it, on every route."
    )


class DeletionPolicyView(APIView):
    @extend_schema(responses=DeletionPolicy)
    def get(self, request: Request) -> Response:
        """Whether the comments of others stay when an author deletes an article. By default they do not."""
        return Response({"keeps_comments": withdrawing.keeps_comments()})

    @extend_schema(request=DeletionPolicy, responses=DeletionPolicy)
    def put(self, request: Request) -> Response:
        """Choose whether the comments of others stay when an author deletes an article. For staff."""
        withdrawing.policy_set(by=caller_of(request), **body_of(request, DeletionPolicy))
        return self.get(request)
