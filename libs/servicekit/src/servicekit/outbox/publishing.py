"""The one way to write: rows and their events in one transaction."""

import logging
import re
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from typing import Any

from django.conf import settings
from django.db import transaction

from servicekit.db.sqlite_lock import write_lock
from servicekit.envelope import BadEvent, Envelope, encode, topic_of
from servicekit.outbox import databases, keys
from servicekit.outbox.changes import changes
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.waking import wake_relay
from servicekit.runtime import crash_points
from servicekit.runtime.correlation import require_id
from servicekit.runtime.kafka_config import for_producer
from servicekit.runtime.project import kafka_options, service_name

log = logging.getLogger(__name__)
# librdkafka's default of message.max.bytes, and what a record needs of it besides its key and value.
MESSAGE_MAX_BYTES = 1_000_000
RECORD_OVERHEAD_BYTES = 200
# Kafka's rule (org.apache.kafka.common.internals.Topic).
_TOPIC_NAME = re.compile(r"(?!\.\.?$)[A-Za-z0-9._-]{1,249}")


@dataclass(frozen=True)
class NewEvent:
    """An event from a service; the envelope's other fields are filled in here.

    `subject`: the id of the event's subject, and the record's key; events of one key stay in order. `aggregate`: the changed
    object, and its new version; or only the object, with the version in `aggregateversion`. `topic` is required for types that
    are not described in `servicekit.envelope.KINDS`.
    """

    type: str
    subject: str | int | uuid.UUID
    data: dict[str, Any]
    topic: str | None = None
    source: str | None = None
    aggregate: tuple[str, int] | str | None = None
    dataversion: int = 1
    aggregateversion: int | None = None


def now() -> datetime:
    """The present time for events and rows: UTC, to the millisecond, as readers will get it."""
    found = datetime.now(UTC)
    return found.replace(microsecond=found.microsecond // 1000 * 1000)


@contextmanager
def unit_of_work(using: str | None = None) -> Iterator[None]:
    """One transaction on the database `using`, as `transaction.atomic`, with the places where a test may kill it."""
    with write_lock(using), transaction.atomic(using):
        yield
        crash_points.reach("service.before-commit")
    crash_points.reach("service.after-commit")


def publish(event: NewEvent | str, *after_topic: NewEvent, time: datetime | None = None, using: str | None = None) -> None:
    """Write the event, as of now unless `time` says more. It is sent once the transaction has committed, never after a rollback.

    `publish(topic, event)` is the same as an event with that `topic`. The event is written to the database that has a transaction
    open. If several have, it is the main one (`default` unless a router says otherwise), or the one that `using` names.
    TransactionManagementError outside of a transaction; ImproperlyConfigured on a database that no relay reads; ValueError;
    BadEvent, also for an event that is too large to be sent.
    """
    if len(after_topic) != (1 if isinstance(event, str) else 0):
        raise TypeError("publish takes one event: publish(event) or publish(topic, event)")
    if isinstance(event, str):
        event = replace(after_topic[0], topic=event)
    alias = databases.of_transaction(using, "an event is published", function="publish")
    outbox_row(event, time or now()).save(using=alias)
    if getattr(settings, "OUTBOX_NOTES_CHANGES", False):
        transaction.on_commit(partial(changes.note, str(event.subject)), using=alias)
    transaction.on_commit(wake_relay, using=alias, robust=True)


def outbox_row(event: NewEvent, time: datetime, *, republished: datetime | None = None) -> OutboxEvent:
    """The event in its envelope, not saved yet. ValueError, BadEvent."""
    subject: object = event.subject
    if subject is None:
        log.warning('an event of type %s gets the subject "None"; save the row before you publish its event', event.type)
    aggregate, version = event.aggregate if isinstance(event.aggregate, tuple) else (event.aggregate, event.aggregateversion)
    envelope = Envelope(
        id=str(uuid.uuid4()),
        source=event.source or service_name(),
        type=event.type,
        dataversion=event.dataversion,
        time=time,
        subject=str(subject),
        aggregate=aggregate,
        aggregateversion=version,
        correlationid=require_id(),
        data=event.data,
        republished=republished,
    )
    topic, value = topic_of(event.type, event.topic), encode(envelope)
    row = OutboxEvent(topic=topic, key=keys.for_column(envelope.subject), value=value)
    _check_sendable(row)
    return row


def _check_sendable(row: OutboxEvent) -> None:
    """Refuse what the producer would refuse, while the caller can still roll back."""
    if not _TOPIC_NAME.fullmatch(row.topic):
        raise ValueError(f"the name of a topic has 1 to 249 ASCII letters, digits, '.', '_' and '-', found {row.topic!r}")
    size = len(keys.for_record(row)) + len(row.value)
    allowed = int((kafka_options() | for_producer()).get("message.max.bytes", MESSAGE_MAX_BYTES)) - RECORD_OVERHEAD_BYTES
    if size > allowed:
        remedy = "publish less, or raise message.max.bytes in KAFKA_OPTIONS and the topic's max.message.bytes"
        raise BadEvent("data", f"the event has {size:,} bytes, and {allowed:,} are allowed; {remedy}")
