"""Compiles the declaration of a Kafka message into straight-line Python that encodes or decodes one version of it.

The generators are in `decoding` and `encoding`; this module also re-exports the helpers of `codegen`. Generated functions are
``decode(buffer, position, end) -> (value, position)`` and ``encode(value, parts)``, where the last item of `parts` is the
bytearray being written. Every generated line belongs to a field, so a traceback's line number tells which field failed.
"""

from typing import Any

from tinykraft_wire.protocol.codegen import (
    ELEMENTS_MAX,
    FIXED,
    STRING_BYTES_MAX,
    UUIDS_CACHED,
    UVARINT_BYTES_MAX,
    LongNumber,
    MalformedMessage,
    Source,
    UnsupportedField,
    elements_left,
    field_of,
    fixed_struct,
    read_uuid,
    read_uvarint,
    refuse_field,
    refuse_length,
    refuse_string,
    refuse_text,
    size_min,
    take_elements,
    write_uvarint,
)
from tinykraft_wire.protocol.decoding import build_decoder
from tinykraft_wire.protocol.encoding import build_encoder
from tinykraft_wire.protocol.message import Message, Struct

__all__ = [
    "ELEMENTS_MAX",
    "FIXED",
    "STRING_BYTES_MAX",
    "UUIDS_CACHED",
    "UVARINT_BYTES_MAX",
    "LongNumber",
    "MalformedMessage",
    "Source",
    "UnsupportedField",
    "compile_decoder",
    "compile_encoder",
    "elements_left",
    "field_of",
    "fixed_struct",
    "is_flexible",
    "read_uuid",
    "read_uvarint",
    "refuse_field",
    "refuse_length",
    "refuse_string",
    "refuse_text",
    "size_min",
    "take_elements",
    "write_uvarint",
]


def is_flexible(cls: type[Struct], version: int, flexible: bool | None) -> bool:
    # Flexible versions use varint lengths and tagged fields (KIP-482). A nested struct must be told; a message knows it.
    if flexible is not None:
        return flexible
    assert issubclass(cls, Message)
    return cls.is_flexible(version)


def compile_decoder(cls: type[Struct], version: int, flexible: bool | None = None) -> Any:
    return build_decoder(cls, version, is_flexible(cls, version, flexible))


def compile_encoder(cls: type[Struct], version: int, flexible: bool | None = None) -> Any:
    return build_encoder(cls, version, is_flexible(cls, version, flexible))
