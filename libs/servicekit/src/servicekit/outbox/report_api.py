"""`GET /v1/outbox` reports how many events wait to be sent to Kafka, since when and why. `?key=` adds that key's event times."""

from collections.abc import Callable
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from servicekit.outbox import backlog, faults, position_table, refusals
from servicekit.rest.fields import IdField, TimeField
from servicekit.rest.parsing import query_of


class OutboxQuery(serializers.Serializer[Any]):
    key = IdField(required=False, help_text="The key of the events: the id of their subject.")


class EventOutput(serializers.Serializer[Any]):
    created_at = TimeField()
    sent_at = TimeField(allow_null=True, help_text="When all in-sync replicas had it; null while it waits.")


class RefusedOutput(serializers.Serializer[Any]):
    topic = serializers.CharField()
    error = serializers.CharField(help_text="librdkafka's name of the error.")
    reason = serializers.CharField(help_text="The cause and its remedy.")
    count = serializers.IntegerField()


class OutboxOutput(serializers.Serializer[Any]):
    unsent = serializers.IntegerField()
    oldest_at = TimeField(allow_null=True, help_text="When the oldest unsent event was written.")
    refused = RefusedOutput(many=True, help_text="The unsent events that Kafka refuses, by topic and error.")
    events = EventOutput(many=True, help_text="Those of `key` among the latest events, oldest first.")
    log = serializers.ChoiceField(faults.STATES, help_text="How the log stands to the database. `republish` repairs a fault.")


class OutboxView(APIView):
    """The events that wait to be sent, without their contents."""

    # Set through `as_view` by a service with private objects: returns whether this request may see the events of this key.
    may_read: Callable[[Request, int], bool] | None = None

    @extend_schema(parameters=[OutboxQuery], responses=OutboxOutput)
    def get(self, request: Request) -> Response:
        query, waiting = query_of(request, OutboxQuery), backlog.waiting()
        # Call `may_read` even for a key without events, or its errors and headers would reveal which private objects have some.
        is_shown = "key" in query and (self.may_read is None or self.may_read(request, int(query["key"])))
        events = backlog.events_of(str(query["key"])) if is_shown else []
        found = {"unsent": waiting.unsent, "oldest_at": waiting.oldest_at, "refused": refusals.summary(), "events": events}
        return Response(OutboxOutput(found | {"log": position_table.state()}).data)  # Whether Kafka matches the database.
