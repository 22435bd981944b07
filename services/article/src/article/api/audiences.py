"""The REST API of the reading policy (who may read the site and each board). Responses hold no texts, so GET needs no login."""

from typing import Any

from board_rules.reading import announcements
from board_rules.reading.policy import SITE_AUDIENCES
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import IdField
from servicekit.rest.identity import caller_of
from servicekit.rest.parsing import body_of, query_of

from article import audiences
from article.api.boards import reading_field
from article.api.serializers import AccessQuery


class PolicyInput(serializers.Serializer[Any]):
    site = serializers.ChoiceField(SITE_AUDIENCES, help_text="Who may read the site.")


class PolicyOutput(PolicyInput):
    site_is_fixed = serializers.BooleanField(help_text="Whether BOARD_READING keeps the site for members.")
    site_is_inherited = serializers.BooleanField(help_text="Whether `site` dates from a release before 2.0.")
    boards = serializers.DictField(child=serializers.CharField(), help_text="The `reading` of each board, by its id.")
    revision = serializers.CharField(allow_blank=True, help_text="Changes whenever the audience of an article may have changed.")


class AudienceOutput(serializers.Serializer[Any]):
    id = IdField()
    reading = reading_field()


class AudienceListOutput(serializers.Serializer[Any]):
    items = AudienceOutput(many=True)


class PolicyView(APIView):
    """Who may read the site and its boards."""

    @extend_schema(responses=PolicyOutput)
    def get(self, request: Request) -> Response:
        audiences.store_environment()  # Under Kubernetes, a server may have new variables before `migrate` has run with them.
        policy = audiences.policy()
        # Write the policy's revision to Valkey again, where other services watch it, in case Valkey was emptied or down.
        announcements.repeat(policy)
        return Response(PolicyOutput(vars(policy) | {"site_is_fixed": audiences.is_site_fixed()}).data)

    @extend_schema(request=PolicyInput, responses=PolicyOutput)
    def put(self, request: Request) -> Response:
        """Open the site to everybody, or restrict it to members. For staff. 409 when BOARD_READING forbids the change."""
        audiences.site_set(body_of(request, PolicyInput)["site"], by=caller_of(request))
        return self.get(request)


class AudiencesView(APIView):
    @extend_schema(operation_id="reading_articles", parameters=[AccessQuery], responses=AudienceListOutput)
    def get(self, request: Request) -> Response:
        """Return who may read each of these articles, deleted ones too. This holds until the policy's `revision` changes."""
        readings = audiences.of_articles(query_of(request, AccessQuery)["ids"])
        return Response({"items": [{"id": str(article_id), "reading": reading} for article_id, reading in readings.items()]})
