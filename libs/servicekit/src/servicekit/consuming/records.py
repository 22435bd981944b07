"""Decodes a Kafka record into an `Envelope` (our event class), alike for the live consumer, a rebuild and a dead letter's replay.

It accepts both modes of CloudEvents: structured (the value is the event) and binary (the attributes are in `ce_` headers).
"""

import re
from collections.abc import Container
from datetime import UTC, datetime, timedelta
from typing import Any, cast

from confluent_kafka import Message

from servicekit.consuming.positions import Partition
from servicekit.envelope import KINDS, NUMBERS, BadEvent, Envelope, UnknownType, format_time, parse_object, read_attributes

_PREFIX = "ce_"
_NUMBER = re.compile("[0-9]{1,18}")
Headers = list[tuple[str, bytes | str | None]]


def open_record(message: Message, types: Container[str]) -> Envelope:
    """Return the event in a record. Its subject and time default to the record's key and timestamp.

    Raises UnknownType if its type is not in `types`, NewerVersion if its data is too new, and BadEvent if it is invalid.
    """
    key = message.key()

    def defaults() -> dict[str, str]:
        return {"subject": (key or b"").decode(errors="replace"), "time": _time(message)}

    attributes = read_attributes(_fields(message, types), types, defaults)
    envelope: Envelope = Envelope(**attributes, topic=message.topic(), partition=message.partition(), offset=message.offset())
    if envelope.type in KINDS and key != envelope.subject.encode():  # Types with a registered schema are keyed by subject.
        raise BadEvent("subject", f"it is {envelope.subject!r}, the record's key is {key!r}")
    return envelope


def headers_of(message: Message) -> Headers:
    """Return the record's headers, or none at all if one has a name that is not UTF-8, because the client then fails."""
    try:
        return cast("Headers", message.headers() or [])
    except (UnicodeDecodeError, SystemError):
        return []


def _fields(message: Message, types: Container[str]) -> dict[str, Any]:
    """Return the event's attributes and data: from the value in structured mode, or also from the headers in binary mode."""
    headers = {name: value.decode(errors="replace") for name, value in headers_of(message) if isinstance(value, bytes)}
    # For tracing, prefer the header: it names the span that sent the record, a closer parent than the span in the event.
    context = {"traceparent": headers["traceparent"]} if "traceparent" in headers else {}
    if f"{_PREFIX}specversion" not in headers or headers.get("content-type", "").startswith("application/cloudevents"):
        return parse_object(message.value()) | context
    fields: dict[str, Any] = {name.removeprefix(_PREFIX): text for name, text in headers.items() if name.startswith(_PREFIX)}
    # The data of other types need not be JSON.
    if "type" in fields and fields["type"] not in types:
        raise UnknownType(fields["type"])
    for name in fields.keys() & NUMBERS:  # The integer attributes, which headers carry as text.
        if _NUMBER.fullmatch(fields[name]):
            fields[name] = int(fields[name])
    return fields | context | {"data": parse_object(message.value()) if message.value() else None}


def _time(message: Message) -> str:
    """Return the record's timestamp, or the current time if it has none or one in the future."""
    now, milliseconds = datetime.now(UTC), message.timestamp()[1]
    is_possible = 0 < milliseconds <= now.timestamp() * 1000
    return format_time(datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=milliseconds) if is_possible else now)


def partition_of(message: Message) -> Partition:
    return str(message.topic()), int(message.partition() or 0)
