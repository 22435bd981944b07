"""Writes the table of open dead letters, `DeadLetter`, and converts between its rows and Kafka's records."""

import hashlib
import json
from datetime import datetime
from typing import Any

from django.db.models import QuerySet
from django.utils import timezone

from servicekit.consuming.dead_letters import Failure
from servicekit.consuming.records import Record
from servicekit.inbox.models import NAME_MAX, DeadLetter, database

# A header's value is bytes. This encoding makes a JSON string of any bytes, and leaves ASCII readable.
_HEADER_ENCODING = "latin-1"


def open_letters() -> QuerySet[DeadLetter]:
    """Return the letters of all groups, in the order in which they failed."""
    return DeadLetter.objects.using(database()).order_by("failed_at", "id")


def store(group_id: int, record: Record, failure: Failure, *, failed_at: datetime | None = None, is_whole: bool = True) -> None:
    """Add a letter. A record that is read again and fails again keeps its one letter, which gets the new failure."""
    headers = {name: None if value is None else value.decode(_HEADER_ENCODING) for name, value in record.headers.items()}
    letter = DeadLetter(
        group_id=group_id,
        digest=digest_of(record),
        topic=record.topic,
        partition=record.partition,
        offset=record.offset,
        timestamp_ms=record.timestamp_ms,
        key=record.key,
        value=record.value,
        headers=json.dumps(headers),
        is_whole=is_whole,
        failed_at=failed_at or timezone.now(),
        **columns_of(failure),
    )
    changed = list(columns_of(failure))
    open_letters().bulk_create([letter], update_conflicts=True, unique_fields=["group", "digest"], update_fields=changed)


def digest_of(record: Record) -> str:
    """The timestamp and the contents distinguish a record from one at the same offset of a recreated topic."""
    place = (record.topic, record.partition, record.offset, record.timestamp_ms, record.key)
    return hashlib.sha256(repr(place).encode() + (record.value or b"")).hexdigest()


def columns_of(failure: Failure) -> dict[str, Any]:
    """Return the columns that describe a failure."""
    return {
        "type": _storable(failure.event_type)[:NAME_MAX],
        "handler": _storable(failure.handler)[:NAME_MAX],
        "cause": _storable(failure.cause)[:NAME_MAX],
        "reason": _storable(failure.reason),
        "traceback": _storable(failure.traceback),
    }


def _storable(text: str) -> str:
    """Escape NUL, which PostgreSQL refuses in a text, and lone surrogates, which have no UTF-8."""
    return text.encode(errors="backslashreplace").decode().replace("\0", r"\x00")


def record_of(letter: DeadLetter) -> Record:
    """Return the record with its own place and timestamp, from which a decoder may derive the event's id."""
    key, value = (None if column is None else bytes(column) for column in (letter.key, letter.value))
    headers = {name: None if text is None else text.encode(_HEADER_ENCODING) for name, text in json.loads(letter.headers).items()}
    return Record(letter.topic, value, key, headers, letter.partition, letter.offset, letter.timestamp_ms)
