"""Helpers for a project's own tests: list the events that it has published, and deliver an event to its handlers.

They need only the test's database, and no Kafka, Valkey or worker. They work in Django's `TestCase` and `TransactionTestCase`,
and with pytest-django. Each event is encoded and decoded by the code that does so in production.
"""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, cast

from confluent_kafka import TIMESTAMP_NOT_AVAILABLE, Message
from django.test.testcases import DatabaseOperationForbidden  # type: ignore[attr-defined]

from servicekit.consuming.positions import Step
from servicekit.consuming.records import Headers, open_record
from servicekit.envelope import CONTENT_TYPE, BadEvent, Envelope, UnknownType, encode, parse_object, topic_of
from servicekit.outbox import databases
from servicekit.outbox.databases import MissingTransactionWarning

# Whatever imports models is imported where it is used. So a conftest.py can import this module before Django is set up, and a
# project needs only the app that it uses.
if TYPE_CHECKING:
    from servicekit.outbox.models import OutboxEvent
    from servicekit.outbox.publishing import NewEvent

__all__ = ["MissingTransactionWarning", "deliver", "published"]


def published(event_type: str | None = None, *, topic: str | None = None, using: str | None = None) -> list[Envelope]:
    """Return the events in the outbox, oldest first, as a handler would get them. Celery tasks are left out.

    `event_type` and `topic` select some of them. `using` names one database. Without it, the list has the events of every outbox
    that the test may query, one database after another.

    The `data` of a tombstone is None, and that of a bare payload is `bytes` unless it is a JSON object.
    """
    rows = _rows_of_all_databases() if using is None else _rows(using)
    events = [_event_of(row) for row in rows if topic in (None, row.topic)]
    return [event for event in events if event_type in (None, event.type)]


def deliver(event: "Envelope | NewEvent") -> Envelope:
    """Call the inbox's handlers for an event, in one transaction, as the worker does. Returns the event as they have got it.

    A `NewEvent` gets a new id each time. An `Envelope` keeps its id, so a second delivery is a duplicate and calls no handler.
    An `Envelope` has no headers, and one with a `dict` is sent whole. For headers or a bare `dict`, pass a `NewEvent`.

    Nothing is retried: a handler's exception, also `RetryLater`, rolls the transaction back and reaches the caller. Raises
    AssertionError if no handler takes this type on this topic, and ValueError or BadEvent for an event that `publish` refuses.
    """
    return _deliver_record(cast("Message", _message_of(event)))


def _deliver_record(record: Message) -> Envelope:
    from servicekit.inbox.handling import make_inbox  # noqa: PLC0415

    inbox, topic = make_inbox(), str(record.topic())
    try:
        envelope = open_record(record, inbox.types)
    except UnknownType as error:
        raise _no_handler(error.type, topic) from None
    if not inbox.reads(topic) or not inbox.subscriptions(envelope.type, topic):
        raise _no_handler(envelope.type, topic)
    # A repeated step, as in the replay of a dead letter, needs no stored position.
    inbox.apply(Step(topic, partition=0, expected=0, next=1, is_repeated=True), envelope)
    return envelope


def _no_handler(event_type: str, topic: str) -> AssertionError:
    return AssertionError(
        f"no handler takes {event_type!r} on the topic {topic!r}, so the worker would ignore the event. "
        f"Put a function with @handles({event_type!r}, topic={topic!r}) into consumers.py of an installed app"
    )


def _rows_of_all_databases() -> "list[OutboxEvent]":
    """Skip the databases that are not in the test's `databases`, where it cannot have published, unless that leaves none."""
    rows, refusals = [], []
    for alias in databases.aliases():
        try:
            if not databases.is_presumed(alias) or databases.has_table(alias):
                rows += _rows(alias)
        except DatabaseOperationForbidden as refusal:
            refusals.append(refusal)
    if len(refusals) == len(databases.aliases()):
        raise refusals[0]
    return rows


def _rows(alias: str) -> "list[OutboxEvent]":
    from servicekit.outbox.models import TASK_QUEUE, OutboxEvent  # noqa: PLC0415

    return list(OutboxEvent.objects.using(alias).exclude(topic=TASK_QUEUE).order_by("id"))


def _event_of(row: "OutboxEvent") -> Envelope:
    message = _message_of_row(row)
    has_attributes_in_headers = "ce_specversion" in dict(message.headers())
    if has_attributes_in_headers and not _is_json_object(message.value()):
        # `open_record` returns only a JSON object as data, so it decodes just the attributes here.
        envelope = open_record(cast("Message", replace(message, _value=b"{}")), _AnyType())
        envelope = replace(envelope, data=message.value())
    else:
        envelope = open_record(cast("Message", message), _AnyType())
    return replace(envelope, partition=None, offset=None)  # An event gets these only when it is sent.


def _is_json_object(value: bytes | None) -> bool:
    try:
        parse_object(value)
    except BadEvent:
        return False
    return True


def _message_of(event: "Envelope | NewEvent") -> "_Message":
    """Return the record that a publisher would send for this event."""
    if not isinstance(event, Envelope):
        from servicekit.outbox.publishing import now, outbox_row  # noqa: PLC0415

        return _message_of_row(outbox_row(event, now()))
    topic = topic_of(event.type, event.topic)
    if event.data is None or isinstance(event.data, bytes):
        from servicekit.outbox import keys, models, records  # noqa: PLC0415

        mode = records.Mode.TOMBSTONE if event.data is None else records.Mode.BARE
        value = records.with_options(encode(replace(event, data={})), mode, {}, event.data)
        return _message_of_row(models.OutboxEvent(topic=topic, key=keys.for_column(event.subject), value=value))
    return _Message(topic, event.subject.encode(), encode(event), [("content-type", CONTENT_TYPE.encode())])


def _message_of_row(row: "OutboxEvent") -> "_Message":
    from servicekit.outbox.records import record_of  # noqa: PLC0415

    record = record_of(row)
    return _Message(record.topic, record.key, record.value, list(record.headers.items()))


class _AnyType:
    """The container of all event types."""

    def __contains__(self, event_type: object) -> bool:
        return True


@dataclass(frozen=True)
class _Message:
    """A stand-in for confluent-kafka's `Message`, which Python code cannot create in every release that we support."""

    _topic: str
    _key: bytes | None
    _value: bytes | None
    _headers: Headers

    def topic(self) -> str:
        return self._topic

    def key(self) -> bytes | None:
        return self._key

    def value(self) -> bytes | None:
        return self._value

    def headers(self) -> Headers:
        return self._headers

    def partition(self) -> int:
        return 0

    def offset(self) -> int:
        return 0

    def timestamp(self) -> tuple[int, int]:
        return TIMESTAMP_NOT_AVAILABLE, -1
