"""Writes events into the outbox table, in the transaction of the rows that they describe.

`servicekit.outbox.sending.relay.Relay` sends them to Kafka later. `manage.py worker` runs it, because `apps.py` here lists it.
"""

import logging
import re
import uuid
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial

from django.conf import settings
from django.db import transaction

from servicekit.config.kafka_config import for_producer
from servicekit.config.project import kafka_options, service_name
from servicekit.correlation import require_id
from servicekit.db import plain_sql
from servicekit.db.sqlite_lock import after_unlock
from servicekit.envelope import KINDS, NUMBERS, BadEvent, Envelope, encode, encode_without_data, topic_of
from servicekit.events.declaring import DECLARED
from servicekit.events.new_event import NewEvent as NewEvent  # noqa: PLC0414 - publishers import it from here
from servicekit.outbox import databases, keys, records, version_notes
from servicekit.outbox.attributes import check_source, check_subject
from servicekit.outbox.changes import changes
from servicekit.outbox.headers import encode_headers
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.records import Mode
from servicekit.outbox.transactions import UnitOfWork
from servicekit.outbox.waking import wake_relay
from servicekit.telemetry import tracing

log = logging.getLogger(__name__)
# librdkafka's default for message.max.bytes, and an allowance for a record's framing and the headers that any record may have.
MESSAGE_MAX_BYTES = 1_000_000
RECORD_OVERHEAD_BYTES = 200
_HEADER_OVERHEAD_BYTES = 10  # The lengths of a header's name and value are varints of up to five bytes.
_HEADER_NUMBER_MAX = 10**18 - 1  # Consumers of release 1.4.0 read a number of up to 18 digits from a header.
_INSERT_ROWS = 500  # How many rows `publish_all` holds in memory at a time.
# Kafka's rule for topic names (org.apache.kafka.common.internals.Topic).
_TOPIC_NAME = re.compile(r"(?!\.\.?$)[A-Za-z0-9._-]{1,249}")


def now() -> datetime:
    """Return the UTC time truncated to milliseconds, as events carry it, so that a row agrees exactly with its event."""
    found = datetime.now(UTC)
    return found.replace(microsecond=found.microsecond // 1000 * 1000)


def unit_of_work(using: str | None = None) -> UnitOfWork:
    """Open a transaction that writes, like `transaction.atomic(using)`. Crash tests can kill the process around its commit.

    Use it in a `with` statement, or as the decorator of a synchronous function. Django has no transactions in async code, so
    there it raises TypeError, or SynchronousOnlyOperation for a `with` statement.

    On SQLite it first queues for the write lock, so that no writer starves, and raises OperationalError if that takes too long.
    """
    if callable(using):
        raise TypeError("write @unit_of_work() with its parentheses")
    return UnitOfWork(using)


def publish(event: NewEvent, *, time: datetime | None = None, using: str | None = None) -> None:
    """Write an event into the outbox. The relay sends it after the transaction has committed, and never after a rollback.

    Call it inside `transaction.atomic()` or `unit_of_work()`. Events of one subject and topic are sent in the order of their
    commits if the caller has locked the subject's row first, for example with `select_for_update()`.

    `time` is when the event happened, and defaults to now. The event is written to the database that has a transaction open. If
    several have one, it goes to the database that `using` names, or else to the main one (`default`, unless a router or
    OUTBOX_DATABASES says otherwise).

    Raises TransactionManagementError outside a transaction or if it is ambiguous which one is meant, and ImproperlyConfigured on
    a database that no relay reads. Raises ValueError if the topic is missing or invalid, and BadEvent if the event is invalid or
    too large to be sent.
    """
    alias = databases.of_transaction(using, "an event is published", function="publish")
    _insert(outbox_row(event, time or now()), alias)
    _note_version(event, alias)
    _announce_after_commit([str(event.subject)], alias)


def publish_all(events: Sequence[tuple[NewEvent, datetime]], *, using: str | None = None) -> None:
    """Publish many events in order, each with the time at which it happened. Raises what `publish` raises.

    The rows are inserted in bulk, and the relay is woken once.
    """
    alias = databases.of_transaction(using, "an event is published", function="publish_all")
    for start in range(0, len(events), _INSERT_ROWS):
        rows = [outbox_row(event, time) for event, time in events[start : start + _INSERT_ROWS]]
        OutboxEvent.objects.using(alias).bulk_create(rows)
    for event, _ in events:
        _note_version(event, alias)
    _announce_after_commit({str(event.subject) for event, _ in events}, alias)


def _insert(row: OutboxEvent, alias: str) -> None:
    """Save a new row. On SQLite all other writers wait for this, and the ORM would take longer than the database does."""
    sql = "INSERT INTO outbox_event (topic, key, value, created_at) VALUES (%s, %s, %s, %s)"
    with transaction.atomic(alias, savepoint=False):  # Even if the caller catches an error, nothing commits without its event.
        plain_sql.execute(sql, row.topic, row.key, row.value, plain_sql.current_time(alias), using=alias)


def _note_version(event: NewEvent, alias: str) -> None:
    id_field = getattr(settings, "OUTBOX_NOTED_VERSIONS", {}).get(event.type)
    if id_field is not None and event.aggregate is not None and isinstance(event.data, Mapping):
        _, version = event.aggregate
        version_notes.note(event.data[id_field], version, event.type, using=alias)


def _announce_after_commit(subjects: Iterable[str], alias: str) -> None:
    """Call Valkey after the commit. The order among writers does not matter, so on SQLite the next one need not wait for that."""
    noted_subjects = list(subjects) if getattr(settings, "OUTBOX_NOTES_CHANGES", False) else []
    transaction.on_commit(partial(after_unlock, partial(_announce, noted_subjects)), using=alias)


def _announce(subjects: Sequence[str]) -> None:
    """Tell the caches that these subjects have changed, and wake the relay. The last note does both in one call."""
    for subject in subjects[:-1]:
        changes.note(subject)
    if not subjects or not changes.note(subjects[-1], wakes_relay=True):
        _try_to_wake_relay()


def _try_to_wake_relay() -> None:
    """The wake-up only shortens the delay. If it is lost, the relay finds the row at its next poll."""
    try:
        wake_relay()
    except Exception:
        log.exception("failed to wake the relay, it polls instead")


def outbox_row(event: NewEvent, time: datetime, *, republished: datetime | None = None) -> OutboxEvent:
    """Wrap the event in its envelope, and return an unsaved outbox row. Raises ValueError and BadEvent as `publish` does."""
    source = event.source or service_name()
    check_source(source)
    check_subject(event.subject, is_tombstone=event.tombstone)
    aggregate, version = _aggregate_of(event)
    envelope = Envelope(
        id=str(uuid.uuid4()),
        source=source,
        type=event.type,
        dataversion=event.dataversion,
        time=time,
        subject=str(event.subject),
        aggregate=aggregate,
        aggregateversion=version,
        correlationid=require_id(),
        data=event.data,
        republished=republished,
        traceparent=tracing.traceparent() if republished is None else None,
    )
    topic, value = topic_of(event.type, event.topic), _stored_value(event, envelope)
    if event.type in DECLARED and not isinstance(event.data, bytes | None):
        DECLARED[event.type].check_subject(envelope.subject, event.dataversion, event.data)
    row = OutboxEvent(topic=topic, key=keys.for_column(envelope.subject), value=value)
    _check_sendable(row)
    return row


def _aggregate_of(event: NewEvent) -> tuple[str, int] | tuple[None, None]:
    aggregate: object = event.aggregate
    is_pair = isinstance(aggregate, tuple) and len(aggregate) == 2
    if aggregate is not None and not is_pair:
        raise BadEvent("aggregate", f"a tuple of a name and a version is needed, such as ('order', 3), found {aggregate!r}")
    return event.aggregate or (None, None)


def _stored_value(event: NewEvent, envelope: Envelope) -> bytes:
    """Encode the event for the column `value`, with what the relay must know to make its record."""
    mode = _mode_of(event)
    if mode is Mode.STRUCTURED and event.headers is None:
        return encode(envelope)
    headers = encode_headers(event.headers, mode) if event.headers is not None else {}
    payload = event.data if isinstance(event.data, bytes) else None
    encoded = encode_without_data(envelope) if mode is Mode.TOMBSTONE or payload is not None else encode(envelope)
    if mode is not Mode.STRUCTURED:
        _check_numbers_fit_headers(envelope)
    return records.with_options(encoded, mode, headers, payload)


def _mode_of(event: NewEvent) -> Mode:
    """Return the mode that the event asks for. Its data alone never decides, because a tombstone by accident deletes data."""
    if (event.bare or event.tombstone) and event.type in KINDS:
        # Their readers, such as `envelope.decode` and a purge, expect the whole event in the record's value.
        raise BadEvent("type", f"{event.type} is described in KINDS, so it cannot be bare or a tombstone")
    if event.tombstone:
        if event.data is not None:
            raise BadEvent("data", f"a tombstone needs None, found {type(event.data).__name__}")
        return Mode.TOMBSTONE
    if event.data is None:
        raise BadEvent("data", "a JSON object is needed, found None; for a tombstone, say tombstone=True")
    if event.bare:
        return Mode.BARE
    if isinstance(event.data, bytes):
        raise BadEvent("data", "a JSON object is needed, found bytes; to send them as the record's value, say bare=True")
    return Mode.STRUCTURED


def _check_numbers_fit_headers(envelope: Envelope) -> None:
    for name in NUMBERS:
        number = getattr(envelope, name)
        if number is not None and number > _HEADER_NUMBER_MAX:
            raise BadEvent(name, f"a bare event or a tombstone needs a number of at most 18 digits, found {number}")


def _check_sendable(row: OutboxEvent) -> None:
    """Reject a row that the producer would reject later, while the caller can still roll back."""
    if not _TOPIC_NAME.fullmatch(row.topic):
        raise ValueError(f"the name of a topic has 1 to 249 ASCII letters, digits, '.', '_' and '-', found {row.topic!r}")
    size = _record_size(row)
    allowed = int((kafka_options() | for_producer()).get("message.max.bytes", MESSAGE_MAX_BYTES)) - RECORD_OVERHEAD_BYTES
    if size > allowed:
        remedy = "publish less, or raise message.max.bytes in KAFKA_OPTIONS and the topic's max.message.bytes"
        raise BadEvent("data", f"the event has {size:,} bytes, and {allowed:,} are allowed; {remedy}")


def _record_size(row: OutboxEvent) -> int:
    """Return the bytes of the row's record, without those that RECORD_OVERHEAD_BYTES allows for."""
    if not records.has_options(bytes(row.value)):
        return len(keys.for_record(row)) + len(row.value)
    record = records.record_of(row)
    header_bytes = sum(len(name.encode()) + len(value) + _HEADER_OVERHEAD_BYTES for name, value in record.headers.items())
    return len(record.key) + len(record.value or b"") + header_bytes
