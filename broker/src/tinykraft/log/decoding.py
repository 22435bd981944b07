"""Decompresses clients' records in short steps (`clock.slices`), and sets the limits for decoding them.

A batch of one megabyte can have ten thousand records, and a compressed one millions: too many for one turn of the event loop. So
the work is done by generators (`Steps`): each `yield` ends a step and lets the event loop serve other requests.
"""

import zlib

from tinykraft_wire.record.batch import HEADER_SIZE, BatchHeader, Buffer
from tinykraft_wire.record.compression import GZIP, NONE, SNAPPY, TooLarge, count_snappy_blocks, decompress, decompress_into

from tinykraft.clock.slices import Steps, finish

# Compaction yields between two batches once it has passed this many records. Within a batch, `record_scan` sizes the steps.
RECORDS_PER_STEP = 100
# The most that is decompressed in one step. A larger batch goes to the thread of `decompressor`.
DECOMPRESSED_PER_STEP_BYTES = 2 << 20
# The most requests that decode records at the same time. Each holds one decompressed batch in memory.
DECODING_REQUESTS_MAX = 4
# Valid data can consist of tiny or empty blocks, so the size of the output does not bound the time. A step takes this many
# blocks of snappy or lz4, or this many bytes of gzip; or the smaller number if cramjam reads it, which is slow for each block.
BLOCKS_PER_STEP = 1000
GZIP_PER_STEP_BYTES = 64 << 10
SMALL_GZIP_BYTES = 1024
# A compressed payload above this size is decompressed into a reused buffer, so a broker with little traffic never allocates one.
SMALL_PAYLOAD_BYTES = 8192
# The buffers that are not in use. There is more than one only if brokers run on several threads of a process.
_spare_buffers: list[memoryview] = []


def decompressed(batch: Buffer, header: BatchHeader) -> Steps[bytes | memoryview]:
    """Return a batch's records, decompressed but still encoded. Raises CompressionError if they cannot be decompressed."""
    payload = memoryview(batch)[HEADER_SIZE : header.size]
    try:
        if header.codec == GZIP and len(payload) > GZIP_PER_STEP_BYTES:
            return (yield from _inflated(payload))
        return decompressed_at_once(batch, header)
    except TooLarge:
        from tinykraft.log.decompressor import decompress_aside  # noqa: PLC0415 - the broker may run in a threadless browser
    return (yield from decompress_aside(header.codec, payload))


def decompressed_at_once(batch: Buffer, header: BatchHeader) -> bytes | memoryview:
    """Do as `decompressed`, but raise TooLarge if that might take more than one step."""
    payload = memoryview(batch)[HEADER_SIZE : header.size]
    codec = header.codec
    if codec == NONE:
        return bytes(payload) if len(payload) <= DECOMPRESSED_PER_STEP_BYTES else payload  # A large copy would take too long.
    if len(payload) > (GZIP_PER_STEP_BYTES if codec == GZIP else DECOMPRESSED_PER_STEP_BYTES):
        raise TooLarge("the compressed records are too large for one step")
    if codec == SNAPPY and count_snappy_blocks(payload, BLOCKS_PER_STEP) == BLOCKS_PER_STEP:
        raise TooLarge("the snappy data has too many blocks for one step")
    if codec == GZIP and len(payload) > SMALL_GZIP_BYTES:
        return finish(_inflated(payload))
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


def _inflated(payload: memoryview) -> Steps[bytes]:
    """Decompress ordinary gzip data with zlib, which can pause. Raises TooLarge to leave any other to the thread."""
    inflater = zlib.decompressobj(wbits=zlib.MAX_WBITS + 16)  # Adding 16 selects the gzip format.
    parts = []
    room = DECOMPRESSED_PER_STEP_BYTES
    for start in range(0, len(payload), GZIP_PER_STEP_BYTES):
        if start:
            yield
        try:
            parts.append(inflater.decompress(payload[start : start + GZIP_PER_STEP_BYTES], room))
        except zlib.error:
            raise TooLarge("the gzip data seems damaged") from None
        room -= len(parts[-1])
        if not room or inflater.unused_data:
            raise TooLarge("the gzip data is large, or has several members")
    if not inflater.eof:
        raise TooLarge("the gzip data seems incomplete")
    return b"".join(parts)


def _new_buffer() -> memoryview:
    # A codec allocates its working memory for each batch, and glibc would return that to the kernel each time: the page faults
    # double zstd's cost. Freeing one larger block raises the thresholds for that (M_MMAP_THRESHOLD in mallopt(3)).
    bytes(2 * DECOMPRESSED_PER_STEP_BYTES)
    return memoryview(bytearray(DECOMPRESSED_PER_STEP_BYTES))
