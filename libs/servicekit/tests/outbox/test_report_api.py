"""Tests `GET /v1/outbox`, which reports the events that wait to be sent to Kafka, and with `?key=` the times of one key's events.

`write(key)` adds an unsent event to the outbox table. The view's option `may_read` decides whose events a caller may see.
"""

import json
from typing import Any

import pytest
from django.test import RequestFactory
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.report_api import EventOutput, OutboxOutput, OutboxView

from .test_backlog import write

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


def report(query: str = "", **options: Any) -> dict[str, Any]:
    """Return the response's body, after checking that it has null only where the serializers, and so OpenAPI, allow it."""
    response = OutboxView.as_view(permission_classes=(), **options)(RequestFactory().get(f"/v1/outbox?{query}"))
    body = json.loads(response.render().content)
    for serializer, found in [(OutboxOutput(), body), *((EventOutput(), event) for event in body["events"])]:
        assert all(serializer.fields[name].allow_null for name, value in found.items() if value is None)
    return body


def test_an_empty_outbox_has_no_oldest_event() -> None:
    body = report()
    assert (body["unsent"], body["oldest_at"], body["refused"], body["events"]) == (0, None, [], [])


def test_events_are_listed_for_a_key_that_the_caller_may_read() -> None:
    for key in ("7", "7", "8"):
        write(key)
    first = OutboxEvent.objects.earliest("id")
    OutboxEvent.objects.filter(id=first.id).update(sent_at=first.created_at)
    body = report("key=7")
    sent, waiting = body["events"]
    assert (body["unsent"], body["oldest_at"]) == (2, waiting["created_at"])
    assert (sent["sent_at"], waiting["sent_at"]) == (sent["created_at"], None)

    def may_read(request: Any, key: int) -> bool:
        return request.method == "GET" and key == 8

    assert [len(report(query, may_read=may_read)["events"]) for query in ("", "key=7", "key=8")] == [0, 0, 1]
