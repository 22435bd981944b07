"""The envelope of every event, which follows CloudEvents 1.0, and its wire format: one JSON object in UTF-8.

`encode` is strict, and `decode` is a tolerant reader, so publishers and consumers can be upgraded in any order. `decode` ignores
unknown fields, raises `UnknownType` for a type that the reader does not handle, and raises `NewerVersion` for a newer version of
the data. A missing or invalid field raises `BadEvent`, which names it.

A package can describe its event types by adding them to `KINDS` when it is imported, as `board_events` does. The data of those
types is validated against a JSON Schema on both sides. The data of any other type may be any JSON object, and such an event needs
only the attributes that CloudEvents requires, so that events of other producers can be read.
"""

import json
import uuid
from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar, cast

from django.core.serializers.json import DjangoJSONEncoder

if TYPE_CHECKING:
    import typing_extensions
    from jsonschema.protocols import Validator

    # The default lets a bare `Envelope` stand for an event of any type. Python's own TypeVar takes one only from 3.13 on.
    Data_co = typing_extensions.TypeVar("Data_co", covariant=True, default=Any)
else:
    Data_co = TypeVar("Data_co", covariant=True)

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
ERROR_TEXT_MAX = 300
_TEXTS = ("specversion", "id", "source", "type", "time", "subject", "aggregate", "correlationid", "causationid")
NUMBERS = ("dataversion", "aggregateversion")  # The attributes that are integers. Those in _TEXTS are strings.
_NOT_JSON = (TypeError, ValueError, RecursionError)
_PATH_DEPTH_MAX = 8  # Limits the search for the path of a bad value, which would not end in data that contains itself.
_REQUIRED_BY_CLOUDEVENTS = ("specversion", "id", "source", "type")
Upcaster = Callable[[dict[str, Any]], dict[str, Any]]  # Converts the data of an event to the next version of its schema.


class EventType(str, Generic[Data_co]):
    """The name of an event type, such as "article.liked", which also tells mypy the `TypedDict` of the event's data.

    It is a `str`, and equal to its name. `key` is the field of the data that becomes the record's key: `<subject>_id`.
    If the data has changed incompatibly, `older` has the types of the earlier versions, from version 1 on.
    """

    topic: str
    key: str
    data_types: tuple[type, ...]  # One for each version, and the newest last.

    def __new__(cls, name: str, data: type[Data_co], *, topic: str, key: str, older: tuple[type, ...] = ()) -> Self:
        if not key.endswith("_id"):
            raise ValueError(f"the key of {name} must be a field whose name ends in _id, found {key!r}")
        event_type = super().__new__(cls, name)
        event_type.topic, event_type.key, event_type.data_types = topic, key, (*older, data)
        return event_type

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        """Let `copy` and `pickle` treat this as the plain name."""
        return str, (str(self),)


@dataclass(frozen=True)
class Kind:
    """Describes one event type: its topic, how many partitions that topic needs, its subject, and the schemas of its data."""

    topic: str
    partitions: int
    # What the events are about, such as "article". The subject's id is the record's key, and is in the data as `<subject>_id`.
    subject: str
    validator: "Callable[[int], Validator]"  # Returns the validator for a version of the data.
    versions: tuple[int, ...] = (1,)  # The supported versions of the data.
    # The first converts data of `versions[0]` to `versions[1]`, and so on. Decoding applies them.
    upcasters: tuple[Upcaster, ...] = ()
    declared_in: str = ""  # Where the fields of the data are declared, for the error that a publisher gets.

    @property
    def subject_field(self) -> str:
        """The name of the field of the data that has the subject's id."""
        return f"{self.subject}_id"

    def schema(self, version: int) -> Mapping[str, Any]:
        return cast("Mapping[str, Any]", self.validator(version).schema)

    def upcast(self, version: int, data: dict[str, Any]) -> tuple[int, dict[str, Any]]:
        """Convert valid data of `version` as far as the upcasters go. Returns the version that it has then, and the data.

        Raises BadEvent if an upcaster fails or returns data that the next schema refuses. A consumer then sets the event aside
        as a dead letter, which can be replayed when the upcaster is corrected.
        """
        for index in range(self.versions.index(version), len(self.upcasters)):
            version = self.versions[index + 1]
            try:
                data = self.upcasters[index](data)
                _check_data(self, version, data)
            except Exception as error:
                raise BadEvent("data", f"the upcaster to version {version} failed: {error!r}") from error
        return version, data


KINDS: dict[str, Kind] = {}
"""The registry of described event types, by their names."""
SOURCES: dict[str, tuple[str, ...]] = {}  # The sources (services) that publish on each topic of KINDS.


def topic_of(event_type: str, topic: str | None) -> str:
    """Return `topic`, or else the topic that KINDS has for this type. Raises ValueError if there is neither."""
    if topic is not None:
        return topic
    if event_type not in KINDS:
        raise ValueError(f'the topic of {event_type} is missing: say topic="…"')
    return KINDS[event_type].topic


class BadEvent(Exception):
    """An event is invalid. The message says why, and the attribute `field` names the field."""

    def __init__(self, field: str, problem: str, advice: str = "") -> None:
        # The problem may quote a long value, so it is cut and the advice is kept.
        super().__init__(f"{field}: {problem}"[: ERROR_TEXT_MAX - len(advice)] + advice)
        self.field = field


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
    kind = KINDS.get(envelope.type)
    if kind is not None:
        _check_data(kind, envelope.dataversion, envelope.data, kind.declared_in)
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
        **({"republished": format_time(envelope.republished)} if envelope.republished is not None else {}),
        **({"traceparent": envelope.traceparent} if envelope.traceparent is not None else {}),
        "data": envelope.data,
    }
    _check_attributes(fields, kind)
    if not isinstance(fields["data"], dict):  # Only None is left here: `_check_attributes` allows it, for reading.
        raise BadEvent("data", "a JSON object is needed, found None")
    try:
        return _to_json(fields)
    except _NOT_JSON as error:
        raise BadEvent(_path_of_error(fields), f"it cannot be written as JSON in UTF-8: {error}") from error


def _to_json(value: Any) -> bytes:
    """Serialize to strict JSON. By default Python writes NaN and Infinity, which the parsers of other languages refuse."""
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), cls=DjangoJSONEncoder).encode()


def _path_of_error(value: Any, path: tuple[str, ...] = ()) -> str:
    """The path of the first value that `_to_json` refuses, such as `data.items.2.price`."""
    if len(path) >= _PATH_DEPTH_MAX or not isinstance(value, dict | list | tuple):
        return ".".join(path)
    for name, part in value.items() if isinstance(value, dict) else enumerate(value):
        try:
            _to_json(part)
        except _NOT_JSON:
            return _path_of_error(part, (*path, str(name)))
    return ".".join(path)


def decode(value: bytes | None, types: Container[str] = KINDS) -> Envelope:
    """Parse and validate the value of a Kafka record, and upcast its data to the newest version.

    Raises UnknownType if its type is not in `types`, NewerVersion if its data is too new, and BadEvent if it is invalid.
    """
    return from_fields(parse_object(value), types, {})


def from_fields(fields: dict[str, Any], types: Container[str], defaults: Mapping[str, str]) -> Envelope:
    """Do what `decode` does, for an event that is already parsed.

    For a type that is not in KINDS, a missing `subject` or `time` is taken from `defaults`, or else is empty or now.
    """
    return Envelope(**read_attributes(fields, types, lambda: defaults))


def read_attributes(fields: dict[str, Any], types: Container[str], defaults: Callable[[], Mapping[str, str]]) -> dict[str, Any]:
    """Validate a parsed event, and return the arguments for its `Envelope`. `defaults` is called only for types not in KINDS."""
    event_type = fields.get("type")
    if isinstance(event_type, str) and event_type not in types:
        raise UnknownType(event_type)
    kind = KINDS.get(event_type) if isinstance(event_type, str) else None
    _check_attributes(fields, kind)
    if kind is None:
        fallbacks = {"subject": "", "time": format_time(datetime.now(UTC)), "dataversion": 1, "correlationid": str(uuid.uuid4())}
        fields = {**fallbacks, "data": {}, **defaults(), **{name: value for name, value in fields.items() if value is not None}}
    data = fields["data"] if kind is None else _validated_data(kind, fields, fields.get("data"))
    attributes: dict[str, Any] = {name: fields.get(name) for name in (*_TEXTS, *NUMBERS) if name not in ("specversion", "time")}
    if kind is not None and kind.upcasters:
        attributes["dataversion"], data = kind.upcast(attributes["dataversion"], data)
    # Only types in KINDS are republished. Other producers may use this attribute for something else.
    republished = _time(str(fields["republished"]), "republished") if kind and fields.get("republished") else None
    attributes["traceparent"] = parent if isinstance(parent := fields.get("traceparent"), str) else None
    return attributes | {"time": _time(fields["time"]), "data": data, "republished": republished}


def _check_attributes(fields: dict[str, Any], kind: Kind | None) -> None:
    """Validate all fields, except the data of a type with a schema."""
    for name in (*_TEXTS, *NUMBERS):
        value = fields.get(name)
        is_valid = (type(value) is int and value >= 1) if name in NUMBERS else (isinstance(value, str) and value != "")
        if is_valid:
            continue
        is_optional = name == "causationid" or (kind is None and name not in _REQUIRED_BY_CLOUDEVENTS)
        if value is None and is_optional:
            continue
        needed = "a whole number from 1" if name in NUMBERS else "a text"
        raise BadEvent(name, f"{needed} is needed, found {value!r}")
    if fields["specversion"] != SPEC_VERSION:
        raise BadEvent("specversion", f"{SPEC_VERSION} is needed, found {fields['specversion']!r}")
    if fields.get("data_base64") is not None:
        raise BadEvent("data", "a JSON object is needed, found data_base64")
    if kind is None and not isinstance(fields.get("data"), dict | None):
        raise BadEvent("data", f"a JSON object is needed, found {type(fields.get('data')).__name__}")


def _validated_data(kind: Kind, fields: dict[str, Any], data: Any) -> dict[str, Any]:
    """Validate the data against its schema, and return it without the fields that the schema does not know."""
    version = fields["dataversion"]
    if version > max(kind.versions):
        raise NewerVersion(fields["type"], version)
    if version not in kind.versions:
        raise BadEvent("dataversion", f"version {version} of {fields['type']} can no longer be read")
    if isinstance(data, dict):
        schema_fields = kind.schema(version)["properties"]
        data = {name: value for name, value in data.items() if name in schema_fields}
    _check_data(kind, version, data)
    valid_data: dict[str, Any] = data
    if valid_data[kind.subject_field] != fields["subject"]:
        expected_subject = f"{kind.subject_field} {valid_data[kind.subject_field]!r}"
        raise BadEvent("subject", f"the data's {expected_subject} is needed, found {fields['subject']!r}")
    return valid_data


def parse_object(value: bytes | None) -> dict[str, Any]:
    """Return the JSON object in a record's value. Raises BadEvent if the value is anything else."""
    if value is None:
        raise BadEvent("body", "the record has no value")
    try:
        # Decode explicitly, because `json.loads` would also accept UTF-16, and surrogates in UTF-8.
        fields = json.loads(value.decode("utf-8"))
        if b"\\u" in value:
            # JSON can escape half of a surrogate pair, which could then not be stored or sent anywhere. Encoding detects it.
            json.dumps(fields, ensure_ascii=False).encode("utf-8")
    except (ValueError, RecursionError) as error:
        raise BadEvent("body", f"it is not JSON in UTF-8: {error}") from error
    if not isinstance(fields, dict):
        raise BadEvent("body", f"a JSON object is needed, found {type(fields).__name__}")
    return fields


def _check_data(kind: Kind, version: int, data: Any, declared_in: str = "") -> None:
    error = next(iter(kind.validator(version).iter_errors(data)), None)
    if error is not None:
        where = ".".join(["data", *map(str, error.absolute_path)])
        advice = f"; the fields are declared by {declared_in}" if declared_in else ""
        raise BadEvent(where, error.message, advice)


def _time(text: str, field: str = "time") -> datetime:
    try:
        time = datetime.fromisoformat(text.upper())
    except ValueError as error:
        raise BadEvent(field, f"RFC 3339 is needed, found {text!r}") from error
    if time.tzinfo is None:
        raise BadEvent(field, f"a time zone is needed, found {text!r}")
    return time
