"""Reads the rows of a service's outbox table as events, for tests of what the service publishes."""

from servicekit.envelope import Envelope, decode


def outbox_events() -> list[Envelope]:
    """Return the events in the order of their rows, each validated against its schema."""
    from servicekit.outbox.models import OutboxEvent

    found = []
    for row in OutboxEvent.objects.order_by("id"):
        event = decode(bytes(row.value))
        assert row.key == event.subject
        found.append(event)
    return found
