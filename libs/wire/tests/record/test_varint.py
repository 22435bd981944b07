"""Tests the zig-zag varints of Kafka's record format: round trips, agreement with kio and kafka-python, and damaged input."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from tinykraft_wire.record.varint import read_varint, write_varint

INT64 = st.integers(-(2**63), 2**63 - 1)


def written(value: int) -> bytes:
    out = bytearray()
    write_varint(out, value)
    return bytes(out)


@given(INT64)
@example(-(2**63))
@example(2**63 - 1)
@example(0)
@example(-1)
def test_varint_survives_a_round_trip(value: int) -> None:
    data = written(value)
    assert read_varint(b"?" + data + b"!", 1) == (value, 1 + len(data))


@given(INT64)
def test_kio_reads_our_varints(value: int) -> None:
    from kio.serial.readers import read_signed_varlong

    data = written(value)
    assert read_signed_varlong(data, 0) == (value, len(data))


@given(INT64)
def test_varint_bytes_match_kafka_python(value: int) -> None:
    from kafka.record.util import encode_varint

    reference = bytearray()
    encode_varint(value, reference.append)
    assert bytes(reference) == written(value)


@given(INT64)
def test_truncated_varint_raises_index_error(value: int) -> None:
    data = written(value)
    for end in range(len(data)):
        with pytest.raises(IndexError):
            read_varint(data[:end], 0)


@given(st.binary(max_size=16))
@example(b"\xff" * 9 + b"\x7f")
@example(b"\x80" * 9 + b"\x02")
@example(b"\xff" * 16)
def test_arbitrary_bytes_give_a_64_bit_number_or_an_error(data: bytes) -> None:
    try:
        value, end = read_varint(data, 0)
    except (IndexError, ValueError):
        return
    assert -(2**63) <= value < 2**63
    assert end <= 10
