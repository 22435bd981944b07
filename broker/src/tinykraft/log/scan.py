"""Iterates over the batches of a segment file between two positions. A scan stops at the first bytes that are no whole batch."""

from collections.abc import Iterator

from tinykraft_wire.record.batch import HEADER_SIZE, BatchHeader, CorruptBatch, read_header

from tinykraft.log.open_files import LogFile
from tinykraft.storage.port import ReadError

# The size of one read: small when only headers are needed, large when whole batches are.
HEADER_WINDOW_BYTES = 16 << 10
BATCH_WINDOW_BYTES = 1 << 20
# For callers: a long scan yields to the event loop after this many batches, or this many bytes if it verifies checksums.
BATCHES_PER_STEP, BYTES_PER_STEP = 100, 1 << 20


def scan_headers(file: LogFile, position: int, end: int) -> Iterator[tuple[int, BatchHeader]]:
    """Yield (position, header) of each batch, without reading the records of large batches."""
    window, start = b"", position  # The bytes that were read ahead, and their position in the file.
    while position + HEADER_SIZE <= end:
        if position + HEADER_SIZE > start + len(window):
            window, start = _headers_at(file, position, end), position
        try:
            header = read_header(window, position - start)
        except CorruptBatch:
            return
        if position + header.size > end:
            return
        yield position, header
        position += header.size


def _headers_at(file: LogFile, position: int, end: int) -> bytes:
    """Read a window of the file, or only one header if the disk fails to read the bytes after it."""
    try:
        return file.pread(min(HEADER_WINDOW_BYTES, end - position), position)
    except ReadError:
        return file.pread(HEADER_SIZE, position)


def scan_batches(file: LogFile, position: int, end: int) -> Iterator[tuple[int, BatchHeader, memoryview]]:
    """Yield (position, header, bytes) of each batch. The caller must verify the checksums."""
    window, start = memoryview(b""), position
    while position + HEADER_SIZE <= end:
        if position + HEADER_SIZE > start + len(window):
            window, start = memoryview(file.pread(min(BATCH_WINDOW_BYTES, end - position), position)), position
        try:
            header = read_header(window, position - start)
        except CorruptBatch:
            return
        if position + header.size > end:
            return
        if position + header.size > start + len(window):
            length = min(max(BATCH_WINDOW_BYTES, header.size), end - position)
            window, start = memoryview(file.pread(length, position)), position
        yield position, header, window[position - start : position - start + header.size]
        position += header.size
