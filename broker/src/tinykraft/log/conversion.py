"""Recompresses a client's batch with the codec that its topic's `compression.type` requires, as Kafka's ``LogValidator`` does.

Only the codec, the length and the checksum change. The records are not decoded (docs/adr/0001), so producer id, sequence numbers,
timestamps and headers stay as they are. Batches from replication and compaction keep their codec.
"""

from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import CODEC_MASK, HEADER_SIZE, LOG_OVERHEAD, BatchHeader, Buffer, stamp
from tinykraft_wire.record.compression import CODEC_NAMES, GZIP, LZ4, NONE, SNAPPY, ZSTD, compress_in_parts

from tinykraft.clock.slices import Steps
from tinykraft.log.decoding import decompressed
from tinykraft.log.log_config import LogConfig

# Higher levels need up to 700 MB for one batch, and clearing that memory would block the event loop for a second.
ZSTD_LEVEL_MAX = 19


class Compression(NamedTuple):
    """A codec, and its level; None is the codec's default."""

    codec: int
    level: int | None = None


def compression_of(config: LogConfig) -> Compression | None:
    """Return the topic's codec and level, or None if batches are stored as their producers sent them."""
    return {
        "producer": None,
        "uncompressed": Compression(NONE),
        "gzip": Compression(GZIP, config.compression_gzip_level if config.compression_gzip_level > 0 else None),
        "snappy": Compression(SNAPPY),
        "lz4": Compression(LZ4, config.compression_lz4_level),
        "zstd": Compression(ZSTD, min(config.compression_zstd_level, ZSTD_LEVEL_MAX)),
    }[config.compression_type]


def convert(batch: Buffer, header: BatchHeader, target: Compression, max_message_bytes: int) -> Steps[tuple[BatchHeader, Buffer]]:
    """Return the header and batch with the `target` codec. Raises KafkaError if it cannot be decompressed or gets too large."""
    records = yield from decompressed(batch, header)  # This generator yields so that the event loop can run meanwhile.
    converted = bytearray(HEADER_SIZE)  # Room for the header, which `stamp` fills in below, with a new checksum.
    for number, part in enumerate(compress_in_parts(target.codec, records, target.level)):
        if number:  # Yield between two parts, but not before the first.
            yield
        converted += part
        if len(converted) > max_message_bytes:
            raise KafkaError(
                ErrorCode.MESSAGE_TOO_LARGE,
                f"with the topic's compression ({CODEC_NAMES[target.codec]}) the record batch has more than "
                f"max.message.bytes={max_message_bytes}",
            )
    attributes = header.attributes & ~CODEC_MASK | target.codec  # Replace only the codec's bits.
    header = header._replace(batch_length=len(converted) - LOG_OVERHEAD, attributes=attributes)
    header, parts = stamp(converted, header, timestamp_type=header.timestamp_type, max_timestamp=header.max_timestamp)
    return header, b"".join(parts)
