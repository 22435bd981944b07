"""Recompresses a client's batch with the codec that its topic's `compression.type` requires, as Kafka's ``LogValidator`` does.

Only the codec, the length and the checksum change, unless the records' offsets are wrong or the base timestamp is not the first
record's (`renumber`). Batches from replication and compaction keep their codec.
"""

from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import (
    CODEC_MASK,
    DELETE_HORIZON_FLAG,
    HEADER_SIZE,
    LOG_OVERHEAD,
    BatchHeader,
    Buffer,
    read_header,
    stamp,
)
from tinykraft_wire.record.builder import builder_like
from tinykraft_wire.record.compression import CODEC_NAMES, GZIP, LZ4, NONE, SNAPPY, ZSTD, compress_in_parts
from tinykraft_wire.record.records import read_records

from tinykraft.clock.slices import Steps
from tinykraft.log.decoding import paced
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


def renumber(records: bytes | memoryview, header: BatchHeader) -> Steps[tuple[BatchHeader, memoryview]]:
    """Return the header and the uncompressed records of a batch, with offset deltas that count up from 0."""
    builder = builder_like(header._replace(attributes=header.attributes & ~CODEC_MASK), None)
    for record, ends_step in paced(read_records(records, header)):
        builder.append(record.timestamp, record.key, record.value, record.headers)
        if ends_step:
            yield
    batch = builder.build()
    return read_header(batch), memoryview(batch)[HEADER_SIZE:]


def convert(
    records: bytes | memoryview, header: BatchHeader, target: Compression, max_message_bytes: int
) -> Steps[tuple[BatchHeader, Buffer]]:
    """Return the header and batch of these uncompressed records with the `target` codec. Raises KafkaError if it is too large."""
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
    attributes = header.attributes & ~(CODEC_MASK | DELETE_HORIZON_FLAG) | target.codec  # Only compaction may set a horizon.
    header = header._replace(batch_length=len(converted) - LOG_OVERHEAD, attributes=attributes)
    header, parts = stamp(converted, header, timestamp_type=header.timestamp_type, max_timestamp=header.max_timestamp)
    return header, b"".join(parts)
