"""Encodes a Kafka message with a long array piece by piece, so that an event loop can do other work in between.

The result is that of `codec.encode`. Only an array of the message itself is divided, not one inside its elements. A compiled
encoder appends bytes to the last buffer of the list `parts`, and starts a new buffer only around record batches.
"""

from collections.abc import Generator, Iterator
from copy import copy
from functools import cache
from typing import Any

from tinykraft_wire.protocol import compiler
from tinykraft_wire.protocol.message import Message
from tinykraft_wire.protocol.types import Buffer, Field


class _Gap:
    """Stands in for an array. The encoder writes the length and then iterates, which yields nothing but notes the position."""

    def __init__(self, length: int, parts: list[Any]) -> None:
        self._length = length
        self._parts = parts
        self.position = 0

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[Any]:
        self.position = len(self._parts[-1])
        return iter(())


@cache
def _arrays(cls: type[Message], version: int) -> tuple[Field, ...]:
    """Return this version's untagged arrays of structs. For an array of scalars, `element` is a type name instead of a class."""
    arrays = (field for field in cls.FIELDS if field.kind == "array" and not isinstance(field.element, str))
    return tuple(field for field in arrays if version in field.versions and field.tag is None)


def long_array(message: Message, version: int, length_min: int) -> Field | None:
    """Return the message's first array of structs with at least `length_min` elements, or None."""
    for field in _arrays(type(message), version):
        if len(getattr(message, field.name) or ()) >= length_min:
            return field
    return None


def encode_in_pieces(message: Message, version: int, array: Field, piece_length: int) -> Generator[None, None, list[Buffer]]:
    """Encode a message, yielding after every `piece_length` elements of `array`, which comes from `long_array`."""
    cls = type(message)
    elements = getattr(message, array.name)
    parts: list[Any] = [bytearray()]
    outline = copy(message)  # Encode the message with a gap for the elements, then encode the elements into that gap.
    gap = _Gap(len(elements), parts)
    setattr(outline, array.name, gap)
    compiler.compile_encoder(cls, version)(outline, parts)
    # The message without the elements is one buffer: only record batches start another, and those occur only inside arrays.
    (outline_bytes,) = parts
    parts = [outline_bytes[: gap.position]]
    encoder = compiler.compile_encoder(array.element, version, cls.is_flexible(version))
    for number, element in enumerate(elements, 1):
        encoder(element, parts)
        if number % piece_length == 0:
            yield
    parts[-1] += outline_bytes[gap.position :]
    return parts
