"""Encodes and decodes Kafka protocol messages, in any version that their class declares.

The encoder and decoder for a class and version are compiled on first use, and cached. Decoding is safe for untrusted input: each
length is checked against the remaining bytes before anything is allocated, a message may have at most `ELEMENTS_MAX` array
elements in total, and bad bytes raise only `MalformedMessage`. Unknown tagged fields are skipped.

These functions handle the body of a message, without the length prefix and the request or response header.
"""

import struct
from collections.abc import Callable
from typing import Any, TypeVar

from tinykraft_wire.protocol import compiler
from tinykraft_wire.protocol.compiler import ELEMENTS_MAX, MalformedMessage, UnsupportedField
from tinykraft_wire.protocol.message import Message, Struct
from tinykraft_wire.protocol.types import Buffer

__all__ = ["ELEMENTS_MAX", "MalformedMessage", "UnsupportedField", "decode", "decode_prefix", "encode", "encoded_size"]

M = TypeVar("M", bound=Message)
Decoder = Callable[[Buffer, int, int], tuple[Any, int]]
Encoder = Callable[[Any, list[Any]], None]

_decoders: dict[tuple[type[Struct], int], Decoder] = {}
_encoders: dict[tuple[type[Struct], int], Encoder] = {}


def decode_prefix(cls: type[M], version: int, buffer: Buffer, offset: int = 0) -> tuple[M, int]:
    """Decode the message that starts at `offset`, and return it with the position of its end. More bytes may follow it.

    Raises MalformedMessage, which names the field, if the bytes are not a valid message.
    """
    decoder = _decoders.get((cls, version))
    if decoder is None:
        decoder = _decoders[cls, version] = compiler.compile_decoder(cls, version)
    compiler.elements_left[0] = ELEMENTS_MAX  # resets the budget that the generated decoders count down
    try:
        message, end = decoder(buffer, offset, len(buffer))
    except compiler.LongNumber as error:
        raise MalformedMessage(f"{compiler.field_of(error) or cls.__name__}: {error}") from error
    except MalformedMessage:
        raise
    except (IndexError, struct.error, UnicodeDecodeError, OverflowError, ValueError) as error:
        raise MalformedMessage(f"{compiler.field_of(error) or cls.__name__} version {version}: {_reason(error)}") from error
    return message, end


def decode(cls: type[M], version: int, buffer: Buffer, offset: int = 0) -> M:
    """Decode the message that fills `buffer` from `offset` to its end.

    Raises MalformedMessage if the bytes are not a valid message, or if bytes are left over.
    """
    message, end = decode_prefix(cls, version, buffer, offset)
    if end != len(buffer):
        raise MalformedMessage(f"{cls.__name__} version {version}: {len(buffer) - end} unexpected bytes at its end")
    return message


def encode(message: Message, version: int) -> list[Buffer]:
    """Encode a message as a list of buffers, to be joined or written in order. Fields with record batches are not copied.

    Raises UnsupportedField if a value does not fit its field, or if a field is set that this version lacks and that must not be
    dropped silently.
    """
    cls = type(message)
    encoder = _encoders.get((cls, version))
    if encoder is None:
        encoder = _encoders[cls, version] = compiler.compile_encoder(cls, version)
    parts: list[Any] = [bytearray()]
    try:
        encoder(message, parts)
    except (struct.error, TypeError, AttributeError, UnicodeEncodeError) as error:
        raise UnsupportedField(
            f"{compiler.field_of(error) or cls.__name__} version {version} cannot be written: {error}"
        ) from error
    return parts


def encoded_size(buffers: list[Buffer]) -> int:
    """Return the total length in bytes of the buffers that `encode` returned."""
    return sum(map(len, buffers))


def _reason(error: Exception) -> str:
    if isinstance(error, UnicodeDecodeError):
        return "a string is not UTF-8"
    return "the message is truncated"
