"""Lets the inbox read topics whose records are no CloudEvents. A decoder is one function from a record to an event."""

from collections.abc import Callable, Container
from dataclasses import dataclass, replace
from typing import TypeVar

from servicekit.consuming.records import BadId, Record, is_binary, is_structured, read_cloud_event
from servicekit.consuming.subscriptions import is_pattern, matches
from servicekit.envelope import BadEvent, Envelope, UnknownType, parse_object, with_declared_data
from servicekit.inbox.calling import note_origin

Decoder = Callable[[Record], Envelope | None]
D = TypeVar("D", bound=Decoder)
_ADVICE = "; if the topic has no CloudEvents, give it a decoder with @decodes"


@dataclass(frozen=True)
class _Registration:
    decoder: Decoder
    takes_tombstones: bool


class _AnyType:
    """The container of all event types."""

    def __contains__(self, event_type: object) -> bool:
        return True


_decoders: dict[str, _Registration] = {}  # By the name of a topic, or by a regular expression.


def decodes(topic: str, *, tombstones: bool = False) -> Callable[[D], D]:
    """Register the decorated function as the decoder of a topic whose records are no CloudEvents.

    Put it beside the handlers, in the module `consumers`. The function gets a `Record`, and returns `record.event(...)`,
    `plain_json(record, ...)`, or None to skip the record. It runs outside the event's transaction, and may run more than once for
    a record. If it raises `BadEvent`, the record becomes a dead letter at once. Any other exception is retried like a handler's.

    A leading `^` makes `topic` a regular expression. The function gets tombstones only with `tombstones`, for example to decode
    their keys. Raises TypeError if `topic` is not a string, and ValueError if it has another decoder already.
    """
    if not isinstance(topic, str):
        raise TypeError(f'write @decodes("TOPIC"), once for each topic; found {topic!r}')

    def register(decoder: D) -> D:
        if topic in _decoders and _decoders[topic].decoder is not decoder:
            raise ValueError(f"the topic {topic} has a decoder already: {_decoders[topic].decoder!r}")
        _decoders[topic] = _Registration(decoder, tombstones)
        return decoder

    return register


def plain_json(record: Record, *, type: str | None = None, type_field: str = "type", id_field: str | None = None) -> Envelope:
    """Decode a record whose value is a JSON object. The whole object becomes the event's `data`.

    The event's type is `type`, or else CloudEvents' header `ce_type`, or else the object's field `type_field`. `id_field` names
    the field that identifies the event, and not the thing that it is about, because a record that repeats an id is dropped as a
    duplicate. The header `ce_id` takes precedence. Raises BadEvent if the value is no JSON object, or lacks one of these fields.

    A CloudEvent whose data is no JSON object is read as on a topic without a decoder.
    """
    if is_structured(record) or (is_binary(record) and not _has_json_object(record)):
        event = read_cloud_event(record, _AnyType())
        return replace(event, type=type or event.type)
    data = parse_object(record.value)
    event_type = type or record.header("ce_type") or data.get(type_field)
    if not isinstance(event_type, str):
        raise BadEvent(
            type_field, f"a text is needed, found {event_type!r}", "; `type_field` names the field, or `type` gives the type"
        )
    if id_field is None or record.header("ce_id"):
        return record.event(event_type, data)
    event_id = data.get(id_field)
    if isinstance(event_id, bool) or not isinstance(event_id, str | int):
        raise BadId(event_type, id_field, f"a text or a whole number is needed as the event's id, found {event_id!r}")
    return record.event(event_type, data, id=event_id)


def decode(record: Record, types: Container[str]) -> Envelope:
    """Return the event in a record, by its topic's decoder or else as a CloudEvent. Raises UnknownType to have it skipped."""
    return with_declared_data(_decode(record, types))


def _decode(record: Record, types: Container[str]) -> Envelope:
    registration = _registration_for(record.topic)
    if registration is None:
        return _read_without_decoder(record, types)
    if record.value is None and not registration.takes_tombstones:
        return read_cloud_event(record, types)
    if record.value is not None and is_structured(record):
        return _decode_whole_event(record, types, registration.decoder)
    return _call(registration.decoder, record, types)


def _read_without_decoder(record: Record, types: Container[str]) -> Envelope:
    try:
        return read_cloud_event(record, types)
    except BadEvent as error:
        if error.field in ("body", "specversion"):
            raise BadEvent(error.field, str(error).removeprefix(f"{error.field}: "), _ADVICE) from error
        raise


def _decode_whole_event(record: Record, types: Container[str], decoder: Decoder) -> Envelope:
    """An event with a JSON object as its data, such as `publish` sends, bypasses the decoder. Any other may need decoding."""
    try:
        event = read_cloud_event(record, types)
    except BadEvent as error:
        if error.field != "specversion":
            raise
        return _call(decoder, record, types)  # The decoder may know another version of CloudEvents.
    if isinstance(event.data, dict):
        return event
    # `Record.event` takes its defaults from these headers, so that a duplicate is recognized as in binary mode.
    identity = {"ce_id": event.id, "ce_source": event.source, "ce_type": event.type, "ce_correlationid": event.correlationid}
    headers = {**record.headers, **{name: text.encode() for name, text in identity.items()}}
    return _call(decoder, replace(record, headers=headers), types)


def _call(decoder: Decoder, record: Record, types: Container[str]) -> Envelope:
    try:
        envelope = decoder(record)
    except Exception as error:
        if isinstance(error, BadId) and error.event_type not in types:
            raise UnknownType(error.event_type) from None
        note_origin(error, "decoder", decoder)
        raise
    if envelope is None:
        raise UnknownType("None, as the decoder returns it")
    if not isinstance(envelope, Envelope):
        raise TypeError(f"the decoder of {record.topic} must return record.event(...) or None, found {type(envelope).__name__}")
    if envelope.type not in types:
        raise UnknownType(envelope.type)
    if envelope.offset is None:  # The decoder has built the event by itself.
        return replace(envelope, topic=record.topic, partition=record.partition, offset=record.offset)
    return envelope


def topic_names() -> list[str]:
    """Return the topics that have a decoder under their own name, and not by a pattern."""
    return [name for name in _decoders if not is_pattern(name)]


def _has_json_object(record: Record) -> bool:
    try:
        parse_object(record.value)
    except BadEvent:
        return False
    return True


def _registration_for(topic: str) -> _Registration | None:
    """A decoder for the topic's own name comes first, and then the patterns in the order of their registration."""
    return _decoders.get(topic) or next((found for pattern, found in _decoders.items() if matches(pattern, topic)), None)
