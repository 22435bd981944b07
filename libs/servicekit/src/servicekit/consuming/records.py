"""Decodes a Kafka record into an `Envelope` (our event class), alike for the live consumer, a rebuild and a dead letter's replay.

It accepts both modes of CloudEvents: structured (the value is the event) and binary (the attributes are in `ce_` headers).
A topic in another format needs a decoder (see `servicekit.inbox.decodes`). A tombstone is a record without a value, which deletes
its key from a compacted topic.
"""

import hashlib
import re
import uuid
from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol, Self, cast, runtime_checkable

from servicekit.consuming.positions import Partition, Projection
from servicekit.envelope import (
    KINDS,
    BadEvent,
    Envelope,
    UnknownType,
    format_time,
    parse_object,
    read_attributes,
    with_declared_data,
)

if TYPE_CHECKING:
    from confluent_kafka import Message

TOMBSTONE = "kafka.tombstone"
"""The event type by which a handler asks for the tombstones of a topic: the records that have a key and no value."""
_PREFIX = "ce_"
Headers = list[tuple[str, bytes | str | None]]


class BadId(BadEvent):
    """A decoded event has no usable id. That matters only if its `event_type` has a handler."""

    def __init__(self, event_type: str, field: str, problem: str) -> None:
        super().__init__(field, problem)
        self.event_type = event_type


@dataclass(slots=True)
class Record:
    """A record of a Kafka topic, as a decoder receives it.

    `key` and `value` are bytes, or None. `headers` maps each name to its last value, in bytes or None. `timestamp_ms` is the
    record's timestamp in milliseconds since 1970, or -1 if it has none.
    """

    topic: str
    value: bytes | None
    key: bytes | None = None
    headers: Mapping[str, Any] = field(default_factory=dict)
    partition: int = 0
    offset: int = 0
    timestamp_ms: int = -1

    @classmethod
    def of(cls, message: "Message") -> Self:
        """Return the record in a message of confluent-kafka."""
        topic, partition = partition_of(message)
        headers = dict(headers_of(message))
        return cls(topic, message.value(), message.key(), headers, partition, message.offset() or 0, message.timestamp()[1])

    def header(self, name: str) -> str | None:
        """Return a header as text, or None. Bytes that are not UTF-8 are escaped, so that different ids stay different."""
        value = self.headers.get(name)
        return value.decode(errors="backslashreplace") if isinstance(value, bytes) else None

    def event(
        self,
        type: str | None,
        data: Any,
        *,
        id: object = None,
        source: str | None = None,
        subject: object = None,
        time: datetime | None = None,
    ) -> Envelope:
        """Return an event of this `type` with this `data`, for a decoder to return. Raises BadEvent if it has no type.

        `id` and `source` identify the event, so that a duplicate is dropped. They default to CloudEvents' headers, as `type`
        does. Without those, the id is derived from the record's place in the log, and the source is the topic. `subject` defaults
        to the record's key, and `time` to its timestamp. `id` and `subject` are converted with `str()`.
        """
        event_type = self.header("ce_type") if type is None else type
        if not isinstance(event_type, str) or not event_type:
            raise BadEvent("type", f"a text is needed, found {event_type!r}")
        if id == "":  # All such events would count as duplicates of the first.
            raise BadId(event_type, "id", "it is empty")
        return Envelope(
            id=str(id) if id is not None else self.header("ce_id") or self._place_id(),
            source=source or self.header("ce_source") or self.topic,
            type=event_type,
            dataversion=self._dataversion(),
            time=time or self._time(),
            subject=str(subject) if subject is not None else (self.key or b"").decode(errors="backslashreplace"),
            aggregate=None,
            aggregateversion=None,
            correlationid=self.header("ce_correlationid") or str(uuid.uuid4()),
            data=data,
            topic=self.topic,
            traceparent=self.header("traceparent"),
            partition=self.partition,
            offset=self.offset,
            is_tombstone=self.value is None,
            headers=self._header_texts(),
        )

    def _dataversion(self) -> int:
        """A bare event has the version of its data in a header. Taken for version 1, it would go through the upcasters again."""
        text = self.header("ce_dataversion") or ""
        return int(text) if re.fullmatch("[1-9][0-9]{0,17}", text) else 1

    def _header_texts(self) -> dict[str, str]:
        return {name: text for name in self.headers if (text := self.header(name)) is not None}

    def _place_id(self) -> str:
        """The timestamp and the contents distinguish this record from one at the same offset of a recreated topic."""
        place = (self.topic, self.partition, self.offset, self.timestamp_ms, self.key)
        return hashlib.blake2b(repr(place).encode() + (self.value or b""), digest_size=16).hexdigest()

    def _time(self) -> datetime:
        """Return the record's timestamp, or the current time if it has none or one in the future."""
        now = datetime.now(UTC)
        is_possible = 0 < self.timestamp_ms <= now.timestamp() * 1000
        return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=self.timestamp_ms) if is_possible else now


@runtime_checkable
class DecodesRecords(Protocol):
    """An optional interface of a `Projection` whose topics have other formats than CloudEvents."""

    def decode_record(self, record: Record) -> Envelope:
        """Return the event in a record. Raises as `read_cloud_event` does; after any other error the record is retried."""


def decoder_of(projection: Projection) -> Callable[[Record], Envelope]:
    """Return the function that decodes records for this projection."""
    if isinstance(projection, DecodesRecords):
        return projection.decode_record
    return lambda record: with_declared_data(read_cloud_event(record, projection.types))


def open_record(message: "Message", types: Container[str]) -> Envelope:
    """Do what `read_cloud_event` does, for a message of confluent-kafka."""
    return read_cloud_event(Record.of(message), types)


def read_cloud_event(record: Record, types: Container[str]) -> Envelope:
    """Return the event in a record. Its subject and time default to the record's key and timestamp.

    A tombstone has the type TOMBSTONE, unless its headers name one of `types`. Raises UnknownType if the type is not in `types`,
    NewerVersion if the data is too new, and BadEvent if the event is invalid.
    """
    is_tombstone, headers = record.value is None, record._header_texts()
    if is_tombstone and not (is_binary(record) and headers.get("ce_type", "") in types):
        if TOMBSTONE not in types or record.key is None:
            raise UnknownType(TOMBSTONE)
        return record.event(TOMBSTONE, {})
    attributes = read_attributes(_fields(record, headers), types, partial(_defaults, record))
    envelope: Envelope = Envelope(
        **attributes,
        topic=record.topic,
        partition=record.partition,
        offset=record.offset,
        is_tombstone=is_tombstone,
        headers=headers,
    )
    if envelope.type in KINDS and record.key != envelope.subject.encode():  # Types with a registered schema are keyed by subject.
        raise BadEvent("subject", f"it is {envelope.subject!r}, the record's key is {record.key!r}")
    return envelope


def _defaults(record: Record) -> dict[str, str]:
    return {"subject": (record.key or b"").decode(errors="replace"), "time": format_time(record._time())}


def is_binary(record: Record) -> bool:
    """Return whether a record is a CloudEvent in binary mode. One in structured mode may have the same `ce_` headers."""
    return record.header(f"{_PREFIX}specversion") is not None and not _media_type(record).startswith("application/cloudevents")


def is_structured(record: Record) -> bool:
    """Return whether a record's content type says that its value is a whole CloudEvent in JSON."""
    return _media_type(record) == "application/cloudevents+json"


def _media_type(record: Record) -> str:
    """Return the record's content type without its parameters. Media types are case-insensitive."""
    return (record.header("content-type") or "").partition(";")[0].strip().lower()


def _fields(record: Record, headers: Mapping[str, str]) -> dict[str, Any]:
    """Return the event's attributes and data: from the value in structured mode, or also from the headers in binary mode."""
    # For tracing, prefer the header: it names the span that sent the record, a closer parent than the span in the event.
    context = {"traceparent": headers["traceparent"]} if "traceparent" in headers else {}
    if not is_binary(record):
        return parse_object(record.value) | context
    # Unlike the binding for HTTP, the one for Kafka has no percent-encoding.
    attributes = {name.removeprefix(_PREFIX): text for name, text in headers.items() if name.startswith(_PREFIX)}
    return attributes | context | {"datacontenttype": headers.get("content-type"), "data": record.value}


def headers_of(message: "Message") -> Headers:
    """Return the record's headers, or none at all if one has a name that is not UTF-8, because the client then fails."""
    try:
        return cast("Headers", message.headers() or [])
    except (UnicodeDecodeError, SystemError):
        return []


def partition_of(message: "Message") -> Partition:
    return str(message.topic()), int(message.partition() or 0)
