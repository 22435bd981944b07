"""Tests of scanning a segment file in buffered windows: it yields every batch, and stops at the first incomplete one.

A window is the chunk that is read from the file at once. `scan_headers` yields (position, header), and `scan_batches` also the
batch's bytes. `Disk` is a simulated disk, `batch()` builds a batch of one record, and a batch header has 61 bytes.
"""

import pytest
from tinykraft.log.open_files import LogFile
from tinykraft.log.scan import BATCH_WINDOW_BYTES, HEADER_WINDOW_BYTES, scan_batches, scan_headers
from tinykraft_wire.record.batch import patch, read_header

from .disk import DIRECTORY, Disk, batch

# Smaller than a window, about as large, and larger than both.
SIZES = (10, 50, HEADER_WINDOW_BYTES - 130, 20_000, BATCH_WINDOW_BYTES + 5, 7, 7)


def written(sizes: tuple[int, ...] = SIZES) -> tuple[LogFile, list[bytes]]:
    """Return a file with one batch for each value size, at the offsets 0, 1, 2 and so on, and those batches."""
    disk = Disk()
    file = LogFile(disk.files, f"{DIRECTORY}/{0:020d}.log", exists=False)
    batches = [b"".join(patch(batch(value=bytes(size)), number, 0)) for number, size in enumerate(sizes)]
    file.append(batches)
    return file, batches


def test_every_batch_is_found_at_its_position() -> None:
    file, batches = written()
    position = 0
    for content, (header_position, header), (batch_position, batch_header, view) in zip(
        batches, scan_headers(file, 0, file.size), scan_batches(file, 0, file.size), strict=True
    ):
        assert header_position == batch_position == position
        assert header == batch_header == read_header(content)
        assert bytes(view) == content
        position += len(content)


def test_scan_covers_only_the_given_byte_range() -> None:
    file, batches = written()
    start = len(batches[0])
    end = start + len(batches[1]) + len(batches[2])
    assert [header.base_offset for _, header in scan_headers(file, start, end)] == [1, 2]
    assert [header.base_offset for _, header, _ in scan_batches(file, start, end - 1)] == [1]


@pytest.mark.parametrize("tail", [b"\0", b"\0" * 200, b"\xff" * 61, batch()[:-1], batch()[:61]])
def test_scan_stops_at_an_incomplete_batch(tail: bytes) -> None:
    file, batches = written((10, 20))
    file.append([tail])
    assert len(list(scan_headers(file, 0, file.size))) == len(batches)
    assert len(list(scan_batches(file, 0, file.size))) == len(batches)


def test_empty_file_has_no_batches() -> None:
    file, _ = written(())
    assert list(scan_headers(file, 0, 0)) == []
    assert list(scan_batches(file, 0, 0)) == []
