"""`GET /v1/comparison` reports the last run of the job that checks and repairs a read model against its source services."""

from typing import Any

from django.conf import settings
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from servicekit.consuming.positions import DependencyDown
from servicekit.projections.store import ProjectionStore, connect
from servicekit.rest.problems import NotFound, Unavailable
from servicekit.runtime.valkey_names import Note


class ReportOutput(serializers.Serializer[Any]):
    """See `servicekit.projections.comparing.Report`."""

    began = serializers.CharField()  # When the run began.
    compared = serializers.IntegerField()
    repaired = serializers.IntegerField()
    left_to_events = serializers.IntegerField()  # Differences that unread events will resolve.
    complete = serializers.BooleanField()  # False if the next run has to continue this one.
    problem = serializers.CharField(allow_null=True)


class ComparisonView(APIView):
    """The last comparison."""

    @extend_schema(responses=ReportOutput)
    def get(self, request: Request) -> Response:
        with connect(settings.VALKEY_URL) as client:
            try:
                noted = ProjectionStore(client, settings.SERVICE).noted(Note.COMPARISON)
            except DependencyDown as error:
                raise Unavailable(str(error)) from error
        if noted is None:
            raise NotFound("the projection has not been compared with its origins yet")
        return Response(ReportOutput(noted["report"]).data)
