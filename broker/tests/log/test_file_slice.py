"""Tests of `FileSlice`, a byte range of a segment that is sent to a client without copying.

Reading a slice returns the bytes that the file had when the slice was made, or raises `StaleSlice`.

`Disk().open()` returns a `PartitionLog` on a simulated disk. `log.slice` takes an offset, a byte limit and an end offset; where a
read has failed before, it returns checked `bytes` instead of a slice.
"""

from collections.abc import Callable

import pytest
from tinykraft.clock.simulated import WALL_START_MS
from tinykraft.log.file_slice import FileSlice, StaleSlice
from tinykraft.log.partition_log import PartitionLog
from tinykraft.storage.port import ReadError
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import read_header

from .disk import DIRECTORY, Config, Disk, append

SEGMENT = f"{DIRECTORY}/{0:020d}.log"


def sliced(log: PartitionLog, offset: int = 0) -> FileSlice:
    found = log.slice(offset, 10**6, log.log_end_offset)
    assert isinstance(found, FileSlice)
    return found


def test_slice_shrinks_as_it_is_sent() -> None:
    log = Disk().open()
    append(log, 5)
    found = sliced(log)
    whole = found.read()
    found.sent(100)
    assert found.read() == whole[100:]
    assert len(found) == len(whole) - 100


def test_appends_do_not_change_a_slice() -> None:
    log = Disk().open()
    append(log, 5)
    found = sliced(log)
    whole = found.read()
    append(log, 5)
    assert found.read() == whole


@pytest.mark.parametrize("end", [lambda log: log.truncate_to(3), lambda log: log.truncate_fully(9), PartitionLog.close])
def test_slice_becomes_stale_when_the_log_is_truncated_or_closed(end: Callable[..., object]) -> None:
    """Other batches may have been written at its position since."""
    log = Disk().open()
    for _ in range(30):
        append(log)
    found = sliced(log)
    end(log, clean=False) if end is PartitionLog.close else end(log)
    with pytest.raises(StaleSlice):
        found.read()


@pytest.mark.parametrize(
    "drop",
    [
        lambda log: log.apply_retention(WALL_START_MS, log.log_end_offset),
        lambda log: log.advance_start(log.log_end_offset),
    ],
)
def test_slice_of_a_dropped_segment_is_readable_until_the_file_is_deleted(drop: Callable[[PartitionLog], object]) -> None:
    disk = Disk()
    log = disk.open(Config(retention_bytes=0, file_delete_delay_ms=1000))
    for _ in range(30):
        append(log)
    found = sliced(log)
    whole = found.read()
    assert drop(log)
    assert found.read() == whole
    disk.clock.run_until(2000)
    with pytest.raises(StaleSlice):
        found.read()
    assert SEGMENT + ".deleted" not in disk.storage.files(), "reading the stale slice must not recreate the file"


def test_range_with_a_read_error_is_read_batch_by_batch() -> None:
    """Only a reader of the damaged batch then gets an error; the batches before and after it are served."""
    disk = Disk()
    log = disk.open(Config(segment_bytes=10**6))
    for _ in range(10):
        append(log)
    size = log.size_bytes // 10
    disk.storage.fail_reads(SEGMENT, 5 * size - 10, 5 * size - 9)  # One bad byte in the batch at offset 4.
    found = sliced(log)
    with pytest.raises(ReadError):
        found.read()
    found.sent(3 * size)  # The sender gets three batches out, and then reports the error.
    found.failed(ReadError())
    assert len(sliced(log)) == 3 * size
    assert len(log.slice(3, 10**6, 10) or b"") == size
    with pytest.raises(KafkaError) as caught:
        log.slice(4, 10**6, 10)
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
    assert isinstance(log.slice(5, 10**6, 10), bytes)
    disk.storage.heal_reads()
    assert isinstance(log.slice(4, 10**6, 10), bytes)


def test_headers_of_a_slice_do_not_depend_on_later_reads() -> None:
    log = Disk().open()
    for _ in range(30):
        append(log)
    earlier = sliced(log, 1)
    assert sliced(log, 29).log_file is not earlier.log_file
    assert [header.base_offset for header in log.headers_in_slice(earlier, 3, 10**6, 10)] == [1, 2]
    assert read_header(sliced(log, 3).read()).base_offset == 3, "the position after the headers is cached with its segment"


def test_a_batch_that_was_read_after_a_read_error_has_its_header() -> None:
    log = Disk().open(Config(segment_bytes=10**6))
    for _ in range(3):
        append(log)
    sliced(log, 1).failed(ReadError())
    batch = log.slice(1, 10**6, 3)
    assert isinstance(batch, bytes)
    assert [header.base_offset for header in log.headers_in_slice(batch, 3, 10**6, 10)] == [1]
