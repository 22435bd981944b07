"""Recompresses a client's batch with the codec that its topic's `compression.type` requires, as Kafka's ``LogValidator`` does.

Only the codec, the length and the checksum change, unless the records' offsets are wrong or the base timestamp is not the first
record's (`renumber`). Batches from replication and compaction keep their codec.
"""

from typing import NamedTuple, cast

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import (
    CODEC_MASK,
    DELETE_HORIZON_FLAG,
    HEADER_SIZE,
    LOG_OVERHEAD,
    NO_TIMESTAMP,
    BatchHeader,
    Buffer,
    stamp,
)
from tinykraft_wire.record.compression import CODEC_NAMES, GZIP, LZ4, NONE, SNAPPY, ZSTD, compress_in_parts
from tinykraft_wire.record.records import InvalidRecord
from tinykraft_wire.record.varint import read_varint, write_varint

from tinykraft.clock.slices import Steps
from tinykraft.log.log_config import LogConfig
from tinykraft.log.record_scan import TIMESTAMP_MAX, TIMESTAMP_MIN, list_records, timestamp_of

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
    batch = bytearray(HEADER_SIZE)  # Room for the header.
    base_timestamp = max_timestamp = NO_TIMESTAMP
    index = 0
    for listed in list_records(records, header):
        if index:
            yield
        else:
            base_timestamp = timestamp_of(header, listed[0].timestamp_delta)
        for record in listed:
            timestamp = timestamp_of(header, record.timestamp_delta)
            if not TIMESTAMP_MIN <= timestamp - base_timestamp <= TIMESTAMP_MAX:
                raise InvalidRecord(f"the timestamps {base_timestamp} and {timestamp} are too far apart for one batch")
            max_timestamp = max(max_timestamp, timestamp)
            fields = bytearray(1)  # The unused attributes.
            write_varint(fields, timestamp - base_timestamp)
            write_varint(fields, index)
            _, after_offset = read_varint(cast("bytes", records), record.after_timestamp)
            fields += records[after_offset : record.end]
            write_varint(batch, len(fields))
            batch += fields
            index += 1
    header = header._replace(
        batch_length=len(batch) - LOG_OVERHEAD,
        attributes=header.attributes & ~(CODEC_MASK | DELETE_HORIZON_FLAG),
        last_offset_delta=index - 1,
        base_timestamp=base_timestamp,
    )
    header, _ = stamp(batch, header, timestamp_type=header.timestamp_type, max_timestamp=max_timestamp)
    return header, memoryview(batch)[HEADER_SIZE:]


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
