"""Tests the monitoring queries of the outbox: the number and age of unsent events, and the recent events of a key.

`publish` adds a row, whose key is the event's subject (the id of what it is about), and `sent_at` is set once the row was sent.
"""

import pytest
from django.db import transaction
from django.utils import timezone
from servicekit.outbox import backlog
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import NewEvent, publish

pytestmark = pytest.mark.usefixtures("database")


def write(key: str) -> None:
    with transaction.atomic():
        publish(NewEvent("order.placed", key, {"item": "tea"}, topic="orders"))


def test_waiting_returns_the_count_and_the_oldest_time_of_unsent_events() -> None:
    assert backlog.waiting() == backlog.Waiting(0, None)
    for key in ("7", "8", "9"):
        write(key)
    first, second, _ = OutboxEvent.objects.order_by("id")
    assert backlog.waiting() == backlog.Waiting(3, first.created_at)
    OutboxEvent.objects.filter(id=first.id).update(sent_at=timezone.now())
    assert backlog.waiting() == backlog.Waiting(2, second.created_at)


def test_events_of_a_key_are_searched_only_among_the_latest_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    for key in ("7", "8", "7", "7"):
        write(key)
    rows = list(OutboxEvent.objects.filter(key="7").order_by("id"))
    assert backlog.events_of("7") == rows
    monkeypatch.setattr(backlog, "LATEST_ROWS", 2)
    assert backlog.events_of("7") == rows[1:]
    assert backlog.events_of("9") == []
