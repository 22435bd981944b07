"""`GET /v1/comparison` returns the report of the last comparison of the projection with its owning services."""

from typing import Any

from django.conf import settings
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from servicekit.consuming.comparing import NOTE
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.store import ProjectionStore, connect
from servicekit.rest.problems import NotFound, Unavailable


class ReportOutput(serializers.Serializer[Any]):
    """See `servicekit.consuming.comparing.Report`."""

    began = serializers.CharField()
    compared = serializers.IntegerField()
    repaired = serializers.IntegerField()
    left_to_events = serializers.IntegerField()
    complete = serializers.BooleanField()
    problem = serializers.CharField(allow_null=True)


class ComparisonView(APIView):
    """The last comparison."""

    @extend_schema(responses=ReportOutput)
    def get(self, request: Request) -> Response:
        with connect(settings.VALKEY_URL) as client:
            try:
                noted = ProjectionStore(client, settings.SERVICE).noted(NOTE)
            except DependencyDown as error:
                raise Unavailable(str(error)) from error
        if noted is None:
            raise NotFound("the projection has not been compared with its origins yet")
        return Response(ReportOutput(noted["report"]).data)
