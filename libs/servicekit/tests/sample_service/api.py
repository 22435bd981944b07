"""The views of the sample service on which servicekit is tested. They validate input, authenticate, or fail on request."""

import time
from pathlib import Path
from typing import Any

from django.core.exceptions import PermissionDenied
from django.db import InterfaceError, OperationalError
from rest_framework import serializers
from rest_framework.exceptions import Throttled
from rest_framework.permissions import AllowAny, IsAuthenticated
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.correlation import current_id
from servicekit.rest.fields import IdField
from servicekit.rest.identity import caller_of
from servicekit.rest.problems import BadInput, Conflict, FieldConflict, FieldForbidden, NotFound, Unavailable

FAILURES: dict[str, Exception] = {
    "not-found": NotFound("there is no thing 7"),
    "bad-input": BadInput("colour", "blue is needed", "not_blue"),
    "taken": FieldConflict("colour", "blue is taken", "taken"),
    "forbidden": FieldForbidden("colour", "gold is for staff", "reserved"),
    "denied": PermissionDenied("only the owner may paint it"),
    "conflict": Conflict("it was painted since", current={"colour": "red"}),
    "throttled": Throttled(wait=2.5),
    "unavailable": Unavailable("the store of things"),
    "operational": OperationalError("database is locked"),
    "interface": InterfaceError("connection already closed"),
    "defect": ZeroDivisionError("a secret of the code"),
}


class PartInput(serializers.Serializer[Any]):
    name = serializers.CharField(max_length=5)


class ThingInput(serializers.Serializer[Any]):
    id = IdField()
    name = serializers.CharField(max_length=10)
    parts = PartInput(many=True, required=False)


class ThingsView(APIView):
    """Takes a thing from anybody, or fails as asked."""

    permission_classes = (AllowAny,)

    def post(self, request: Request) -> Response:
        given = ThingInput(data=request.data)
        given.is_valid(raise_exception=True)
        return Response(ThingInput(given.validated_data).data, status=201)

    def get(self, request: Request) -> Response:
        failure = request.query_params.get("fail")
        if failure is not None:
            raise FAILURES[failure]
        return Response({"correlation_id": current_id()})


class ThingView(APIView):
    """Says which id was in the path."""

    def get(self, request: Request, thing_id: int) -> Response:
        return Response({"id": str(thing_id)})


class MeView(APIView):
    """Says who asks."""

    permission_classes = (IsAuthenticated,)

    def get(self, request: Request) -> Response:
        caller = caller_of(request)
        return Response({"id": str(caller.id), "name": caller.name, "is_staff": caller.is_staff})


class SlowView(APIView):
    """Creates the file `mark`, and responds when the test has deleted it."""

    def get(self, request: Request) -> Response:
        mark = Path(request.query_params["mark"])
        mark.touch()
        while mark.exists():
            time.sleep(0.01)
        return Response({"done": True})
