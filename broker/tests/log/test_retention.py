"""Tests of deleting the start of a log: old records go only once the newer ones are durable, and disk use stays bounded.

`advance_start(offset)` raises the log start offset, and returns whether it moved at once; a compacted log moves it only after an
fsync. `persisted_end_offset` is how far the log is fsynced. `changed` rewrites fields of a batch's header.
"""

from collections.abc import Callable

import pytest
from tinykraft.clock.simulated import WALL_START_MS as NOW
from tinykraft.log.partition_log import PartitionLog
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record

from .disk import Config, Disk, batch
from .test_validation import changed

COMPACTED = Config(segment_bytes=2**20, cleanup_policy="compact", file_delete_delay_ms=100)
HOUR, WEEK = 3_600_000, 604_800_000


def write(log: PartitionLog, count: int) -> None:
    """Append `count` records as the broker does for an internal topic, with leader epoch and time 0."""
    for number in range(count):
        log.append_own(build_batch([Record(0, 0, b"k%d" % number, b"v")]), 0, 0)


def retain(log: PartitionLog, now_ms: int) -> int:
    """Apply retention as the log manager does, and return the number of deleted segments."""
    list(log.scan_expired(now_ms))
    return log.apply_retention(now_ms, log.log_end_offset)


def store(log: PartitionLog, *timestamps: int, claimed: int, codec: int = 0) -> None:
    """Store a batch whose header claims this max timestamp, unchecked, as followers do and earlier releases did."""
    honest = build_batch([Record(0, timestamp, b"k", b"v") for timestamp in timestamps], codec=codec)
    log.append_as_follower(changed(honest, max_timestamp=claimed, base_offset=log.log_end_offset, partition_leader_epoch=0))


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
    assert retain(log, 5500) == 0
    assert retain(log, 6500) == 1


@pytest.mark.parametrize("codec", [0, 4])
@pytest.mark.parametrize("retention_ms", [1000, WEEK])
@pytest.mark.parametrize("newest", [NOW - 500, NOW, NOW + HOUR])
def test_a_stored_header_that_understates_its_records_does_not_shorten_their_life(
    disk: Disk, newest: int, retention_ms: int, codec: int
) -> None:
    config = Config(retention_ms=retention_ms, message_timestamp_after_max_ms=HOUR)
    log = disk.open(config)
    store(log, 5, newest, 7, claimed=7, codec=codec)
    log.close(clean=True)
    log = disk.open(config, clean=True, recovery_point=3)
    assert [retain(log, now_ms) for now_ms in (NOW, newest + retention_ms, newest + retention_ms + 1)] == [0, 0, 1]


def test_with_a_long_retention_a_segment_is_deleted_an_hour_later_and_unread(disk: Disk) -> None:
    log = disk.open(Config(retention_ms=WEEK, message_timestamp_after_max_ms=HOUR))
    store(log, NOW, claimed=NOW)
    assert retain(log, NOW + WEEK + 1) == 0
    assert log.apply_retention(NOW + WEEK + HOUR + 1, 1) == 1


def test_records_that_arrive_expired_are_deleted_at_once_but_never_unread(disk: Disk) -> None:
    log = disk.open(Config(retention_ms=WEEK, message_timestamp_after_max_ms=HOUR))
    store(log, 5, claimed=5)
    list(log.scan_expired(NOW))
    store(log, 6, claimed=6)
    assert (log.apply_retention(NOW, 2), retain(log, NOW)) == (0, 1)


def test_a_truncation_discards_the_scan(disk: Disk) -> None:
    log = disk.open(Config(retention_ms=1000))
    store(log, 5, claimed=5)
    store(log, 5, claimed=5)
    list(log.scan_expired(NOW))
    log.truncate_to(1)
    store(log, NOW, claimed=5)  # The segment has its former size again.
    assert retain(log, NOW) == 0


@pytest.mark.parametrize("change", [lambda log: log.close(clean=True), lambda log: log.truncate_fully(9)])
def test_a_scan_has_short_steps_and_ends_when_its_segment_goes(disk: Disk, change: Callable[[PartitionLog], None]) -> None:
    log = disk.open(Config(retention_ms=1000, segment_bytes=2**20))
    log.append_as_follower(batch(3500, value=b"", timestamp=5, step=0, leader_epoch=0))
    steps = log.scan_expired(NOW)
    assert [next(steps), next(steps)] == [None, None]
    change(log)
    assert (list(steps), disk.failures) == ([], [])


def test_malformed_records_count_as_written_with_their_file(disk: Disk) -> None:
    log = disk.open(Config(retention_ms=1000))
    log.append_as_follower(changed(batch(timestamp=5, leader_epoch=0), attributes=1))  # It claims gzip.
    assert [retain(log, NOW + 1000), retain(log, NOW + 1001)] == [0, 1]
