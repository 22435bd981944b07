"""Tests that truncations and deletions stay in effect after a power cut, and that data below the recovery point survives one.

The recovery point is the offset below which a log is known to be on disk. `fill(log)` writes several segments in two leader
epochs. A truncation that was not fsynced can be undone by a power cut; tests simulate that by writing the segment's old content
back.
"""

import pytest
from tinykraft.clock.simulated import WALL_START_MS
from tinykraft.log.file_names import LEADER_EPOCHS
from tinykraft.log.partition_log import PartitionLog

from .disk import DIRECTORY, Config, Disk, append, records
from .test_recovery import fill


def surviving(disk: Disk) -> dict[str, bytes]:
    """Return the file contents that are certain to survive a power cut."""
    return {path.rsplit("/", 1)[1]: data for path, data in disk.storage.files(surviving=True).items()}


@pytest.mark.parametrize("seed", range(8))
def test_segments_removed_by_recovery_stay_removed_after_a_power_cut(seed: int) -> None:
    """Recovery removes the segments that follow a damaged one."""
    disk = Disk()
    log = disk.open()
    fill(log)
    log.flush_soon(lambda error: None)
    disk.settle()
    log.close(clean=True)
    for name in disk.names():
        if name.endswith(".snapshot"):
            disk.storage.remove(f"{DIRECTORY}/{name}")
    name = log.segments[1].log.path.rsplit("/", 1)[1]
    disk.overwrite(name, disk.read(name)[:100])
    disk.storage.fsync_directory(DIRECTORY)
    again = disk.open()
    assert again.log_end_offset == log.segments[1].base_offset
    disk.crash(seed, "torn")
    assert [file_name for file_name in disk.names() if file_name.endswith(".log")] == [f"{0:020d}.log", name]


@pytest.mark.parametrize("seed", range(8))
def test_snapshot_beyond_the_log_end_stays_deleted_after_a_power_cut(seed: int) -> None:
    """Otherwise it would be loaded once other batches reach its offset."""
    disk = Disk()
    log = disk.open()
    fill(log, 5)
    log.close(clean=True)
    name = f"{log.log_end_offset + 5:020d}.snapshot"
    disk.storage.write_atomically(f"{DIRECTORY}/{name}", disk.read(f"{log.log_end_offset:020d}.snapshot"))
    disk.open(clean=True, recovery_point=log.log_end_offset)
    disk.crash(seed, "torn")
    assert name not in disk.names()


def test_files_below_the_recovery_point_survive_any_power_cut() -> None:
    disk = Disk()
    log = disk.open()
    fill(log)
    log.flush_soon(lambda error: None)
    disk.settle()
    assert log.recovery_point == log.log_end_offset
    left = surviving(disk)
    for segment in log.segments[:-1]:
        for file in (segment.log, segment.offset_index.file, segment.time_index.file):
            name = file.path.rsplit("/", 1)[1]
            assert left[name] == disk.read(name), name
    assert left[LEADER_EPOCHS] == log.epochs.render()


# Each checkpoint is well-formed (version, count, "epoch offset" lines), but wrong for this log.
@pytest.mark.parametrize("content", [b"0\n1\n0 4\n", b"0\n1\n1 0\n", b"0\n2\n0 0\n1 3\n"])
def test_epoch_checkpoint_that_contradicts_the_batches_is_rebuilt(content: bytes) -> None:
    disk = Disk()
    log = disk.open()
    fill(log)
    entries = log.epochs.entries
    log.close(clean=False)
    disk.overwrite(LEADER_EPOCHS, content)
    assert disk.open().epochs.entries == entries


def cut(disk: Disk) -> tuple[PartitionLog, str, bytes]:
    """Write and flush 16 records, then truncate to 10; return the log, the segment's file name and its previous content."""
    log = disk.open()
    for number in range(8):
        append(log, 2, epoch=1, timestamp=WALL_START_MS + number)
    log.flush_soon(lambda error: None)
    disk.settle()
    name = log.active.log.path.rsplit("/", 1)[1]
    before = disk.read(name)
    log.truncate_to(10)
    return log, name, before


def go_on_in_a_new_segment(log: PartitionLog) -> None:
    """Append two records in a new segment, by making the active one look too old."""
    log.active.created_ms = 0
    log.configure(Config(segment_ms=1))
    append(log, 2, epoch=2, timestamp=WALL_START_MS + 10_000)
    assert [segment.base_offset for segment in log.segments] == [0, 10]


def cut_and_rolled(disk: Disk) -> tuple[PartitionLog, str, bytes]:
    """As `cut`, and the log goes on in a new segment."""
    log, name, before = cut(disk)
    go_on_in_a_new_segment(log)
    return log, name, before


def test_truncation_undone_by_a_power_cut_does_not_hide_later_records() -> None:
    """The old segment overlaps the new one again, and its overlapping records are obsolete."""
    disk = Disk()
    log, name, before = cut_and_rolled(disk)
    expected = [(record.offset, record.value) for record in records(log)]
    log.close(clean=False)
    disk.overwrite(name, before)
    again = disk.open(recovery_point=10)
    assert [(record.offset, record.value) for record in records(again)] == expected
    assert (again.log_end_offset, again.epochs.epoch_at(10)) == (12, 2)
    assert len(disk.read(name)) < len(before)
    disk.crash(1, "torn")
    assert len(disk.read(name)) < len(before), "the cut is durable now"


def test_empty_new_segment_is_dropped_when_a_truncation_was_undone() -> None:
    disk = Disk()
    log, name, before = cut_and_rolled(disk)
    log.close(clean=False)
    disk.overwrite(name, before)
    disk.overwrite(f"{10:020d}.log", b"")
    again = disk.open(recovery_point=10)
    assert [record.offset for record in records(again)] == list(range(16))
    assert (again.log_end_offset, [segment.base_offset for segment in again.segments]) == (16, [0])


@pytest.mark.parametrize("how", ["flush", "clean stop"])
def test_truncation_is_made_durable_with_the_records_after_it(how: str) -> None:
    """A flush also fsyncs the truncated segment when the later records are in another one."""
    disk = Disk()
    log, name, before = cut_and_rolled(disk)
    if how == "flush":
        log.flush_soon(lambda error: None)
        disk.settle()
    else:
        log.close(clean=True)
    assert before.startswith(surviving(disk)[name])
    assert len(surviving(disk)[name]) < len(before)
    assert disk.storage.files()[f"{DIRECTORY}/{name}"] == surviving(disk)[name]
    for seed in range(8):
        disk.crash(seed, "torn")
        assert disk.read(name) == surviving(disk)[name]


def test_truncation_before_a_crash_is_durable_after_the_next_clean_stop() -> None:
    """The process died before it fsynced the truncation; after the restart only the recovery point reveals it."""
    disk = Disk()
    _, name, before = cut_and_rolled(disk)
    disk.crash()
    again = disk.open(recovery_point=10)
    again.close(clean=True)
    assert len(surviving(disk)[name]) < len(before)
    assert disk.storage.files()[f"{DIRECTORY}/{name}"] == surviving(disk)[name]
    for seed in range(8):
        disk.crash(seed, "torn")
        assert disk.read(name) == surviving(disk)[name]


def test_truncation_alone_makes_the_log_need_a_flush() -> None:
    disk = Disk()
    log, _, _ = cut(disk)
    assert (log.recovery_point, log.log_end_offset) == (10, 10)
    assert log.needs_flush
    log.flush_soon(lambda error: None)
    disk.settle()
    assert not log.needs_flush


@pytest.mark.ci
@pytest.mark.parametrize("goes_on", [False, True])
@pytest.mark.parametrize("how", ["flush", "clean stop"])
@pytest.mark.parametrize("seed", range(8))
def test_truncation_before_a_crash_is_made_durable_with_or_without_a_new_segment(how: str, goes_on: bool, seed: int) -> None:
    """The process died before anything was appended after the truncation."""
    disk = Disk()
    _, name, before = cut(disk)
    disk.crash()
    again = disk.open(recovery_point=10)
    if goes_on:
        go_on_in_a_new_segment(again)
    if how == "flush":
        again.flush_soon(lambda error: None)
        disk.settle()
    else:
        again.close(clean=True)
    disk.crash(seed, "torn")
    assert len(disk.read(name)) < len(before)
