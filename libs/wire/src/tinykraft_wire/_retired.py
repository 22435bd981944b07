"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

import struct
from collections.abc import Iterator

from tinykraft_wire.record.batch import HEADER_SIZE, LOG_OVERHEAD, RECORD_OVERHEAD_MIN, BatchHeader, Buffer, read_header
from tinykraft_wire.record.builder import RecordBatchBuilder


def iter_headers(buffer: Buffer) -> Iterator[tuple[BatchHeader, int]]:
    """Yield the header and the byte position of each complete batch. Raises CorruptBatch if a header is invalid."""
    position, end = 0, len(buffer)
    while end - position >= HEADER_SIZE:
        header = read_header(buffer, position)
        if position + header.size > end:
            return
        yield header, position
        position += header.size


def whole_batches_end(buffer: Buffer, upper_offset: int | None = None) -> tuple[int, int]:
    """Return the byte positions at which the last complete batch ends and starts, or (0, 0) if there is none.

    Batches whose base offset is `upper_offset` or higher do not count.
    """
    position = last = 0
    size = len(buffer)
    while position + LOG_OVERHEAD <= size:
        base_offset, length = struct.unpack_from(">qi", buffer, position)
        following = position + length + LOG_OVERHEAD
        if following > size or length < RECORD_OVERHEAD_MIN or (upper_offset is not None and base_offset >= upper_offset):
            break
        last = position
        position = following
    return position, last


def builder_like(header: BatchHeader, delete_horizon_ms: int | None) -> RecordBatchBuilder:
    """Return a builder with the base offset, producer, sequence number and attributes of another batch.

    Pass the original's `last_offset` to `build`, so that the new batch covers the same offsets.
    """
    return RecordBatchBuilder(
        base_offset=header.base_offset,
        leader_epoch=header.partition_leader_epoch,
        codec=header.codec,
        producer_id=header.producer_id,
        producer_epoch=header.producer_epoch,
        base_sequence=header.base_sequence,
        transactional=header.is_transactional,
        control=header.is_control,
        timestamp_type=header.timestamp_type,
        delete_horizon_ms=delete_horizon_ms,
    )
