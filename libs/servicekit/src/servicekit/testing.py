"""Helpers for a project's own tests: list the events that it has published, deliver one to its handlers, or run the worker.

Only `run_worker` needs a broker. All work in Django's `TestCase` and `TransactionTestCase`, and with pytest-django. Each event is
encoded and decoded by the code that does so in production.
"""

import itertools
import os
import threading
from dataclasses import replace
from typing import TYPE_CHECKING, TypeVar, overload

from django.apps import apps
from django.db import connections
from django.test import override_settings
from django.test.testcases import DatabaseOperationForbidden  # type: ignore[attr-defined]

from servicekit.consuming.positions import Step
from servicekit.consuming.records import Record, read_cloud_event
from servicekit.envelope import (
    CONTENT_TYPE,
    BadEvent,
    Envelope,
    EventType,
    UnknownType,
    encode,
    encode_without_data,
    parse_object,
    topic_of,
    with_declared_data,
)
from servicekit.outbox import databases
from servicekit.outbox.databases import MissingTransactionWarning

# Whatever imports models is imported where it is used. So a conftest.py can import this module before Django is set up, and a
# project needs only the app that it uses.
if TYPE_CHECKING:
    from servicekit.outbox.models import OutboxEvent
    from servicekit.outbox.publishing import NewEvent

__all__ = ["MissingTransactionWarning", "deliver", "published", "run_worker"]
_offsets = itertools.count(1)
Data = TypeVar("Data")


@overload
def published(event_type: EventType[Data], *, topic: str | None = None, using: str | None = None) -> list[Envelope[Data]]: ...


@overload
def published(event_type: str | None = None, *, topic: str | None = None, using: str | None = None) -> list[Envelope]: ...


def published(event_type: str | None = None, *, topic: str | None = None, using: str | None = None) -> list[Envelope]:
    """Return the events in the outbox, oldest first, as a handler would get them. Celery tasks are left out.

    `event_type` and `topic` select some of them. `using` names one database. Without it, the list has the events of every outbox
    that the test may query, one database after another.

    The `data` of a tombstone is None, and that of a bare payload is `bytes` unless it is a JSON object.
    """
    rows = [row for alias in (_usable_outboxes() if using is None else [using]) for row in _rows(alias)]
    events = [_event_of(row) for row in rows if topic in (None, row.topic)]
    return [event for event in events if event_type in (None, event.type)]


def deliver(event: "Envelope | NewEvent | Record", *, group: str | None = None) -> Envelope:
    """Call the inbox's handlers for an event, as the worker does. Returns the event as they have got it.

    Each consumer group gets it in a transaction of its own, in the order of their names. `group` selects one.

    A `NewEvent` gets a new id each time. An `Envelope` keeps its id, so a second delivery is a duplicate and calls no handler.
    An `Envelope` with a `dict` is sent whole. For a bare `dict`, pass a `NewEvent`. A `Record` is what another program has
    written. It goes through its topic's decoder, at a new offset each time unless it has one.

    Nothing is retried: an exception of a decoder or a handler, also `RetryLater`, reaches the caller, and the transaction is
    rolled back. Raises AssertionError if no handler takes this type on this topic, and ValueError or BadEvent for an event that
    `publish` refuses or that would become a dead letter.
    """
    from servicekit.inbox.handling import declared_groups, make_inbox  # noqa: PLC0415

    record = _record_of(event)
    record = replace(record, offset=record.offset or next(_offsets))
    inboxes = [make_inbox(name) for name in ([group] if group else declared_groups())] or [make_inbox()]
    # A group that does not read the topic is asked only for the event's type, which the error names.
    event_type, delivered = "", None
    for inbox in [inbox for inbox in inboxes if inbox.reads(record.topic)] or inboxes[:1]:
        try:
            envelope = inbox.decode_record(record)
        except UnknownType as error:
            event_type = error.type
            continue
        event_type = envelope.type
        if inbox.reads(record.topic) and inbox.subscriptions_of(envelope, record.topic):
            # A repeated step, as in the replay of a dead letter, needs no stored position.
            inbox.apply(Step(record.topic, partition=0, expected=0, next=1, is_repeated=True), envelope)
            delivered = envelope
    if delivered is None:
        raise _no_handler(event_type, record.topic)
    return delivered


def run_worker(bootstrap_servers: str, *, timeout: float = 60.0) -> None:
    """Send the outbox to this broker, and run every group's handlers, until nothing is left to do.

    It runs in the calling thread, and so in the test's transaction. Retries count as usual, but take no time, so an event that
    keeps failing is a dead letter when this returns. Raises AssertionError if there is still work after `timeout` seconds.
    """
    stop = threading.Event()
    timer = threading.Timer(timeout, stop.set)
    timer.start()
    try:
        # The project's own login is for another cluster.
        with override_settings(KAFKA_BOOTSTRAP_SERVERS=bootstrap_servers, KAFKA_OPTIONS={}, BOARD_KAFKA_CONFIG=os.devnull):
            while _work_once(stop):
                if stop.is_set():
                    raise AssertionError(f"the worker is still busy after {timeout:g} s; do handlers publish without end?")
    finally:
        timer.cancel()


def _work_once(stop: threading.Event) -> bool:
    """Empty each outbox, and let the groups catch up. Return whether there was anything to do."""
    sent_count, were_behind = 0, False
    if apps.is_installed("servicekit.outbox"):
        from servicekit.outbox.sending.relay import Relay  # noqa: PLC0415

        sent_count = sum(Relay(using=alias).drain() for alias in _usable_outboxes())
    if apps.is_installed("servicekit.inbox"):
        from servicekit.inbox.catching_up import catch_up  # noqa: PLC0415

        were_behind = catch_up(stop)
    return sent_count > 0 or were_behind


def _no_handler(event_type: str, topic: str) -> AssertionError:
    return AssertionError(
        f"no handler takes {event_type!r} on the topic {topic!r}, so the worker would ignore the event. "
        f"Put a function with @handles({event_type!r}, topic={topic!r}) into consumers.py of an installed app"
    )


def _usable_outboxes() -> list[str]:
    """Skip the databases that are not in the test's `databases`, where it cannot have published, unless that leaves none."""
    aliases, refusals = [], []
    for alias in databases.aliases():
        try:
            connections[alias].cursor().close()
            if not databases.is_presumed(alias) or databases.has_table(alias):
                aliases.append(alias)
        except DatabaseOperationForbidden as refusal:
            refusals.append(refusal)
    if len(refusals) == len(databases.aliases()):
        raise refusals[0]
    return aliases


def _rows(alias: str) -> "list[OutboxEvent]":
    from servicekit.outbox.models import TASK_QUEUE, OutboxEvent  # noqa: PLC0415

    return list(OutboxEvent.objects.using(alias).exclude(topic=TASK_QUEUE).order_by("id"))


def _event_of(row: "OutboxEvent") -> Envelope:
    record = _record_of_row(row)
    has_attributes_in_headers = "ce_specversion" in record.headers
    if has_attributes_in_headers and not _is_json_object(record.value):
        # Only a JSON object can be read as an event's data, so this decodes just the attributes.
        envelope = read_cloud_event(replace(record, value=b"{}"), _AnyType())
        envelope = replace(envelope, data=record.value, is_tombstone=record.value is None)
    else:
        envelope = with_declared_data(read_cloud_event(record, _AnyType()))
    return replace(envelope, partition=None, offset=None)  # An event gets these only when it is sent.


def _is_json_object(value: bytes | None) -> bool:
    try:
        parse_object(value)
    except BadEvent:
        return False
    return True


def _record_of(event: "Envelope | NewEvent | Record") -> Record:
    """Return the record that a publisher would send for this event."""
    if isinstance(event, Record):  # As Kafka's client does, take a text for its bytes in UTF-8.
        encoded = {name: _as_bytes(value) for name, value in event.headers.items()}
        return replace(event, key=_as_bytes(event.key), value=_as_bytes(event.value), headers=encoded)
    if not isinstance(event, Envelope):
        from servicekit.outbox.publishing import now, outbox_row  # noqa: PLC0415

        return _record_of_row(outbox_row(event, now()))
    topic = topic_of(event.type, event.topic)
    payload = None if event.is_tombstone else event.data
    # CloudEvents' own headers are made anew from the event.
    headers = {name: text.encode() for name, text in event.headers.items() if not name.startswith(("ce_", "content-type"))}
    if payload is None or isinstance(payload, bytes):
        from servicekit.outbox import keys, models, records  # noqa: PLC0415

        mode = records.Mode.TOMBSTONE if payload is None else records.Mode.BARE
        value = records.with_options(encode_without_data(event), mode, headers, payload)
        return _record_of_row(models.OutboxEvent(topic=topic, key=keys.for_column(event.subject), value=value))
    return Record(topic, encode(event), event.subject.encode(), headers | {"content-type": CONTENT_TYPE.encode()})


def _as_bytes(value: object) -> bytes | None:
    if value is None or isinstance(value, bytes):
        return value
    if not isinstance(value, str):
        raise TypeError(f"a record has bytes, a text or None, found {value!r}; for JSON, pass json.dumps(...)")
    return value.encode()


def _record_of_row(row: "OutboxEvent") -> Record:
    from servicekit.outbox.records import record_of  # noqa: PLC0415

    sent = record_of(row)
    return Record(sent.topic, sent.value, sent.key, sent.headers)


class _AnyType:
    """The container of all event types."""

    def __contains__(self, event_type: object) -> bool:
        return True
