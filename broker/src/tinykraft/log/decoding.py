"""The bounds of decoding clients' records: how many in one step (`clock.slices`), and for how many requests at a time.

A batch of one megabyte has ten thousand records, and a compressed one may have millions.
"""

from collections.abc import Iterable, Iterator

from tinykraft_wire.record.batch import HEADER_SIZE, BatchHeader, Buffer
from tinykraft_wire.record.compression import NONE, TooLarge, decompress
from tinykraft_wire.record.records import Record, read_records

from tinykraft.clock.slices import Steps

# Records that take less than a millisecond. A record header costs about as much as a record, and so do `BYTES_PER_RECORD`.
RECORDS_PER_STEP = 100
BYTES_PER_RECORD = 8192
# What is decompressed in one step; more takes a thread.
DECOMPRESSED_PER_STEP_BYTES = 2 << 20
# Requests that decode records at the same time. Each holds one decompressed batch in memory.
DECODING_REQUESTS_MAX = 4


def decompressed(batch: Buffer, header: BatchHeader) -> Steps[bytes | memoryview]:
    """The records of a batch, still encoded. CompressionError."""
    payload = memoryview(batch)[HEADER_SIZE : header.size]
    if header.codec == NONE:
        return bytes(payload) if len(payload) <= DECOMPRESSED_PER_STEP_BYTES else payload
    try:
        return decompress(header.codec, payload, DECOMPRESSED_PER_STEP_BYTES)
    except TooLarge:
        from tinykraft.log.decompressor import decompress_aside  # noqa: PLC0415 - a browser has no threads
    return (yield from decompress_aside(header.codec, payload))


def decoded(batch: Buffer, header: BatchHeader) -> Steps[Iterator[tuple[Record, bool]]]:
    """The records of a batch, `paced`. In a large batch their values are views, not copies."""
    return paced(read_records((yield from decompressed(batch, header)), header))


def paced(records: Iterable[Record]) -> Iterator[tuple[Record, bool]]:
    """Each record, and whether it ends a step."""
    cost = 0
    for record in records:
        cost += 1 + len(record.headers) + (len(record.key or b"") + len(record.value or b"")) // BYTES_PER_RECORD
        yield record, cost >= RECORDS_PER_STEP
        if cost >= RECORDS_PER_STEP:
            cost = 0
