"""Tests of deleting the start of a log: old records go only once the newer ones are durable, and disk use stays bounded.

`advance_start(offset)` raises the log start offset, and returns whether it moved at once; a compacted log moves it only after an
fsync. `persisted_end_offset` is how far the log is fsynced. `Disk` is a simulated disk with one partition directory: `open()`
returns its `PartitionLog`, and `settle()` runs the simulated clock until background work such as fsyncs has finished. A crash in
the mode "torn" is a power cut. `changed` rewrites fields of a batch's header.
"""

import pytest
from tinykraft.log.partition_log import PartitionLog
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record

from .disk import Config, Disk
from .test_validation import changed

COMPACTED = Config(segment_bytes=2**20, cleanup_policy="compact", file_delete_delay_ms=100)


def write(log: PartitionLog, count: int) -> None:
    """Append `count` records as the broker does for an internal topic, with leader epoch and time 0."""
    for number in range(count):
        log.append_own(build_batch([Record(0, 0, b"k%d" % number, b"v")]), 0, 0)


@pytest.fixture
def disk() -> Disk:
    return Disk()


def test_start_advances_only_after_the_new_records_are_durable(disk: Disk) -> None:
    log = disk.open(COMPACTED)
    write(log, 10)
    assert not log.advance_start(7)
    assert (log.log_start_offset, log.persisted_end_offset) == (0, 0)
    disk.settle()
    assert (log.log_start_offset, log.persisted_end_offset) == (7, 10)


@pytest.mark.parametrize("seed", range(10))
def test_power_cut_while_advancing_the_start_loses_nothing_durable(disk: Disk, seed: int) -> None:
    log = disk.open(COMPACTED)
    write(log, 5)
    log.flush_soon(lambda error: None)
    disk.settle()
    write(log, 5)
    log.advance_start(5)
    disk.clock.run_until(disk.clock.now_ms + seed % 3)
    durable = log.persisted_end_offset
    disk.crash(seed, "torn")
    log = disk.open(COMPACTED, recovery_point=5)
    assert log.log_end_offset >= durable
    assert log.log_start_offset == 0, "the first segment is still in use"


def test_disk_space_is_bounded(disk: Disk) -> None:
    """Each advance deletes the segments that lay before the previous start."""
    log = disk.open(COMPACTED)
    for _ in range(20):
        write(log, 100)
        log.advance_start(log.log_end_offset - 10)
        disk.settle()
        assert len(log.segments) == 2
        assert log.log_end_offset - log.segments[0].base_offset <= 100
    assert [name for name in disk.names() if name.endswith(".deleted")] == []


def test_a_log_that_was_closed_meanwhile_stays_as_it_is(disk: Disk) -> None:
    log = disk.open(COMPACTED)
    write(log, 10)
    log.advance_start(7)
    log.close(clean=True)
    names = disk.names()
    disk.settle()
    assert (log.log_start_offset, disk.names()) == (0, names)


def test_on_a_full_disk_the_start_advances_without_a_roll(disk: Disk) -> None:
    log = disk.open(COMPACTED)
    write(log, 10)
    log.advance_start(7)
    disk.storage.capacity_bytes = disk.storage.used_bytes
    disk.settle()
    assert (log.log_start_offset, len(log.segments), disk.failures) == (7, 1, [])


def test_a_new_batch_without_a_max_timestamp_keeps_its_segment(disk: Disk) -> None:
    log = disk.open(Config(retention_ms=1000))
    log.append_as_leader(build_batch([Record(0, 1000, b"k", b"old")]), 0, 1000)
    log.append_as_leader(changed(build_batch([Record(0, 5000, b"k", b"new")]), max_timestamp=-1), 0, 5000)
    # At time 5500 the newest record is 500 ms old. The result is the number of deleted segments.
    assert log.apply_retention(5500, log.log_end_offset) == 0
    assert log.apply_retention(6500, log.log_end_offset) == 1
