"""Tests decoding the records inside a Kafka batch. Malformed ones must raise InvalidRecord, even with a valid checksum.

After its length and attributes, a record has: timestamp delta, offset delta, key length, key, value length, value, header count,
and for each header the length and bytes of its key and of its value. A length of -1 means null. `payload` takes them in this
order.
"""

import contextlib
import random
import struct
import tracemalloc

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.record.batch import HEADER_SIZE, TimestampType, pack_header, read_header
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.compression import CODEC_NAMES, CompressionError
from tinykraft_wire.record.records import InvalidRecord, Record, iter_records
from tinykraft_wire.record.varint import write_varint

OPTIONAL_BYTES = st.none() | st.binary(max_size=50)
RECORDS = st.lists(
    st.builds(
        Record,
        offset=st.just(0),
        timestamp=st.integers(-1, 2**62),
        key=OPTIONAL_BYTES,
        value=OPTIONAL_BYTES,
        headers=st.lists(st.tuples(st.text(max_size=10), OPTIONAL_BYTES), max_size=3),
    ),
    min_size=1,
    max_size=8,
)


@settings(max_examples=60, deadline=None)
@given(records=RECORDS, codec=st.integers(0, 4), base_offset=st.integers(0, 2**60))
def test_records_survive_a_round_trip_with_every_codec(records: list[Record], codec: int, base_offset: int) -> None:
    found = list(iter_records(memoryview(build_batch(records, codec=codec, base_offset=base_offset))))
    assert found == [r._replace(offset=base_offset + n, headers=r.headers or ()) for n, r in enumerate(records)]


def test_log_append_time_gives_all_records_the_timestamp_of_the_batch() -> None:
    batch = build_batch([Record(0, 5, None, b"x"), Record(0, 9, None, b"y")], timestamp_type=TimestampType.LOG_APPEND_TIME)
    assert [record.timestamp for record in iter_records(batch)] == [9, 9]


def payload(*numbers_and_bytes: int | bytes) -> bytes:
    """Build one raw record from varints and bytes, with its length and attributes in front."""
    out = bytearray(b"\0")
    for part in numbers_and_bytes:
        if isinstance(part, bytes):
            out += part
        else:
            write_varint(out, part)
    length = bytearray()
    write_varint(length, len(out))
    return bytes(length + out)


def batch_of(body: bytes, count: int = 1, base_timestamp: int = 0) -> bytes:
    """Wrap raw records in a batch whose header declares `count` records."""
    header = read_header(build_batch([(None, b"x")], base_timestamp))
    changed = header._replace(batch_length=HEADER_SIZE - 12 + len(body), records_count=count)
    return pack_header(changed) + body


GOOD = payload(0, 0, -1, 1, b"v", 0)  # No key, the value "v", and no headers.


@pytest.mark.parametrize(
    ("body", "count", "message"),
    [
        (GOOD, -1, "declares -1 records"),
        (GOOD, 2, "record 1 of 2 at offset 0 cannot be read"),
        (GOOD + b"\0", 1, "1 bytes follow the 1 declared records"),
        (GOOD, 0, "bytes follow the 0 declared records"),
        (b"", 1, "record 0 of 1"),
        (b"\x01" + GOOD[1:], 1, "its length is -1"),
        (b"\xfe\xff\xff\xff\x0f" + GOOD[1:], 1, "its length is 2147483647"),
        (payload(0, 0, 2**31 - 1, b"k"), 1, "its key has 2147483647 bytes"),
        (payload(0, 0, -1, 2**62, b"v"), 1, "its value has 4611686018427387904 bytes"),
        (payload(0, 0, -1, 1, b"v", 2**31 - 1), 1, "it declares 2147483647 headers"),
        (payload(0, 0, -1, 1, b"v", -1), 1, "it declares -1 headers"),
        (payload(0, 0, -1, 1, b"v", 1, -1, -1), 1, "a header has no key"),
        (payload(0, 0, -1, 1, b"v", 1, 1, b"h", 9), 1, "its header value has 9 bytes"),
        (payload(0, 0, -1, 1, b"v", 0, b"more"), 1, "ends 4 bytes earlier"),
        (payload(2**63 - 1, 0, -1, 1, b"v", 0), 1, "has more than 64 bits"),
    ],
)
def test_malformed_record_raises_an_error_that_names_the_problem_with_bounded_memory(
    body: bytes, count: int, message: str
) -> None:
    tracemalloc.start()
    try:
        with pytest.raises(InvalidRecord, match=message) as caught:
            list(iter_records(batch_of(body, count, base_timestamp=1)))
        assert caught.value.code is ErrorCode.INVALID_RECORD
        assert tracemalloc.get_traced_memory()[1] < 200_000
    finally:
        tracemalloc.stop()


def test_header_name_that_is_not_utf8_gets_replacement_characters() -> None:
    (record,) = iter_records(batch_of(payload(0, 0, -1, 1, b"v", 1, 1, b"\xff", -1)))
    assert record.headers == [("\N{REPLACEMENT CHARACTER}", None)]


@pytest.mark.ci
@pytest.mark.parametrize("codec", range(5), ids=CODEC_NAMES)
def test_damaged_batch_decodes_or_raises_a_kafka_error(codec: int) -> None:
    """The checksum is not verified here, because a producer can send such bytes with a valid one."""
    rng = random.Random(codec)
    batch = build_batch([Record(0, n, b"key%d" % n, b"value" * 9, [("h", b"v")]) for n in range(20)], codec=codec)
    for _ in range(1500):
        damaged = bytearray(batch)
        for _ in range(rng.randint(1, 4)):
            damaged[rng.randrange(HEADER_SIZE - 4, len(damaged))] = rng.randrange(256)
        with contextlib.suppress(InvalidRecord, CompressionError):
            for record in iter_records(damaged):
                struct.pack(">qq", record.offset, record.timestamp)  # This raises if a number does not fit into 64 bits.


@pytest.mark.parametrize("codec", range(5), ids=CODEC_NAMES)
def test_huge_record_count_in_the_header_fails_at_the_first_missing_record(codec: int) -> None:
    batch = build_batch([(None, b"x")], codec=codec)
    lying = pack_header(read_header(batch)._replace(records_count=2**31 - 1)) + batch[HEADER_SIZE:]
    with pytest.raises(InvalidRecord, match="record 1 of 2147483647"):
        list(iter_records(lying))
