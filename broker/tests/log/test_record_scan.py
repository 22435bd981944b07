"""Tests of the fast scan of records, with the decoder `read_records` as the reference."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from tinykraft.log.record_scan import SCANNED_PER_STEP, list_records, scan_records
from tinykraft_wire.record.batch import HEADER_SIZE, BatchHeader, read_header
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import InvalidRecord, Record, read_records

pytestmark = pytest.mark.usefixtures("each_form")
# The lengths at which a varint gains a byte.
FIELDS = st.none() | st.sampled_from([0, 1, 57, 63, 64, 8191, 8192]).map(bytes)
RECORDS = st.builds(
    Record, st.just(0), st.integers(-1, 2**62), FIELDS, FIELDS, st.lists(st.tuples(st.just("name"), FIELDS), max_size=2)
)
Summary = tuple[list[int], list[int], bool]


def scanned(data: bytes, header: BatchHeader) -> Summary:
    parts = list(scan_records(data, header))
    timestamps = [timestamp for part in parts for timestamp in part.timestamps]
    return timestamps, [index for part in parts for index in part.keyless], all(part.is_numbered for part in parts)


def decoded(data: bytes, header: BatchHeader) -> Summary:
    records = list(read_records(data, header))
    keyless = [index for index, record in enumerate(records) if record.key is None]
    return [record.timestamp for record in records], keyless, [record.offset for record in records] == [*range(len(records))]


@pytest.mark.ci
@settings(max_examples=60, deadline=None)
@given(st.lists(RECORDS, min_size=1, max_size=4))
def test_valid_records_are_scanned_as_they_are_decoded(records: list[Record]) -> None:
    batch = build_batch(records)
    assert scanned(batch[HEADER_SIZE:], read_header(batch)) == decoded(batch[HEADER_SIZE:], read_header(batch))


def test_damaged_records_are_refused_exactly_if_they_cannot_be_decoded() -> None:
    batch = build_batch([Record(0, 9, b"k", b"v" * 64, [("a", None), ("b", b"c")]), Record(0, 900, None, None)])
    data, header = batch[HEADER_SIZE:], read_header(batch)
    for at in range(len(data)):
        for damaged in (data[:at], *(data[:at] + bytes([byte]) + data[at + 1 :] for byte in (0, 1, 2, 3, 127, 128, 129, 255))):
            try:
                expected = decoded(damaged, header)
            except InvalidRecord:
                with pytest.raises(InvalidRecord):
                    scanned(damaged, header)
            else:
                assert scanned(damaged, header) == expected


@pytest.mark.parametrize(("count", "headers", "steps"), [(8200, 0, 9), (3, SCANNED_PER_STEP + 1, 3)])
def test_a_step_has_a_bounded_number_of_records_and_headers(count: int, headers: int, steps: int) -> None:
    batch = build_batch([Record(0, 1, b"", b"", [("", None)] * headers)] * count)
    assert [part.is_numbered for part in scan_records(batch[HEADER_SIZE:], read_header(batch))] == [True] * steps


def test_the_stored_records_before_a_malformed_one_can_be_read() -> None:
    batch = build_batch([(b"a", b"1"), (b"b", b"2")], base_offset=7)
    steps = list_records(batch[HEADER_SIZE:-1], read_header(batch))
    assert [record.key for record in next(steps)] == [b"a"]
    with pytest.raises(InvalidRecord, match="at offset 7, record 1 of 2 cannot be read"):
        next(steps)


@pytest.mark.parametrize(("base", "delta"), [(2**63 - 1, 1), (-(2**63), -1)])
def test_a_stored_timestamp_beyond_64_bits_is_refused(base: int, delta: int) -> None:
    batch = build_batch([Record(0, 0, b"", b""), Record(1, delta, b"", b"")])
    with pytest.raises(InvalidRecord, match="more than 64 bits"):
        next(list_records(batch[HEADER_SIZE:], read_header(batch)._replace(base_timestamp=base)))


def test_large_stored_records_get_a_step_each() -> None:
    batch = build_batch([(b"k", bytes(4 << 20))] * 3)
    assert [len(records) for records in list_records(memoryview(batch)[HEADER_SIZE:], read_header(batch))] == [1, 1, 1]
