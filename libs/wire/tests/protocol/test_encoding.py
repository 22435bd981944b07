"""Tests the generated Kafka message encoders: zero-copy record batches, tagged fields, and lengths at the varint boundaries.

`encode` returns a list of buffers.
"""

import pytest
from tinykraft_wire.protocol.codec import UnsupportedField, decode, encode
from tinykraft_wire.protocol.message import Record, Struct
from tinykraft_wire.protocol.types import Records, array, blob, int32, records, string


class Slice(Struct):
    index: int = int32()
    batches: Records | None = records(nullable="0+")
    after: int = int32()


class Carrier(Record, key=1, versions="0-1", flexible="1+"):
    """A message with record batches in the middle, and other fields after them."""

    slices: list[Slice] = array(Slice)
    last: int = int32()
    note: str = string("1+", tag=1, default="none")
    data: bytes = blob("1+", tag=0)


def joined(message: Record, version: int) -> bytes:
    return b"".join(encode(message, version))


def test_record_batches_become_separate_buffers_without_a_copy() -> None:
    first, second = b"A" * 10, memoryview(b"B" * 20)
    message = Carrier(slices=[Slice(index=1, batches=first, after=2), Slice(index=3, batches=[first, second])], last=9)
    parts = encode(message, 0)
    assert [bytes(part) for part in parts] == [
        b"\x00\x00\x00\x02" + b"\x00\x00\x00\x01" + b"\x00\x00\x00\x0a",  # two slices; index 1; 10 bytes of batches
        first,
        b"\x00\x00\x00\x02" + b"\x00\x00\x00\x03" + b"\x00\x00\x00\x1e",  # after 2; index 3; 30 bytes of batches
        first,
        bytes(second),
        b"\x00\x00\x00\x00" + b"\x00\x00\x00\x09",  # after 0; last 9
    ]
    assert parts[1] is first
    assert parts[4] is second


def test_null_records_and_empty_records_stay_distinct() -> None:
    for version in (0, 1):
        for batches, expected in ((None, None), (b"", b""), ([], b"")):
            read = decode(Carrier, version, joined(Carrier(slices=[Slice(batches=batches)]), version))
            assert read.slices[0].batches == expected


def test_tagged_fields_are_written_in_order_and_only_if_they_differ_from_the_default() -> None:
    # No slices, the four bytes of `last`, and then the tagged fields: none, or `data` (tag 0) and `note` (tag 1).
    assert joined(Carrier(), 1) == b"\x01" + bytes(4) + b"\x00"
    assert joined(Carrier(note="none", data=b""), 1) == b"\x01" + bytes(4) + b"\x00"
    assert joined(Carrier(note="", data=b"d"), 1) == b"\x01" + bytes(4) + b"\x02" + b"\x00\x02\x02d" + b"\x01\x01\x01"
    with pytest.raises(UnsupportedField, match=r"Carrier\.note is set, but version 0 does not have it"):
        encode(Carrier(note="x"), 0)


@pytest.mark.parametrize("size", [0, 1, 125, 126, 127, 128, 16382, 16383, 16384, 32767])
def test_lengths_at_varint_boundaries_survive_a_round_trip(size: int) -> None:
    message = Carrier(note="x" * size, slices=[Slice(batches=b"y" * size)] * 2)
    assert decode(Carrier, 1, joined(message, 1)) == message


@pytest.mark.parametrize("count", [126, 127, 128])
def test_array_counts_at_the_varint_boundary_survive_a_round_trip(count: int) -> None:
    message = Carrier(slices=[Slice(index=number) for number in range(count)])
    for version in (0, 1):
        assert decode(Carrier, version, joined(message, version)) == message


def test_two_encodings_of_a_message_share_no_buffer() -> None:
    message = Carrier(last=1)
    first = encode(message, 0)
    message.last = 2
    second = encode(message, 0)
    assert b"".join(first)[-1] == 1
    assert b"".join(second)[-1] == 2


def test_a_value_of_another_type_is_refused() -> None:
    without = Carrier()
    without.slices = None  # type: ignore[assignment]
    for wrong in (without, Carrier(slices=[None]), Carrier(last="1"), Carrier(slices=[Slice(batches=5)])):
        with pytest.raises(UnsupportedField, match=r"Carrier|Slice"):
            encode(wrong, 0)
