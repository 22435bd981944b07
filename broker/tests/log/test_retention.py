"""Tests of deleting the start of a log: old records go only once the newer ones are durable, and disk use stays bounded.

`advance_start(offset)` raises the log start offset, and returns whether it moved at once; a compacted log moves it only after an
fsync. `persisted_end_offset` is how far the log is fsynced. `changed` rewrites fields of a batch's header.
"""

import errno
from collections.abc import Callable
from dataclasses import replace
from unittest.mock import Mock

import pytest
from tinykraft.clock.simulated import WALL_START_MS as NOW
from tinykraft.log.log_manager import LogManager
from tinykraft.log.partition_log import PartitionLog
from tinykraft.storage.simulated_files import SimulatedFile
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record

from .directory import Node, create
from .disk import Config, Disk, batch
from .test_validation import changed

COMPACTED = Config(segment_bytes=2**20, cleanup_policy="compact", file_delete_delay_ms=100)
HOUR, WEEK = 3_600_000, 604_800_000
CHECKING = Config(segment_bytes=2**20, retention_ms=WEEK, message_timestamp_after_max_ms=HOUR, checks_every_record=True)
NEWEST = NOW + 5000
HONEST = build_batch([Record(0, NOW, b"k", b"v")])
UNDERSTATED = changed(build_batch([Record(0, NOW, b"k", b"v"), Record(1, NEWEST, b"k", b"v")]), max_timestamp=NOW)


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


@pytest.mark.usefixtures("each_form")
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


def test_a_segment_of_unknown_origin_is_read_and_deleted_as_soon_as_it_has_expired(disk: Disk) -> None:
    log = disk.open(CHECKING)
    store(log, NOW, claimed=NOW)
    assert [retain(log, NOW + WEEK), retain(log, NOW + WEEK + 1)] == [0, 1]


def test_a_file_that_is_too_old_for_any_valid_record_is_deleted_unread(disk: Disk) -> None:
    log = disk.open(CHECKING)
    store(log, NOW, claimed=NOW)
    assert [log.apply_retention(NOW + WEEK + HOUR, 1), log.apply_retention(NOW + WEEK + HOUR + 1, 1)] == [0, 1]


def test_a_segment_that_this_leader_has_checked_is_deleted_on_time_and_unread(disk: Disk) -> None:
    log = disk.open(CHECKING)
    log.append_as_leader(UNDERSTATED, 0, NOW)
    assert [log.apply_retention(NEWEST + WEEK, 2), log.apply_retention(NEWEST + WEEK + 1, 2)] == [0, 1]


@pytest.mark.parametrize("history", ["the check is off", "restarted", "killed", "followed", "truncated and followed"])
def test_one_unchecked_batch_between_checked_ones_keeps_its_segment(disk: Disk, history: str) -> None:
    log = disk.open(CHECKING)
    for _ in range(4):
        log.append_as_leader(HONEST, 0, NOW)
    if history == "truncated and followed":
        log.truncate_to(1)
    if history.endswith("followed"):
        store(log, NOW, NEWEST, claimed=NOW)
    else:
        log.configure(replace(CHECKING, checks_every_record=False))
        log.append_as_leader(UNDERSTATED, 0, NOW)
    if history in ("restarted", "killed"):
        is_clean = history == "restarted"
        log.close(clean=is_clean)
        log = disk.open(CHECKING, clean=is_clean)
    log.append_as_leader(HONEST, 1, NOW)
    assert [segment.max_timestamp for segment in log.segments] == [NOW]
    assert [retain(log, NEWEST + WEEK), retain(log, NEWEST + WEEK + 1)] == [0, 1]


def uncached_and_expired(node: Node, logs: LogManager) -> PartitionLog:
    """Return a follower's log of three expired segments, each of four batches that fill several read windows."""
    log = create(logs)
    log.configure(replace(CHECKING, segment_bytes=3 * 2**20))
    for offset in range(12):
        log.append_as_follower(changed(batch(value=bytes(700_000), timestamp=5, leader_epoch=0), base_offset=offset))
    log.flush_soon(lambda error: None)
    node.settle()
    node.storage.drop_caches()
    return log


def test_one_check_deletes_all_expired_segments_without_blocking_on_the_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    node = Node()
    logs = node.start()
    log = uncached_and_expired(node, logs)
    monkeypatch.setattr(SimulatedFile, "pread", cached_only(SimulatedFile.pread))
    logs.apply_retention(lambda key: 12)
    assert log.log_start_offset == 0
    node.settle()
    assert log.log_start_offset == 12


def test_a_scan_that_may_not_wait_has_only_plain_steps() -> None:
    node = Node()
    log = uncached_and_expired(node, node.start())
    assert set(log.scan_expired(NOW)) == {None}
    assert log.apply_retention(NOW, 12) == 3


def cached_only(pread: Callable[[SimulatedFile, int, int], bytes]) -> Callable[[SimulatedFile, int, int], bytes]:
    def checked(file: SimulatedFile, length: int, position: int) -> bytes:
        assert file.cached_bytes(length, position) == length, "the event loop waits for the disk"
        return pread(file, length, position)

    return checked


def test_a_scan_that_waits_delays_no_other_deletion_and_outlives_its_segment() -> None:
    node = Node()
    logs = node.start()
    log = uncached_and_expired(node, logs)
    logs.apply_retention(lambda key: 12)
    log.configure(replace(log.config, retention_bytes=log.size_bytes // 2))
    logs.apply_retention(lambda key: 12)
    assert log.log_start_offset == 4
    node.settle()
    assert (log.log_start_offset, node.failures) == (12, [])


@pytest.mark.parametrize("close", [lambda logs: logs.delete("t", 0, 0), lambda logs: logs.close(clean=True)])
def test_a_scan_ends_if_its_log_closes_while_it_waits(close: Callable[[LogManager], None]) -> None:
    node = Node()
    logs = node.start()
    log = uncached_and_expired(node, logs)
    logs.apply_retention(lambda key: 12)
    close(logs)
    node.settle()
    assert (log.log_start_offset, len(logs.files), node.failures) == (0, 0, [])


def test_a_scan_reads_by_itself_if_the_worker_gets_no_file_descriptor(monkeypatch: pytest.MonkeyPatch) -> None:
    node = Node()
    logs = node.start()
    log = uncached_and_expired(node, logs)
    monkeypatch.setattr(node.storage, "read_soon", Mock(side_effect=OSError(errno.EMFILE, "Too many open files")))
    logs.apply_retention(lambda key: 12)
    node.settle()
    assert (log.log_start_offset, node.failures) == (12, [])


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
