"""Tests reading, verifying and patching the header of a Kafka record batch, against kafka-python and with damaged bytes.

A batch begins with its base offset (bytes 0-7) and its length (8-11), which together are LOG_OVERHEAD. The leader epoch (12-15),
the magic byte (16) and the checksum (17-20) follow. The checksum covers everything after it.
"""

import random

import pytest
from kafka.record.default_records import DefaultRecordBatch
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.record.batch import (
    HEADER_SIZE,
    LOG_OVERHEAD,
    NO_SEQUENCE,
    SEQUENCE_MAX,
    BatchHeader,
    CorruptBatch,
    TimestampType,
    add_sequence,
    check_crc,
    checksum,
    crc_is_right,
    iter_batches,
    pack_header,
    patch,
    peek_size,
    read_header,
    stamp,
)
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record, iter_records

# Offset, timestamp, key, value and headers.
RECORDS = [Record(0, 1000 + number, b"k%d" % number, b"v" * number, [("h", b"x")]) for number in range(5)]
BATCH = build_batch(
    RECORDS, producer_id=77, producer_epoch=3, base_sequence=9, leader_epoch=4, base_offset=100, transactional=True
)


def test_header_fields_match_kafka_python() -> None:
    ours, reference = read_header(BATCH), DefaultRecordBatch(BATCH)
    assert reference.validate_crc()
    assert ours.base_offset == reference.base_offset == 100
    assert ours.size == reference.size_in_bytes == len(BATCH)
    assert ours.partition_leader_epoch == reference.leader_epoch == 4
    assert ours.magic == reference.magic == 2
    assert ours.crc == reference.crc
    assert ours.attributes == reference.attributes
    assert ours.last_offset == reference.last_offset == 104
    assert ours.next_offset == reference.next_offset == 105
    assert ours.is_transactional == reference.is_transactional
    assert ours.is_control == reference.is_control_batch
    assert (ours.base_timestamp, ours.max_timestamp) == (reference.first_timestamp, reference.max_timestamp) == (1000, 1004)
    assert (ours.producer_id, ours.producer_epoch, ours.base_sequence) == (77, 3, 9)
    assert ours.last_sequence == reference.last_sequence == 13
    assert ours.records_count == reference.records_count == 5
    assert (ours.codec, ours.timestamp_type) == (0, TimestampType.CREATE_TIME)
    assert pack_header(ours) == BATCH[:HEADER_SIZE]


def test_header_can_be_read_at_an_offset() -> None:
    assert read_header(b"??" + BATCH, 2) == read_header(memoryview(BATCH))


@pytest.mark.parametrize("end", range(HEADER_SIZE))
def test_truncated_header_raises_corrupt_batch(end: int) -> None:
    with pytest.raises(CorruptBatch, match=f"{end} bytes are not a record batch"):
        read_header(BATCH[:end])


def test_wrong_magic_or_too_small_length_raises_corrupt_batch() -> None:
    for magic in (-1, 0, 1, 3):
        with pytest.raises(CorruptBatch, match=f"magic {magic}"):
            read_header(BATCH[:16] + magic.to_bytes(1, "big", signed=True) + BATCH[17:])
    for length in (-(2**31), -1, 0, HEADER_SIZE - LOG_OVERHEAD - 1):
        with pytest.raises(CorruptBatch, match=f"length {length}") as caught:
            read_header(BATCH[:8] + length.to_bytes(4, "big", signed=True) + BATCH[12:])
        assert caught.value.code is ErrorCode.CORRUPT_MESSAGE


def test_checksum_detects_a_flipped_bit_in_every_covered_byte() -> None:
    header = read_header(BATCH)
    assert crc_is_right(BATCH, header)
    assert checksum(BATCH) == header.crc
    check_crc(BATCH, header)
    for position in range(17, len(BATCH)):
        damaged = bytearray(BATCH)
        damaged[position] ^= 1 << position % 8
        found = read_header(damaged)
        assert not crc_is_right(damaged, found)
        with pytest.raises(CorruptBatch, match=f"stored crc = {found.crc}, computed crc = {checksum(damaged)}"):
            check_crc(damaged, found)


def test_patching_offset_and_leader_epoch_keeps_the_checksum_valid() -> None:
    stamped = b"".join(patch(BATCH, 2**40, 99))
    header = read_header(stamped)
    assert (header.base_offset, header.partition_leader_epoch) == (2**40, 99)
    assert crc_is_right(stamped, header)
    assert DefaultRecordBatch(stamped).validate_crc()
    assert [record.offset for record in iter_records(stamped)] == [2**40 + number for number in range(5)]


def test_patching_copies_no_records() -> None:
    _, rest = patch(BATCH, 1, 1)
    assert isinstance(rest, memoryview)
    assert rest.obj is BATCH


def test_stamp_sets_timestamp_type_and_time_and_recomputes_the_checksum() -> None:
    header, parts = stamp(BATCH, read_header(BATCH), timestamp_type=TimestampType.LOG_APPEND_TIME, max_timestamp=5555)
    stamped = b"".join(parts)
    assert read_header(stamped) == header
    assert (header.timestamp_type, header.max_timestamp) == (TimestampType.LOG_APPEND_TIME, 5555)
    assert crc_is_right(stamped, header)
    assert DefaultRecordBatch(stamped).validate_crc()
    assert {record.timestamp for record in iter_records(stamped)} == {5555}
    again, parts = stamp(stamped, header, timestamp_type=TimestampType.CREATE_TIME, max_timestamp=1004)
    assert b"".join(parts) == BATCH
    assert again == read_header(BATCH)


def test_iteration_yields_every_complete_batch_and_skips_a_partial_one() -> None:
    sizes = [1, 3, 2]
    batches = [build_batch([(None, b"x")] * size, base_offset=10 * number) for number, size in enumerate(sizes)]
    log = b"".join(batches)
    assert [bytes(batch) for _, batch in iter_batches(log)] == batches
    assert [header.base_offset for header, _ in iter_batches(log)] == [0, 10, 20]
    for end in range(len(log)):
        whole = sum(1 for last in (len(batches[0]), len(batches[0] + batches[1]), len(log)) if last <= end)
        assert len(list(iter_batches(log[:end]))) == whole


def test_peek_size_needs_only_the_first_twelve_bytes() -> None:
    assert peek_size(BATCH) == len(BATCH)
    assert peek_size(b"?" + BATCH, 1) == len(BATCH)
    assert peek_size(BATCH[:11]) is None
    assert peek_size(b"\xff" * 12) == -1 + LOG_OVERHEAD


def test_sequence_numbers_wrap_to_zero() -> None:
    assert add_sequence(0, 5) == 5
    assert add_sequence(SEQUENCE_MAX, 1) == 0
    assert add_sequence(SEQUENCE_MAX - 1, 3) == 1
    assert add_sequence(NO_SEQUENCE, 7) == NO_SEQUENCE


def test_damaged_log_yields_batches_or_raises_corrupt_batch() -> None:
    rng = random.Random(4)
    log = BATCH * 3
    for _ in range(2000):
        damaged = bytearray(log)
        for _ in range(3):
            damaged[rng.randrange(len(damaged))] ^= 1 << rng.randrange(8)
        try:
            for header, batch in iter_batches(damaged):
                assert isinstance(header, BatchHeader)
                assert len(batch) == header.size
        except CorruptBatch:
            continue
