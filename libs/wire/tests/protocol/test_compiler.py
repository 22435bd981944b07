"""Tests the helpers of the generated Kafka message codecs: varints, size limits, and errors that name the failing field.

`take_elements(count, element_size, bytes_left, field_name)` checks an array's length before it is read, and subtracts it from the
message's budget, `elements_left[0]`. kio is an independent Kafka codec.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tinykraft_wire.protocol import compiler
from tinykraft_wire.protocol.codec import decode, encode
from tinykraft_wire.protocol.compiler import (
    ELEMENTS_MAX,
    MalformedMessage,
    read_uvarint,
    size_min,
    take_elements,
    write_uvarint,
)
from tinykraft_wire.protocol.message import Message, Record, Struct
from tinykraft_wire.protocol.types import array, blob, int8, int32, int64, string, struct, uuid_

UINT32_MAX = 2**32 - 1


class Part(Struct):
    number: int = int32()
    text: str = string()
    tagged: int = int32("1+", tag=0)


class Whole(Record, key=9, versions="0-2", flexible="1+"):
    """A message with fields of various sizes, for the tests of `size_min`."""

    first: int = int8()
    parts: list[Part] = array(Part)
    part: Part = struct(Part)
    maybe: Part | None = struct(Part, "1+", nullable="1+", default=None)
    later: int = int64("2+")
    ids: list[int] = array(uuid_, "2+")
    data: bytes = blob("2+")


@given(st.integers(0, UINT32_MAX))
def test_uvarint_survives_a_round_trip_and_matches_kio(value: int) -> None:
    from kio.serial.readers import read_unsigned_varint

    out = bytearray(b"?")
    write_uvarint(out, value)
    assert read_uvarint(out, 1) == (value, len(out))
    assert read_unsigned_varint(bytes(out), 1) == (value, len(out) - 1)


@given(st.integers(0, UINT32_MAX))
def test_truncated_uvarint_raises_index_error(value: int) -> None:
    out = bytearray()
    write_uvarint(out, value)
    with pytest.raises(IndexError):
        read_uvarint(out[:-1], 0)


@given(st.binary(max_size=8))
def test_arbitrary_bytes_give_a_32_bit_uvarint_or_an_error(data: bytes) -> None:
    try:
        value, end = read_uvarint(data, 0)
    except (IndexError, MalformedMessage):
        return
    assert 0 <= value <= UINT32_MAX
    assert end <= 5


@pytest.mark.parametrize("data", [b"\xff\xff\xff\xff\x10", b"\x80\x80\x80\x80\x80\x00", b"\xff" * 10])
def test_a_uvarint_beyond_32_bits_is_refused(data: bytes) -> None:
    with pytest.raises(MalformedMessage, match="longer than 32 bits"):
        read_uvarint(data, 0)


def test_elements_are_counted_over_the_whole_message() -> None:
    compiler.elements_left[0] = ELEMENTS_MAX
    take_elements(ELEMENTS_MAX - 1, 1, ELEMENTS_MAX, "a")
    take_elements(1, 1, 1, "b")
    with pytest.raises(MalformedMessage, match="c: the message has more than"):
        take_elements(1, 1, 1, "c")


@pytest.mark.parametrize(("count", "size", "left"), [(-1, 4, 100), (26, 4, 100), (2**31 - 1, 1, 100), (1, 1, -5)])
def test_elements_that_cannot_fit_are_refused(count: int, size: int, left: int) -> None:
    compiler.elements_left[0] = ELEMENTS_MAX
    with pytest.raises(MalformedMessage, match=f"a: {count} elements do not fit into the {left} bytes left"):
        take_elements(count, size, left, "a")


@pytest.mark.parametrize(
    ("kind", "version", "flexible", "size"),
    [
        ("int64", 0, False, 8),
        ("uuid", 0, True, 16),
        ("string", 0, False, 2),
        ("bytes", 0, False, 4),
        ("string", 1, True, 1),
        (Part, 0, False, 6),
        (Part, 1, True, 6),  # int32, an empty string, no tagged field
        (Whole, 0, False, 1 + 4 + 6),  # first, parts, part
        (Whole, 1, True, 1 + 1 + 6 + 1 + 1),  # first, parts, part, maybe, tagged fields
        (Whole, 2, True, 1 + 1 + 6 + 1 + 8 + 1 + 1 + 1),  # the same, with later, ids and data
    ],
)
def test_size_min_gives_the_smallest_encoded_size_of_a_type(kind: object, version: int, flexible: bool, size: int) -> None:
    assert size_min(kind, version, flexible) == size


@pytest.mark.parametrize("version", [0, 1, 2])
def test_default_message_encodes_to_size_min_bytes(version: int) -> None:
    smallest = b"".join(encode(Whole(), version))
    assert len(smallest) == size_min(Whole, version, Whole.is_flexible(version))
    assert decode(Whole, version, smallest) == Whole()


def test_an_error_names_the_innermost_field() -> None:
    data = b"".join(encode(Whole(parts=[Part(number=1, text="abc")]), 0))
    with pytest.raises(MalformedMessage, match=r"Part\.number version 0: the message is truncated"):
        decode(Whole, 0, data[:16])
    with pytest.raises(MalformedMessage, match=r"Part\.text: its length 3 is not within the 1 bytes left"):
        decode(Whole, 0, data[:12])


def test_is_flexible_uses_the_given_flag_or_else_the_message_version() -> None:
    assert compiler.is_flexible(Part, 1, True) is True
    assert compiler.is_flexible(Whole, 0, None) is False
    assert compiler.is_flexible(Whole, 1, None) is True
    assert issubclass(Whole, Message)
