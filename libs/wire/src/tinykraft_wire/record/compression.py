"""Compresses and decompresses the records of Kafka batches with gzip, snappy, lz4 or zstd, through the library cramjam.

Snappy is read both raw and in the framed format that Java writes. Decompression is limited in size, whatever the input.
"""

from collections.abc import Iterator
from functools import cache
from typing import Any

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

Buffer = bytes | bytearray | memoryview

NONE, GZIP, SNAPPY, LZ4, ZSTD = range(5)
CODEC_NAMES = ("none", "gzip", "snappy", "lz4", "zstd")
# A batch of 1 MiB on the wire may expand a thousandfold; data larger than this is refused.
DECOMPRESSED_BYTES_MAX = 128 << 20
# The first output buffer is this multiple of the compressed size, but at least _GUESS_BYTES_MIN.
_GUESS_FACTOR = 4
_GUESS_BYTES_MIN = 64 << 10
_NO_ROOM = "write whole buffer"  # The text in cramjam's error when the output buffer is too small.
# The frame of Xerial's snappy-java: magic, version, compatible version, then blocks with a length each.
_XERIAL_MAGIC = b"\x82SNAPPY\x00"
_XERIAL_HEADER = _XERIAL_MAGIC + b"\x00\x00\x00\x01\x00\x00\x00\x01"
_XERIAL_BLOCK_BYTES = 32 << 10
# The input size of one part of `compress_in_parts`. From _SLOW_ZSTD_LEVEL on, zstd manages only a few megabytes a second.
_PART_BYTES, _SLOW_PART_BYTES = 64 << 10, 8 << 10
_SLOW_ZSTD_LEVEL = 13


class CompressionError(KafkaError):
    """The codec cannot read the data, or the result would be too large."""

    def __init__(self, message: str) -> None:
        super().__init__(ErrorCode.INVALID_RECORD, message)


class TooLarge(CompressionError):
    """The result would be too large."""


def compress(codec: int, data: Buffer, level: int | None = None) -> bytes:
    """Compress in the format that Kafka's clients expect. Without a `level`, at the codec's default."""
    if codec == NONE:
        return bytes(data)
    if codec == GZIP:
        return bytes(_cramjam().gzip.compress(data, level))
    if codec == SNAPPY:
        return b"".join(_compress_snappy(memoryview(data)))
    if codec == LZ4:
        compressor = _compressor(LZ4, level)
        compressor.compress(bytes(data))  # it accepts only bytes
        return bytes(compressor.finish())
    if codec == ZSTD:
        return bytes(_cramjam().zstd.compress(data, level))
    raise _unknown(codec)


def compress_in_parts(codec: int, data: Buffer, level: int | None = None) -> Iterator[bytes]:
    """Compress in parts that take a few milliseconds each. They form one frame, because some clients read only one."""
    view = memoryview(data)
    size = _SLOW_PART_BYTES if codec == ZSTD and (level or 0) >= _SLOW_ZSTD_LEVEL else _PART_BYTES
    if len(view) <= size:
        yield compress(codec, data, level)
    elif codec == SNAPPY:
        yield from _compress_snappy(view)
    elif codec == NONE:
        yield from (bytes(view[start : start + size]) for start in range(0, len(view), size))
    else:
        compressor = _compressor(codec, level)
        for start in range(0, len(view), size):
            compressor.compress(bytes(view[start : start + size]))
            yield bytes(compressor.flush())
        yield bytes(compressor.finish())


def _compressor(codec: int, level: int | None) -> Any:
    if codec == LZ4:
        # Kafka's reader accepts only frames of independent blocks.
        return _cramjam().lz4.Compressor(level, block_linked=False, content_checksum=False)
    if codec in (GZIP, ZSTD):
        return _module(codec).Compressor(level)
    raise _unknown(codec)


def decompress(codec: int, data: Buffer, limit_bytes: int = DECOMPRESSED_BYTES_MAX) -> bytes:
    """Decompress data. Raises CompressionError if it is damaged or would exceed `limit_bytes`."""
    if codec == NONE:
        return bytes(data)
    try:
        if codec == SNAPPY:
            return _decompress_snappy(memoryview(data), limit_bytes)
        if codec in (GZIP, LZ4, ZSTD):
            return _decompress_growing(_module(codec), data, limit_bytes)
    except _cramjam().DecompressionError as error:
        raise _damaged(codec, error) from error
    raise _unknown(codec)


def decompress_into(codec: int, data: Buffer, out: memoryview) -> int:
    """Decompress into `out`, and return the number of bytes written. Raises CompressionError like `decompress`."""
    if codec not in (GZIP, LZ4, ZSTD):
        whole = decompress(codec, data, len(out))
        out[: len(whole)] = whole
        return len(whole)
    try:
        return int(_module(codec).decompress_into(data, out))
    except _cramjam().DecompressionError as error:
        raise _too_large(len(out)) if _NO_ROOM in str(error) else _damaged(codec, error) from error


@cache
def _cramjam() -> Any:
    import cramjam  # noqa: PLC0415 - It takes over a megabyte, and many processes never see a compressed batch.

    return cramjam


def _module(codec: int) -> Any:
    return getattr(_cramjam(), CODEC_NAMES[codec])


def _damaged(codec: int, error: Exception) -> CompressionError:
    return CompressionError(f"{CODEC_NAMES[codec]} data cannot be decompressed: {error}")


def _unknown(codec: int) -> CompressionError:
    return CompressionError(f"unknown compression codec {codec}, supported are 0 to 4 ({', '.join(CODEC_NAMES)})")


def _decompress_growing(module: Any, data: Buffer, limit_bytes: int) -> bytes:
    """Decompress into a buffer that doubles until the data fits or the limit is passed."""
    size = min(limit_bytes, max(_GUESS_BYTES_MIN, len(data) * _GUESS_FACTOR))
    while True:
        out = bytearray(size)
        try:
            return bytes(memoryview(out)[: module.decompress_into(data, out)])
        except _cramjam().DecompressionError as error:
            if _NO_ROOM not in str(error):
                raise
            if size >= limit_bytes:
                raise _too_large(limit_bytes) from error
            size = min(limit_bytes, size * 2)


def _too_large(limit_bytes: int) -> CompressionError:
    return TooLarge(f"the records are larger than {limit_bytes} bytes when decompressed")


def _compress_snappy(data: memoryview) -> Iterator[bytes]:
    yield _XERIAL_HEADER
    for start in range(0, len(data), _XERIAL_BLOCK_BYTES):
        block = bytes(_cramjam().snappy.compress_raw(data[start : start + _XERIAL_BLOCK_BYTES]))
        yield len(block).to_bytes(4, "big") + block


def count_snappy_blocks(data: memoryview, count_max: int) -> int:
    """Count the blocks and stream headers of snappy data without decompressing it, but stop at `count_max`."""
    if data[: len(_XERIAL_MAGIC)] != _XERIAL_MAGIC:
        return 1
    count = position = 0
    while position < len(data) and count < count_max:
        if data[position : position + len(_XERIAL_MAGIC)] == _XERIAL_MAGIC:
            position += len(_XERIAL_HEADER)
        else:
            position += 4 + int.from_bytes(data[position : position + 4], "big")
        count += 1
    return count


def _decompress_snappy(data: memoryview, limit_bytes: int) -> bytes:
    if bytes(data[: len(_XERIAL_MAGIC)]) != _XERIAL_MAGIC:
        return _decompress_snappy_block(data, limit_bytes)
    parts = []
    position, total = len(_XERIAL_HEADER), 0
    while position < len(data):
        start = position + 4  # Each block is preceded by its length in four bytes.
        end = start + int.from_bytes(data[position:start], "big")
        if end > len(data):
            # Streams can be concatenated, each with its header. Read as a length, its magic exceeds any batch.
            if _is_further_header(bytes(data[position : position + len(_XERIAL_HEADER)])):
                position += len(_XERIAL_HEADER)
                continue
            raise CompressionError(f"snappy data ends within the block at byte {position}")
        total += _snappy_length(data[start:end])
        if total > limit_bytes:
            raise _too_large(limit_bytes)
        parts.append(bytes(_cramjam().snappy.decompress_raw(data[start:end])))
        position = end
    return b"".join(parts)


def _is_further_header(header: bytes) -> bool:
    """Whether these bytes begin another stream. Like snappy-java, this checks the version of all headers but the first."""
    if len(header) < len(_XERIAL_HEADER) or not header.startswith(_XERIAL_MAGIC):
        return False
    version = header.removeprefix(_XERIAL_MAGIC)[:4]
    return int.from_bytes(version, "big", signed=True) >= 1


def _decompress_snappy_block(block: memoryview, limit_bytes: int) -> bytes:
    if _snappy_length(block) > limit_bytes:
        raise _too_large(limit_bytes)
    return bytes(_cramjam().snappy.decompress_raw(block))


def _snappy_length(block: memoryview) -> int:
    """The size that a block declares; the library refuses a block whose real size differs."""
    length: int = _cramjam().snappy.decompress_raw_len(block)
    return length
