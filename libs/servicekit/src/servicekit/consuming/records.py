"""From a record to the event that a projection takes: the same for its live consumer and when it is rebuilt.

Both modes of the Kafka binding of CloudEvents are read: the value is the whole event, or it is the data, with the attributes in
`ce_` headers.
"""

import re
from collections.abc import Container
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any, cast

from confluent_kafka import Message

from servicekit.envelope import KINDS, NUMBERS, BadEvent, Envelope, UnknownType, format_time, from_fields, parse_object

_PREFIX = "ce_"
_NUMBER = re.compile("[0-9]{1,18}")
Headers = list[tuple[str, bytes | str | None]]


def open_record(message: Message, types: Container[str]) -> Envelope:
    """The event in a record, when it is one of `types`. UnknownType, NewerVersion, BadEvent."""
    key = message.key()
    defaults = {"subject": (key or b"").decode(errors="replace"), "time": _time(message)}
    envelope = from_fields(_fields(message, types), types, defaults)
    if envelope.type in KINDS and key != envelope.subject.encode():
        raise BadEvent("subject", f"it is {envelope.subject!r}, the record's key is {key!r}")
    return replace(envelope, topic=message.topic())


def headers_of(message: Message) -> Headers:
    """The record's headers; none if one has a name that is not UTF-8, because the client then fails to return any."""
    try:
        return cast("Headers", message.headers() or [])
    except (UnicodeDecodeError, SystemError):
        return []


def _fields(message: Message, types: Container[str]) -> dict[str, Any]:
    headers = {name: value.decode(errors="replace") for name, value in headers_of(message) if isinstance(value, bytes)}
    if f"{_PREFIX}specversion" not in headers or headers.get("content-type", "").startswith("application/cloudevents"):
        return parse_object(message.value())
    fields: dict[str, Any] = {name.removeprefix(_PREFIX): text for name, text in headers.items() if name.startswith(_PREFIX)}
    # The data of other types need not be JSON.
    if "type" in fields and fields["type"] not in types:
        raise UnknownType(fields["type"])
    for name in fields.keys() & NUMBERS:
        if _NUMBER.fullmatch(fields[name]):
            fields[name] = int(fields[name])
    return fields | {"data": parse_object(message.value()) if message.value() else None}


def _time(message: Message) -> str:
    """The record's timestamp; the present when it has none, or an impossible one."""
    now, milliseconds = datetime.now(UTC), message.timestamp()[1]
    is_possible = 0 < milliseconds <= now.timestamp() * 1000
    return format_time(datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=milliseconds) if is_possible else now)
