"""Decompresses clients' records in short steps (`clock.slices`), and sets the limits for decoding them.

A batch of one megabyte can have ten thousand records, and a compressed one millions: too many for one turn of the event loop. So
the work is done by generators (`Steps`): each `yield` ends a step and lets the event loop serve other requests.
"""

from tinykraft_wire.record.batch import HEADER_SIZE, BatchHeader, Buffer
from tinykraft_wire.record.compression import NONE, SNAPPY, TooLarge, decompress, decompress_into

from tinykraft.clock.slices import Steps

# Compaction yields between two batches once it has passed this many records. Within a batch, `record_scan` sizes the steps.
RECORDS_PER_STEP = 100
# The most that is decompressed in one step. A larger batch goes to the thread of `decompressor`.
DECOMPRESSED_PER_STEP_BYTES = 2 << 20
# The most requests that decode records at the same time. Each holds one decompressed batch in memory.
DECODING_REQUESTS_MAX = 4
# A compressed payload above this size is decompressed into a reused buffer, so a broker with little traffic never allocates one.
SMALL_PAYLOAD_BYTES = 8192
# The buffers that are not in use. There is more than one only if brokers run on several threads of a process.
_spare_buffers: list[memoryview] = []


def decompressed(batch: Buffer, header: BatchHeader) -> Steps[bytes | memoryview]:
    """Return a batch's records, decompressed but still encoded. Raises CompressionError if they cannot be decompressed."""
    try:
        return decompressed_at_once(batch, header)
    except TooLarge:
        from tinykraft.log.decompressor import decompress_aside  # noqa: PLC0415 - the broker may run in a threadless browser
    return (yield from decompress_aside(header.codec, memoryview(batch)[HEADER_SIZE : header.size]))


def decompressed_at_once(batch: Buffer, header: BatchHeader) -> bytes | memoryview:
    """Do as `decompressed`, but raise TooLarge if that would take more than one step."""
    payload = memoryview(batch)[HEADER_SIZE : header.size]
    codec = header.codec
    if codec == NONE:
        return bytes(payload) if len(payload) <= DECOMPRESSED_PER_STEP_BYTES else payload  # A large copy would take too long.
    if codec == SNAPPY or len(payload) <= SMALL_PAYLOAD_BYTES:
        return decompress(codec, payload, DECOMPRESSED_PER_STEP_BYTES)
    # Only snappy always states the decompressed size. For the others, `decompress` would start again after each wrong guess.
    try:
        buffer = _spare_buffers.pop()
    except IndexError:
        buffer = _new_buffer()
    try:
        return bytes(buffer[: decompress_into(codec, payload, buffer)])
    finally:
        _spare_buffers.append(buffer)


def _new_buffer() -> memoryview:
    # A codec allocates its working memory for each batch, and glibc would return that to the kernel each time: the page faults
    # double zstd's cost. Freeing one larger block raises the thresholds for that (M_MMAP_THRESHOLD in mallopt(3)).
    bytes(2 * DECOMPRESSED_PER_STEP_BYTES)
    return memoryview(bytearray(DECOMPRESSED_PER_STEP_BYTES))
