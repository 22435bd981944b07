"""Converts between the column `value` of an event's outbox row and the Kafka record that is sent for it (ADR 0205).

The column always holds the event in CloudEvents' JSON format, and usually that is the record's value as it is. If the record has
headers of its own or another mode, the JSON object begins with the member `outbox`, which says so and is not sent:

    {"outbox":{"mode":"bare","headers":{"tenant":"acme"}},"specversion":"1.0","id":"…",…,"data":{"item":"tea"}}
"""

import base64
import json
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from servicekit.envelope import CONTENT_TYPE
from servicekit.outbox import keys
from servicekit.outbox.models import OutboxEvent

ATTRIBUTE_PREFIX = "ce_"  # In the binary mode of CloudEvents, each attribute is a header whose name begins like this.
_OPTIONS_PREFIX = b'{"outbox":'
# A header's value is bytes. This encoding makes a JSON string of any bytes, and leaves ASCII readable.
_HEADER_ENCODING = "latin-1"


class Mode(StrEnum):
    """What a record's value is. The last two are the binary mode of CloudEvents, which has the attributes in headers."""

    STRUCTURED = "structured"  # The whole event.
    BARE = "bare"  # Only the event's data.
    TOMBSTONE = "tombstone"  # Null.


@dataclass(frozen=True)
class Record:
    """A Kafka record. The `value` of a tombstone is None."""

    topic: str
    key: bytes
    value: bytes | None
    headers: dict[str, bytes]


def record_of(row: OutboxEvent) -> Record:
    """Return the record that is sent for the row of an event, whichever release has written it. The row must not hold a task.

    The relay may add headers that describe one try to send it, such as `traceparent`. A damaged row can raise anything.
    """
    key, stored = keys.for_record(row), bytes(memoryview(row.value))
    if not has_options(stored):
        return Record(row.topic, key, stored, {"content-type": CONTENT_TYPE.encode()})
    fields = json.loads(stored)
    options = fields.pop("outbox")
    value, headers = _value_and_headers(fields, Mode(options["mode"]))
    own_headers = {name: text.encode(_HEADER_ENCODING) for name, text in options["headers"].items()}
    return Record(row.topic, key, value, headers | own_headers)


def has_options(stored: bytes) -> bool:
    """Return whether the record differs from this value of a row, by its mode or by headers of its own."""
    return stored.startswith(_OPTIONS_PREFIX)


def with_options(event: bytes, mode: Mode, headers: Mapping[str, bytes], payload: bytes | None = None) -> bytes:
    """Return the value of a row for an encoded event. A `payload` replaces the event's data."""
    fields = json.loads(event)
    if payload is not None:
        del fields["data"]
        fields["data_base64"] = base64.b64encode(payload).decode()
    options = {"mode": mode, "headers": {name: value.decode(_HEADER_ENCODING) for name, value in headers.items()}}
    return _to_json({"outbox": options, **fields})


def _value_and_headers(fields: Mapping[str, Any], mode: Mode) -> tuple[bytes | None, dict[str, bytes]]:
    """Lay out an event as the Kafka binding of CloudEvents 1.0 does."""
    if mode is Mode.STRUCTURED:
        return _to_json(fields), {"content-type": CONTENT_TYPE.encode()}
    attributes = {
        ATTRIBUTE_PREFIX + name: str(value).encode()
        for name, value in fields.items()
        if value is not None and name not in ("data", "data_base64")
    }
    if mode is Mode.TOMBSTONE:
        return None, attributes
    if "data_base64" in fields:
        return base64.b64decode(fields["data_base64"]), attributes | {"content-type": b"application/octet-stream"}
    return _to_json(fields["data"]), attributes | {"content-type": b"application/json"}


def _to_json(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()
