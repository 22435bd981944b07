"""The REST API endpoint with the site's name, tagline, rules and URL."""

from typing import Any

from django.conf import settings
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.permissions import AllowAny
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from board_web.base.deployment import absolute
from board_web.base.site import mode
from board_web.base.site.current import current


class SiteOutput(serializers.Serializer[Any]):
    name = serializers.CharField()
    tagline = serializers.CharField()
    rules = serializers.CharField(help_text="Markdown.")
    url = serializers.CharField(help_text="What links to the board's pages begin with.")
    is_public = serializers.BooleanField(help_text="Whether `url` is for other machines as well.")
    is_club = serializers.BooleanField(help_text="Whether the board serves a club rather than learners.")
    time_zone = serializers.CharField(help_text="Such as Asia/Seoul.")
    services_off = serializers.ListField(child=serializers.CharField(), help_text="Services that this board does not run.")


class SiteView(APIView):
    """The board as a whole."""

    authentication_classes = ()
    permission_classes = (AllowAny,)

    @extend_schema(responses=SiteOutput)
    def get(self, request: Request) -> Response:
        """The site's name, rules and address."""
        site = current.site
        found = {"name": site.name, "tagline": site.tagline, "rules": site.rules, "time_zone": settings.TIME_ZONE}
        audience = {"is_public": bool(settings.PUBLIC_URL), "is_club": mode.is_club()}
        deployment = {"url": absolute(None, ""), "services_off": settings.SERVICES_OFF}
        return Response(SiteOutput(found | deployment | audience).data)
