"""Tests building and reading Kafka's transaction markers, the control batches that commit or abort a transaction.

A marker's key is a version and a type (0 aborts, 1 commits), of two bytes each. Its value is a 2-byte version and the 4-byte
coordinator epoch. `build_marker` takes the producer id and its epoch first.
"""

import pytest
from tinykraft_wire.record.batch import crc_is_right, read_header
from tinykraft_wire.record.builder import ControlType, build_batch, build_control_batch, empty_batch
from tinykraft_wire.record.markers import Marker, build_marker, read_marker
from tinykraft_wire.record.records import InvalidRecord, iter_records


def read(batch: bytes) -> Marker | None:
    return read_marker(batch, read_header(batch))


@pytest.mark.parametrize(("committed", "key"), [(False, b"\0\0\0\0"), (True, b"\0\0\0\1")])
def test_a_marker_has_kafkas_layout(key: bytes, *, committed: bool) -> None:
    batch = build_marker(7, 3, committed=committed, coordinator_epoch=258, timestamp=1000, base_offset=40)
    header = read_header(batch)
    assert (len(batch), header.attributes, header.producer_id, header.producer_epoch, header.base_sequence) == (
        78,
        0x30,  # the flags for a transactional batch and a control batch
        7,
        3,
        -1,
    )
    assert crc_is_right(batch, header)
    # Offset, timestamp, key and value.
    assert [record[:4] for record in iter_records(batch)] == [(40, 1000, key, b"\0\0\0\0\1\2")]
    assert read(batch) == Marker(committed, 258)


def test_other_batches_have_no_marker() -> None:
    marker = build_marker(7, 0, committed=True, coordinator_epoch=0, timestamp=1)
    assert read(empty_batch(read_header(marker))) is None
    assert read(build_control_batch(ControlType.LEADER_CHANGE, bytes(6), 1)) is None
    assert read(build_batch([(b"\0\0\0\1", bytes(6))], transactional=True)) is None


def test_unknown_fields_of_a_later_marker_version_are_ignored() -> None:
    assert read(build_control_batch(ControlType.COMMIT, b"\0\1\0\0\0\5more", 1)) == Marker(True, 5)


def test_truncated_marker_raises_invalid_record() -> None:
    with pytest.raises(InvalidRecord, match="marker at offset 9"):
        read(build_control_batch(ControlType.ABORT, b"\0\0\0", 1, base_offset=9))
