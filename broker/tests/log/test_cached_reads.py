"""Tests of `CachedReads`, which keeps disk reads off the event loop.

Data in the page cache is returned at once. Other data is read by a worker thread, and the operation then runs again.

`reads.run(operation, done)` passes the operation's result to `done`; `reads.waited` tells whether a worker was needed.
`log.slice` takes an offset, a byte limit and an end offset. `drop_caches()` empties the simulated page cache.
"""

import errno

import pytest
from tinykraft.log.cached_reads import CachedReads
from tinykraft.log.file_slice import FileSlice
from tinykraft.storage.port import ReadError
from tinykraft.storage.simulated_files import SimulatedFile
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from .disk import DIRECTORY, Disk, append

SEGMENT = f"{DIRECTORY}/{0:020d}.log"


def test_cached_data_is_read_without_waiting() -> None:
    disk = Disk()
    log = disk.open()
    append(log, 3)
    reads, found = CachedReads(disk.files), []
    reads.run(lambda: log.slice(1, 1000, 3), found.append)
    assert isinstance(found[0], FileSlice)
    assert not reads.waited


def test_uncached_data_is_read_by_a_worker_first() -> None:
    disk = Disk()
    log = disk.open()
    for _ in range(20):
        append(log, 2)
    disk.storage.drop_caches()
    reads, found = CachedReads(disk.files), []
    reads.run(lambda: log.slice(25, 300, 40), found.append)
    assert found == [], "the operation must wait for the worker, without blocking the caller"
    disk.settle()
    assert len(found) == 1
    assert reads.waited
    assert disk.storage.event_counts["read from the disk"]  # The simulated disk counts its events by name.
    assert disk.files.cached_reads is None  # It is only set while an operation runs.


def test_failed_worker_read_raises_a_storage_error_in_the_operation() -> None:
    disk = Disk()
    log = disk.open()
    for _ in range(20):
        append(log, 2)
    disk.storage.drop_caches()
    disk.storage.fail_reads(SEGMENT)
    codes: list[ErrorCode] = []

    def check() -> None:
        try:
            log.slice(5, 300, 40)
        except KafkaError as error:
            codes.append(error.code)

    CachedReads(disk.files).run(check, lambda found: None)
    disk.settle()
    assert codes == [ErrorCode.KAFKA_STORAGE_ERROR]


def test_data_read_by_a_worker_is_reused_even_if_it_is_not_cached(monkeypatch: pytest.MonkeyPatch) -> None:
    """Some file systems keep nothing in the page cache."""
    disk = Disk()
    log = disk.open()
    for _ in range(20):
        append(log, 2)
    monkeypatch.setattr(SimulatedFile, "pread_cached", lambda *_: b"")  # Every read misses the page cache.
    found: list[object] = []
    CachedReads(disk.files).run(lambda: log.slice(25, 300, 40), found.append)
    disk.settle()
    assert len(found) == 1
    assert disk.storage.event_counts["read from the disk"] < 10


def test_read_is_done_directly_when_the_worker_has_no_descriptor(monkeypatch: pytest.MonkeyPatch) -> None:
    disk = Disk()
    log = disk.open()
    append(log, 5)
    disk.storage.drop_caches()

    def refuse(*_: object) -> None:
        raise OSError(errno.EMFILE, "too many open files")

    monkeypatch.setattr(disk.storage, "read_soon", refuse)
    monkeypatch.setattr(SimulatedFile, "pread_cached", lambda *_: b"")
    found: list[object] = []
    CachedReads(disk.files).run(lambda: log.offset_for_timestamp(0, 5), found.append)
    assert len(found) == 1


def test_read_error_is_not_remembered_for_the_next_operation() -> None:
    """A bad sector may have been mended since."""
    disk = Disk()
    file = disk.storage.open(f"{DIRECTORY}/f")
    file.append([b"x" * 1000])
    disk.storage.drop_caches()
    disk.storage.fail_reads(f"{DIRECTORY}/f")
    found: list[object] = []

    def check() -> object:
        try:
            assert disk.files.cached_reads is not None
            return disk.files.cached_reads.pread(file, 10, 0)
        except ReadError:
            return "unreadable"

    reads = CachedReads(disk.files)
    reads.run(check, found.append)
    disk.settle()
    disk.storage.heal_reads()
    reads.run(check, found.append)
    disk.settle()
    assert found == ["unreadable", b"x" * 10]
