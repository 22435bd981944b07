"""Validates the headers that a caller of `publish` gives a record, so that none can change how consumers read that record."""

from collections.abc import Mapping

from servicekit.envelope import BadEvent
from servicekit.outbox.records import ATTRIBUTE_PREFIX, Mode

# These headers name a record's outbox row (`position_table`), and let consumers skip it (`consuming.redundant`).
_RESERVED_NAMES = ("outbox", "redundant-from")
# These begin the attributes of CloudEvents, and the headers of a dead letter (`consuming.dead_letters`).
_RESERVED_PREFIXES = (ATTRIBUTE_PREFIX, "dlt.")


def encode_headers(headers: object, mode: Mode) -> dict[str, bytes]:
    """Return the headers with their texts in UTF-8. Raises BadEvent if a name is invalid or reserved, or a value is invalid."""
    if not isinstance(headers, Mapping):
        raise BadEvent("headers", f"a dict is needed, found {type(headers).__name__}")
    encoded = {}
    for name, value in headers.items():
        _check_name(name)
        encoded[name] = _encode_value(name, value)
        if name.lower() == "content-type":
            _check_content_type(name, encoded[name], mode)
    return encoded


def _check_name(name: object) -> None:
    if not isinstance(name, str) or not name or not name.isprintable():
        raise BadEvent("headers", f"a name of one or more printable characters is needed, found {name!r}")
    if name.lower() in _RESERVED_NAMES or name.lower().startswith(_RESERVED_PREFIXES):
        reserved = ", ".join([*_RESERVED_NAMES, *(f"{prefix}*" for prefix in _RESERVED_PREFIXES)])
        raise BadEvent(f"headers.{name}", f"these names are reserved: {reserved}")


def _encode_value(name: str, value: object) -> bytes:
    if isinstance(value, bytes):
        return value
    if not isinstance(value, str):
        raise BadEvent(f"headers.{name}", f"a str or bytes is needed, found {type(value).__name__}")
    try:
        return value.encode()
    except UnicodeEncodeError as error:
        raise BadEvent(f"headers.{name}", f"it cannot be written in UTF-8: {error}") from error


def _check_content_type(name: str, value: bytes, mode: Mode) -> None:
    """Consumers tell by the content type whether the value is a whole event, or only its data."""
    if mode is not Mode.BARE:
        raise BadEvent(f"headers.{name}", "only an event with bare=True may have its own content type")
    if name != name.lower():  # Kafka's header names are case-sensitive, so the record would have two content types.
        raise BadEvent(f"headers.{name}", "the name must be content-type, in lower case")
    if value.lower().startswith(b"application/cloudevents"):
        raise BadEvent(f"headers.{name}", f"the type of the data is needed, found that of a whole event, {value!r}")
