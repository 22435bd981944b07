"""The envelope of every event, which follows CloudEvents 1.0, and its wire format: one JSON object in UTF-8.

`encode` is strict, and `decode` is a tolerant reader, so publishers and consumers can be upgraded in any order. `decode` ignores
unknown fields, raises `UnknownType` for a type that the reader does not handle, and raises `NewerVersion` for a newer version of
the data. A missing or invalid field raises `BadEvent`, which names it.

The data of a type that an `EventType` declares is checked on both sides. An event needs only the attributes that CloudEvents
requires, and may have any extensions, so that events of other producers can be read. The board's own types, which are in `KINDS`,
have stricter rules.
"""

import base64
import json
import re
import uuid
from collections.abc import Callable, Container, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from email.message import Message
from typing import Any, Generic

from django.core.serializers.json import DjangoJSONEncoder

from servicekit.events.declaring import DECLARED, Data_co, EventType, Upcaster
from servicekit.events.errors import ERROR_TEXT_MAX, NOT_JSON, BadEvent, path_of_error

__all__ = [
    "KINDS",
    "BadEvent",
    "Envelope",
    "EventType",
    "Kind",
    "NewerVersion",
    "UnknownType",
    "Upcaster",
    "decode",
    "encode",
    "format_time",
]

SPEC_VERSION = "1.0"
# In the Kafka binding of CloudEvents, this content type says that the record's value is the whole event (structured mode).
CONTENT_TYPE = "application/cloudevents+json; charset=UTF-8"
_TEXTS = ("specversion", "id", "source", "type", "time", "subject", "aggregate", "correlationid", "causationid")
NUMBERS = ("dataversion", "aggregateversion")  # The attributes that are integers. Those in _TEXTS are strings.
_REQUIRED_BY_CLOUDEVENTS = ("specversion", "id", "source", "type")
_EXTENSIONS = ("aggregate", "correlationid", "causationid", *NUMBERS)  # The attributes that CloudEvents does not define.
_INTEGER_MAX = 2**31 - 1  # An integer attribute of CloudEvents has 32 bits and a sign.
_LEAP_SECOND = re.compile(r"(?<=\d\d:\d\d:)60(\.\d+)?")


@dataclass(frozen=True)
class Kind:
    """A declared type of the board, which chooses the partitions of its topic, and can republish it from the databases.

    Such an event has an aggregate, is whole in its record's value, and has the field `<subject>_id` as its key.
    A consumer stops at a newer version of it, because a projection must not miss an event.
    """

    type: EventType[Any]
    partitions: int  # How many the topic has at first.

    @property
    def topic(self) -> str:
        return self.type.topic

    @property
    def subject(self) -> str:
        """What the events are about, such as "article"."""
        return self.type.key.removesuffix("_id")


KINDS: dict[str, Kind] = {}
"""The board's own event types, by their names. `board_events` adds them, and declaring an `EventType` does not."""
SOURCES: dict[str, tuple[str, ...]] = {}  # The sources (services) that publish on each topic of KINDS.


def topic_of(event_type: str, topic: str | None) -> str:
    """Return `topic`, or else the topic with which this type is declared. Raises ValueError if there is neither."""
    if topic is not None:
        return topic
    if event_type not in DECLARED:
        raise ValueError(f'the topic of {event_type} is missing: say topic="…"')
    return DECLARED[event_type].topic


class UnknownType(Exception):
    """An event has a type that this reader does not handle. Consumers skip it."""

    def __init__(self, event_type: str) -> None:
        super().__init__(f"events of type {event_type!r} are not handled here"[:ERROR_TEXT_MAX])
        self.type = event_type


class NewerVersion(Exception):
    """An event's data has a newer version than this release can read. Consumers stop at it until they are upgraded."""

    def __init__(self, event_type: str, version: int) -> None:
        super().__init__(f"version {version} of {event_type} needs a newer release of this service"[:ERROR_TEXT_MAX])


@dataclass(frozen=True)  # With `slots=True`, calling `Envelope[T](...)` would raise TypeError.
class Envelope(Generic[Data_co]):
    """One event, as a handler receives it.

    - `id` identifies the event among those of its `source`, which names the publisher.
    - `type` says what has happened, and `time` when.
    - `subject` is the id of the thing that the event is about, and the key of its record.
    - `data` is the payload, and `dataversion` is the version of its schema. In an `Envelope[T]` it has the type `T`.
      Another producer's data may be any JSON value, a text or bytes.
    - `aggregate` and `aggregateversion` are the changed object and its new version, by which a consumer can recognize an outdated
      event. Only types in `KINDS` must have them.
    - `correlationid` is the id of the request that led to the event. It also appears in the logs.
    - `causationid` may have the id of an event that caused this one. `publish` does not set it.
    - `republished` is set if nothing has happened, and the event only restates the current state. It is the time when that
      republish began.
    - `topic`, `partition` and `offset` say where a consumer has read the event. They are not part of the event itself.
    - `is_tombstone` says that its record has no value, which on a compacted topic deletes the key.
    - `headers` are those of its record, as texts. Bytes that are not UTF-8 are escaped.
    - `traceparent` is the W3C trace context of an event that was published inside a trace.
    """

    id: str
    source: str
    type: str
    dataversion: int
    time: datetime
    subject: str
    aggregate: str | None
    aggregateversion: int | None
    correlationid: str
    data: Data_co
    causationid: str | None = None
    republished: datetime | None = None
    topic: str | None = field(default=None, compare=False)
    traceparent: str | None = field(default=None, compare=False)
    partition: int | None = field(default=None, compare=False)
    offset: int | None = field(default=None, compare=False)
    is_tombstone: bool = field(default=False, compare=False)
    headers: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)


def format_time(time: datetime) -> str:
    """Format a time as RFC 3339 in UTC with milliseconds, which is the format of all times in events and responses."""
    return time.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def encode(envelope: Envelope) -> bytes:
    """Serialize an event as the value of a Kafka record. Raises BadEvent if readers would reject it."""
    declared = DECLARED.get(envelope.type)
    return _encode(envelope, envelope.data if declared is None else declared.write(envelope.dataversion, envelope.data))


def encode_without_data(envelope: Envelope) -> bytes:
    """Do what `encode` does, with an empty object in place of data that is no JSON: bytes, or a tombstone's None."""
    return _encode(envelope, {})


def _encode(envelope: Envelope, data: object) -> bytes:
    fields = {
        "specversion": SPEC_VERSION,
        "id": envelope.id,
        "source": envelope.source,
        "type": envelope.type,
        "dataversion": envelope.dataversion,
        "time": format_time(envelope.time),
        "subject": envelope.subject,
        "aggregate": envelope.aggregate,
        "aggregateversion": envelope.aggregateversion,
        "correlationid": envelope.correlationid,
        "causationid": envelope.causationid,
        "republished": format_time(envelope.republished) if envelope.republished is not None else None,
        "traceparent": envelope.traceparent,
        "data": data,
    }
    _check_attributes(fields, KINDS.get(envelope.type))
    if not isinstance(data, dict):
        raise BadEvent("data", f"a JSON object is needed, found {type(data).__name__}")
    try:
        return _to_json(_portable(fields))
    except NOT_JSON as error:
        raise BadEvent(path_of_error(fields, _to_json), f"it cannot be written as JSON in UTF-8: {error}") from error


def _portable(fields: dict[str, Any]) -> dict[str, Any]:
    """Leave out absent attributes, and write large numbers as texts.

    Java's SDK reads a null as the text "null", and refuses an event with an attribute that is an integer of over 32 bits.
    """
    present = {name: value for name, value in fields.items() if value is not None}
    return present | {name: str(present[name]) for name in NUMBERS if present.get(name, 0) > _INTEGER_MAX}


def _to_json(value: Any) -> bytes:
    """Serialize to strict JSON. By default Python writes NaN and Infinity, which the parsers of other languages refuse."""
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), cls=DjangoJSONEncoder).encode()


def decode(value: bytes | None, types: Container[str] = DECLARED) -> Envelope:
    """Parse and validate the value of a Kafka record, and upcast its data to the newest version.

    Raises UnknownType if its type is not in `types`, NewerVersion if its data is too new, and BadEvent if it is invalid.
    """
    return with_declared_data(Envelope(**read_attributes(parse_object(value), types, _defaults_without_record)))


def _defaults_without_record() -> dict[str, str]:
    return {"subject": "", "time": format_time(datetime.now(UTC))}


def with_declared_data(envelope: Envelope) -> Envelope:
    """Return the event with its data as an instance of the newest class of its `EventType`, if it has one. Raises BadEvent.

    This is the last step of reading, because a decoder may first have to make the data from bytes.
    """
    declared = DECLARED.get(envelope.type)
    if declared is None or envelope.is_tombstone or envelope.type in KINDS:  # `read_attributes` has converted those of KINDS.
        return envelope
    version = envelope.dataversion
    if type(envelope.data) in declared.data_types and type(envelope.data) not in declared.data_types[version - 1 : version]:
        version = declared.data_types.index(type(envelope.data)) + 1  # A decoder has made the instance, and names no version.
    return replace(envelope, data=declared.read(version, envelope.data), dataversion=declared.versions[-1])


def read_attributes(fields: dict[str, Any], types: Container[str], defaults: Callable[[], Mapping[str, str]]) -> dict[str, Any]:
    """Validate a parsed event, and return the arguments for its `Envelope`. Its `data` may be bytes, as in binary mode.

    For a type that is not in KINDS, a missing `subject` or `time` is taken from `defaults()`.
    """
    event_type = _type_of(fields)
    if event_type not in types:
        raise UnknownType(event_type)
    kind = KINDS.get(event_type)
    fields = fields | {name: _read_extension(name, fields.get(name), kind) for name in _EXTENSIONS}
    _check_attributes(fields, kind)
    data = _read_data(fields)
    if kind is None:
        fields = {"dataversion": 1} | {name: value for name, value in fields.items() if value is not None}
        # Most events lack nothing, and making these values would take a large part of the time.
        if "subject" not in fields or "time" not in fields:
            fields = {**defaults(), **fields}
        if "correlationid" not in fields:
            fields["correlationid"] = str(uuid.uuid4())
        data = {} if data is None else data
    else:
        data = _validated_data(kind.type, fields, data)
        fields["dataversion"] = kind.type.versions[-1]
    attributes: dict[str, Any] = {name: fields.get(name) for name in (*_TEXTS, *NUMBERS) if name not in ("specversion", "time")}
    # Only types in KINDS are republished. Other producers may use this attribute for something else.
    republished = _time(str(fields["republished"]), "republished") if kind and fields.get("republished") else None
    attributes["traceparent"] = parent if isinstance(parent := fields.get("traceparent"), str) else None
    return attributes | {"time": _time(fields["time"]), "data": data, "republished": republished}


def _type_of(fields: dict[str, Any]) -> str:
    """Return the event's type. Without `specversion` this is no CloudEvent, and its field `type` could mean anything."""
    for name in ("specversion", "type"):
        if not _fits(name, fields.get(name)):
            raise BadEvent(name, f"a text is needed, found {fields.get(name)!r}")
    return str(fields["type"])


def _read_extension(name: str, value: Any, kind: Kind | None) -> Any:
    """Return the value of one of our extension attributes, or None if the event does not have it in our sense."""
    if name in NUMBERS and isinstance(value, str) and value.isascii() and value.isdecimal():
        with suppress(ValueError):  # Python refuses thousands of digits.
            value = int(value)  # Headers have only texts, and an event keeps them if it is forwarded as JSON.
    if name in ("aggregate", "causationid") and value == "null":  # Java's SDK has forwarded a null, which release 1.4.0 wrote.
        return None
    # CloudEvents reserves no names, so another producer may mean something else by this one.
    return value if kind is not None or _fits(name, value) else None


def _fits(name: str, value: Any) -> bool:
    """Return whether a value is valid for the attribute of this name."""
    return (type(value) is int and value >= 1) if name in NUMBERS else (isinstance(value, str) and value != "")


def _check_attributes(fields: dict[str, Any], kind: Kind | None) -> None:
    """Validate all fields except the data."""
    for name in (*_TEXTS, *NUMBERS):
        value = fields.get(name)
        if _fits(name, value):
            continue
        is_optional = name == "causationid" or (kind is None and name not in _REQUIRED_BY_CLOUDEVENTS)
        if value is None and is_optional:
            continue
        needed = "a whole number from 1" if name in NUMBERS else "a text"
        raise BadEvent(name, f"{needed} is needed, found {value!r}")
    if fields["specversion"] != SPEC_VERSION:
        raise BadEvent("specversion", f"{SPEC_VERSION} is needed, found {fields['specversion']!r}")


def _read_data(fields: dict[str, Any]) -> Any:
    """Return the event's data, or None if it has none."""
    data, encoded, content_type = fields.get("data"), fields.get("data_base64"), fields.get("datacontenttype")
    if encoded is None:
        return _read_payload(data, content_type) if isinstance(data, bytes) else data
    if data is not None:
        raise BadEvent("data", "an event has either data or data_base64, found both")
    try:
        payload = base64.b64decode(encoded, validate=True)
    except (TypeError, ValueError) as error:
        raise BadEvent("data_base64", f"Base64 is needed: {error}") from error
    return _read_payload(payload, content_type or "application/octet-stream")


def _read_payload(payload: bytes, content_type: object) -> Any:
    """Return a JSON value, a text or the bytes, as the media type says. Raises BadEvent if it says JSON, and that is wrong."""
    with suppress(BadEvent):  # Producers label a JSON object in many ways, for example as bytes if they serialize it themselves.
        return parse_object(payload)
    header = Message()  # This is the standard library's parser of a media type's parameters (RFC 2045).
    header["content-type"] = str(content_type or "application/json")
    media_type, charset = header["content-type"].partition(";")[0].strip().lower(), header.get_content_charset("utf-8")
    if media_type.endswith(("/json", "+json")):
        try:
            return _parse_json(payload, charset) if payload else None
        except BadEvent:
            if content_type:
                raise
    if media_type.startswith("text/"):
        with suppress(LookupError, ValueError):  # The handler gets the bytes, and may know their encoding.
            return payload.decode(charset)
    return payload


def _validated_data(event_type: EventType[Any], fields: dict[str, Any], data: Any) -> Any:
    """Return the data of a type in KINDS in its newest version, without the fields that are not declared."""
    if fields["dataversion"] > event_type.versions[-1]:
        raise NewerVersion(fields["type"], fields["dataversion"])
    data = event_type.read(fields["dataversion"], data)
    event_type.check_subject(fields["subject"], event_type.versions[-1], data)
    return data


def parse_object(value: bytes | None) -> dict[str, Any]:
    """Return the JSON object in a record's value. Raises BadEvent if the value is anything else."""
    if value is None:
        raise BadEvent("body", "the record has no value")
    fields = _parse_json(value)
    if not isinstance(fields, dict):
        raise BadEvent("body", f"a JSON object is needed, found {type(fields).__name__}")
    return fields


def _parse_json(value: bytes, charset: str = "utf-8") -> Any:
    try:
        # Decode explicitly, because `json.loads` would also accept UTF-16, and surrogates in UTF-8.
        text = value.decode(charset)
        parsed = json.loads(text)
        if "\\u" in text:
            # JSON can escape half of a surrogate pair, which could then not be stored or sent anywhere. Encoding detects it.
            json.dumps(parsed, ensure_ascii=False).encode("utf-8")
    except (LookupError, ValueError, RecursionError) as error:
        raise BadEvent("body", f"it is not JSON in {charset.upper()}: {error}") from error
    return parsed


def _time(text: str, field: str = "time") -> datetime:
    """Parse RFC 3339. A leap second and the year 0, which `datetime` lacks, become the nearest time that it has."""
    if text.startswith("0000-"):
        return datetime.min.replace(tzinfo=UTC)
    try:
        time = datetime.fromisoformat(_LEAP_SECOND.sub("59.999999", text.upper()))
    except ValueError as error:
        raise BadEvent(field, f"RFC 3339 is needed, found {text!r}") from error
    if time.tzinfo is None:
        raise BadEvent(field, f"a time zone is needed, found {text!r}")
    return time
