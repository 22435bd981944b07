"""`POST /v1/replays` lets staff apply one Kafka record to the service's read model again, after it has become a dead letter."""

from typing import Any

from django.conf import settings
from django.core.exceptions import PermissionDenied
from django.utils.module_loading import import_string
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from servicekit.config.project import bootstrap_servers, inbox_group
from servicekit.consuming.positions import DependencyDown
from servicekit.rest.fields import StringField
from servicekit.rest.identity import caller_of
from servicekit.rest.problems import Conflict, NotFound, Unavailable

TOPIC_MAX = 249
PARTITION_MAX, OFFSET_MAX = 2**31 - 1, 2**63 - 2


class ReplayInput(serializers.Serializer[Any]):
    """The address of the record, not of its dead letter."""

    topic = StringField("[a-zA-Z0-9._-]+", max_length=TOPIC_MAX)
    partition = serializers.IntegerField(min_value=0, max_value=PARTITION_MAX)
    offset = serializers.IntegerField(min_value=0, max_value=OFFSET_MAX)
    timestamp_ms = serializers.IntegerField(required=False, help_text="If given, a record with another timestamp is not found.")


class ReplayOutput(serializers.Serializer[Any]):
    type = serializers.CharField()
    subject = serializers.CharField()


class ReplaysView(APIView):
    """Records that are handled again."""

    # The dotted name of a function that returns the projection: the object that applies events, and lists its `topics`.
    make_projection = "servicekit.projections.projecting.live_projection"

    @extend_schema(request=ReplayInput, responses={200: ReplayOutput})
    def post(self, request: Request) -> Response:
        """Handle a record again. For staff. 409 when it fails again; it has changed nothing then."""
        if not caller_of(request).is_staff:
            raise PermissionDenied("only staff may replay records")
        given = ReplayInput(data=request.data)
        given.is_valid(raise_exception=True)
        address = given.validated_data
        projection = import_string(self.make_projection)()
        if address["topic"] not in projection.topics:
            raise NotFound(f"the group {settings.GROUP or inbox_group()} does not read {address['topic']}")
        # Imported here, so that a web process loads the Kafka client only when it replays a record.
        from servicekit.consuming.replaying import NoRecord, StillFails, replay  # noqa: PLC0415

        try:
            event = replay(bootstrap_servers(), projection, **address)
        except NoRecord as error:
            raise NotFound(str(error)) from error
        except StillFails as error:
            raise Conflict(str(error)) from error
        except DependencyDown as error:
            raise Unavailable(str(error)) from error
        return Response(ReplayOutput({"type": event.type, "subject": event.subject}).data)
