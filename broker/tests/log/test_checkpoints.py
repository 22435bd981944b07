"""Tests of checkpoint files: Kafka's text format, damaged files that count as absent, and replacing them in the background.

A checkpoint has a version line (0), a count line, and then one `topic partition offset` line per entry. `Disk` is a simulated
disk; its `settle()` lets pending fsyncs finish, and a crash in the mode "torn" is a power cut.
"""

import errno
import random

import pytest
from tinykraft.log.checkpoints import CheckpointWriter, encode_lines, encode_offsets, read_lines, read_offsets

from .disk import DIRECTORY, Disk

PATH = f"{DIRECTORY}/checkpoint"


def writer(disk: Disk) -> tuple[CheckpointWriter, list[tuple[str, int | None]]]:
    """Return a writer, and the list in which it reports failures as (path, errno)."""
    failures: list[tuple[str, int | None]] = []
    return CheckpointWriter(disk.storage, lambda path, error: failures.append((path, error.errno))), failures


def test_checkpoint_has_kafkas_text_format() -> None:
    assert encode_offsets({("b", 1): 5, ("a", 0): 7}) == b"0\n2\na 0 7\nb 1 5\n"
    assert encode_lines([]) == b"0\n0\n"


def test_offsets_survive_a_round_trip() -> None:
    disk = Disk()
    offsets = {("topic.with-all_signs", 12): 2**40, ("a", 0): 0}
    disk.storage.open(PATH).append([encode_offsets(offsets)])
    assert read_offsets(disk.storage, PATH) == offsets


def test_missing_file_has_no_offsets() -> None:
    disk = Disk()
    assert read_lines(disk.storage, PATH) is None
    assert read_offsets(disk.storage, PATH) == {}


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"0\n",
        b"0\n0",
        b"1\n0\n",
        b"0\n2\na 0 7\n",
        b"0\n1\na 0 7\nb 0 7\n",
        b"0\nx\n",
        b"0\n1\na 0\n",
        b"0\n1\na 0 x\n",
        b"\xff\xfe\0",
    ],
)
def test_a_broken_file_counts_as_absent(data: bytes) -> None:
    disk = Disk()
    disk.storage.open(PATH).append([data])
    assert read_offsets(disk.storage, PATH) == {}


def test_truncated_file_is_never_read_in_part() -> None:
    disk = Disk()
    offsets = {("a", 0): 17, ("b", 1): 23}
    whole = encode_offsets(offsets)
    for end in range(len(whole)):
        for tail in (b"", b"\0", b"7"):
            disk.overwrite("checkpoint", whole[:end] + tail)
            assert read_offsets(disk.storage, PATH) == {}, whole[:end] + tail


def test_write_now_is_durable_when_it_returns() -> None:
    disk = Disk()
    checkpoints, failures = writer(disk)
    checkpoints.write_now(PATH, b"one")
    disk.storage.crash(random.Random(1), "torn")
    assert (disk.storage.read(PATH), failures) == (b"one", [])


def test_write_soon_replaces_the_file_after_the_fsync() -> None:
    disk = Disk()
    checkpoints, _ = writer(disk)
    checkpoints.write_soon(PATH, b"one")
    assert not disk.storage.exists(PATH)
    disk.settle()
    assert disk.storage.read(PATH) == b"one"
    assert disk.names() == ["checkpoint"]


def test_latest_write_wins() -> None:
    disk = Disk()
    checkpoints, _ = writer(disk)
    for data in (b"one", b"two", b"three"):
        checkpoints.write_soon(PATH, data)
    disk.settle()
    assert disk.storage.read(PATH) == b"three"
    checkpoints.write_soon(PATH, b"four")
    checkpoints.write_now(PATH, b"five")
    disk.settle()
    assert disk.storage.read(PATH) == b"five"


def test_a_caller_is_told_of_its_write_although_later_ones_are_queued() -> None:
    disk = Disk()
    checkpoints, _ = writer(disk)
    told: list[tuple[bool, bytes]] = []
    for data in (b"one", b"two"):
        checkpoints.write_soon(PATH, data, lambda is_durable: told.append((is_durable, disk.storage.read(PATH))))
    disk.settle()
    assert told == [(True, b"one"), (True, b"two")]


def test_pending_writes_are_coalesced_on_a_slow_disk() -> None:
    disk = Disk()
    disk.storage.fsync_delay_ms = 1000
    checkpoints, _ = writer(disk)
    for number in range(100):
        checkpoints.write_soon(PATH, b"%d" % number)
    disk.clock.run_until(2000)
    assert disk.storage.read(PATH) == b"0"  # The first write has finished; of the 99 that waited, only the last follows.
    disk.clock.run_until(4000)
    assert disk.storage.read(PATH) == b"99"
    assert not disk.clock.step()  # Nothing else is scheduled.


def test_full_disk_keeps_the_old_checkpoint() -> None:
    disk = Disk()
    checkpoints, failures = writer(disk)
    checkpoints.write_now(PATH, b"old")
    disk.storage.capacity_bytes = disk.storage.used_bytes
    checkpoints.write_soon(PATH, b"new")
    disk.settle()
    assert (disk.storage.read(PATH), failures) == (b"old", [])
    disk.storage.capacity_bytes = None
    checkpoints.write_soon(PATH, b"newer")
    disk.settle()
    assert disk.storage.read(PATH) == b"newer"


def test_io_errors_are_reported_as_failures() -> None:
    disk = Disk()
    checkpoints, failures = writer(disk)
    disk.storage.fail_writes = True
    checkpoints.write_soon(PATH, b"x")
    assert failures == [(PATH, errno.EIO)]
    disk.storage.fail_writes = False
    disk.storage.fail_fsync = True
    checkpoints.write_soon(PATH, b"x")
    disk.settle()
    assert failures[1:] == [(PATH, errno.EIO)]
    assert not disk.storage.exists(PATH)
