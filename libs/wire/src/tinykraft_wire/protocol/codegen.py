"""Helpers for the generated encoders and decoders of Kafka messages: a builder for their source, and the functions they call."""

import struct
import uuid
from functools import lru_cache
from typing import Any

from tinykraft_wire.protocol.message import Struct
from tinykraft_wire.protocol.types import Field

# The most array elements in one message. A decoded request takes many times the memory of its bytes.
ELEMENTS_MAX = 250_000
UVARINT_BYTES_MAX = 5
# Compact lengths could express more, but Kafka rejects longer strings, and older versions have a two-byte length.
STRING_BYTES_MAX = 2**15 - 1
UUIDS_CACHED = 4096
FIXED = {  # each fixed-size wire type, with its `struct` format code and its size in bytes
    "boolean": ("?", 1),
    "int8": ("b", 1),
    "int16": ("h", 2),
    "uint16": ("H", 2),
    "int32": ("i", 4),
    "uint32": ("I", 4),
    "int64": ("q", 8),
    "float64": ("d", 8),
    "uuid": ("16s", 16),
}
elements_left = [ELEMENTS_MAX]  # array elements that the current message may still have; a list, so `codec` can reset it
_fields_of_code: dict[str, list[str]] = {}  # a generated function's file name -> the field of each of its lines


class MalformedMessage(ValueError):
    """Raised when bytes cannot be decoded as the expected message."""


class LongNumber(MalformedMessage):
    """A variable-length number is too long; the caller names the field."""


class UnsupportedField(ValueError):
    """A field is set that the version to be written does not have, or its value does not fit."""


def read_uvarint(buffer: Any, position: int) -> tuple[int, int]:
    """Read an unsigned varint of at most 32 bits, and return it with the position after it."""
    first = buffer[position]
    if first >= 0x80 and (second := buffer[position + 1]) < 0x80:  # Two bytes, as in the length of a small batch.
        return first & 0x7F | second << 7, position + 2
    value = shift = 0
    for _ in range(UVARINT_BYTES_MAX):
        byte = buffer[position]
        position += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            if value > 0xFFFFFFFF:
                break
            return value, position
        shift += 7
    raise LongNumber("a variable-length number is longer than 32 bits")


def write_uvarint(out: bytearray, value: int) -> None:
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)


@lru_cache(maxsize=UUIDS_CACHED)
def read_uuid(raw: bytes) -> uuid.UUID:
    """Return the UUID for 16 bytes. It is cached, as topic ids recur and UUIDs are slow to create and to compare."""
    return uuid.UUID(bytes=raw)


def take_elements(count: int, size_min: int, left: int, name: str) -> None:
    """Count an array's elements. Raises MalformedMessage if they exceed the remaining bytes or the message's limit."""
    if count < 0 or count * size_min > left:
        raise MalformedMessage(f"{name}: {count} elements do not fit into the {left} bytes left")
    elements_left[0] -= count
    if elements_left[0] < 0:
        raise MalformedMessage(f"{name}: the message has more than {ELEMENTS_MAX} array elements")


def skip_tagged(buffer: Any, position: int, end: int, name: str) -> int:
    """Return the position after the tagged fields of a struct that declares none. Raises MalformedMessage if they are invalid."""
    count, position = read_uvarint(buffer, position)
    take_elements(count, 2, end - position, name)  # a tag and a size take at least 2 bytes
    last = -1
    for _ in range(count):
        tag, position = read_uvarint(buffer, position)
        size, position = read_uvarint(buffer, position)
        if tag <= last or size > end - position:
            refuse_length(name, size, end - position)
        last, position = tag, position + size
    return position


def refuse_length(name: str, length: int, left: int) -> None:
    what = "null is not allowed" if length == -1 else f"its length {length} is not within the {left} bytes left"
    raise MalformedMessage(f"{name}: {what}")


def refuse_string(name: str, length: int) -> None:  # for decoding; `refuse_text` is the same for encoding
    raise MalformedMessage(f"{name}: its length {length} is more than the {STRING_BYTES_MAX} bytes that a string may have")


def refuse_text(name: str, length: int) -> None:
    raise UnsupportedField(f"{name} has {length} bytes, a string may have {STRING_BYTES_MAX}")


def refuse_field(name: str, version: int) -> None:
    raise UnsupportedField(f"{name} is set, but version {version} does not have it")


def size_min(kind: Any, version: int, flexible: bool) -> int:
    """Return the fewest bytes of a value. `kind` is a type's name or a struct class; `flexible` versions use varint lengths."""
    if kind in FIXED:
        return FIXED[kind][1]
    if isinstance(kind, str):  # an empty string, byte string or array consists of its length alone
        if flexible:
            return 1
        return 2 if kind == "string" else 4
    total = 1 if flexible else 0  # a flexible struct ends with the count of its tagged fields
    for field in kind.FIELDS:
        if version in field.versions and field.tag is None:
            nullable_struct = not isinstance(field.kind, str) and version in field.nullable
            total += 1 if nullable_struct else size_min(field.kind, version, flexible)  # a null struct is one byte
    return max(total, 1)  # never 0, or any number of elements would pass `take_elements`' size check


def field_of(error: BaseException) -> str | None:
    """Return the `Class.field` whose generated line raised an error, by searching its traceback."""
    field = None
    trace = error.__traceback__
    while trace is not None:
        line_fields = _fields_of_code.get(trace.tb_frame.f_code.co_filename)
        if line_fields is not None and trace.tb_lineno - 1 < len(line_fields):
            field = line_fields[trace.tb_lineno - 1] or field  # the innermost line that belongs to a field wins
        trace = trace.tb_next
    return field


class Source:
    """The source code of one generated function. Each line records its field, so that errors can name it."""

    def __init__(self, cls: type[Struct], version: int, purpose: str) -> None:
        self.file_name = f"<{purpose} {cls.__module__}.{cls.__qualname__} v{version}>"
        self.lines: list[str] = []
        self.fields: list[str] = []
        self.names: dict[str, Any] = {  # the globals of the generated function
            "new": object.__new__,  # skips `__init__`, for code that assigns every field itself
            "read_uvarint": read_uvarint,
            "write_uvarint": write_uvarint,
            "take_elements": take_elements,
            "skip_tagged": skip_tagged,
            "refuse_length": refuse_length,
            "refuse_string": refuse_string,
            "refuse_text": refuse_text,
            "refuse_field": refuse_field,
            "read_uuid": read_uuid,
        }
        self._temporaries = 0

    def add(self, indent: int, text: str, field: str = "") -> None:
        self.lines.append(" " * indent + text)
        self.fields.append(field)

    def name(self, value: Any, hint: str) -> str:
        """Add a value to the function's globals, and return its name there."""
        key = f"{hint}_{len(self.names)}"
        self.names[key] = value
        return key

    def constant(self, value: Any) -> str:
        """Return an expression for a value: a literal if there is one, which needs no lookup, or else a global."""
        return repr(value) if value is None or type(value) in (bool, int, str, bytes) else self.name(value, "constant")

    def temporary(self, hint: str) -> str:  # returns a new name for a local variable
        self._temporaries += 1
        return f"{hint}{self._temporaries}"

    def compile(self) -> Any:
        _fields_of_code[self.file_name] = self.fields
        exec(compile("\n".join(self.lines), self.file_name, "exec"), self.names)  # noqa: S102 - made of our own declarations
        return self.names["function"]  # the generated source always defines a function of this name


def fixed_struct(fields: list[Field]) -> struct.Struct:
    return struct.Struct(">" + "".join(FIXED[field.kind][0] for field in fields))
