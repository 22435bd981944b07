"""Decodes the records inside a Kafka record batch, with any compression codec.

Decoding is safe for untrusted input: the decompressed size and the number of headers are bounded, and bad bytes raise a
`KafkaError` that says what is wrong.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple, cast

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import HEADER_SIZE, BatchHeader, Buffer, TimestampType, read_header
from tinykraft_wire.record.compression import DECOMPRESSED_BYTES_MAX, NONE, decompress
from tinykraft_wire.record.varint import read_varint

Header = tuple[str, bytes | None]
# A record is decoded at once, and a few compressed kilobytes can hold millions of headers.
HEADERS_MAX = 100_000
_INT64_MIN, _INT64_MAX = -(2**63), 2**63 - 1


class InvalidRecord(KafkaError):
    """The records of a batch are invalid, although its checksum may be correct."""

    def __init__(self, message: str) -> None:
        super().__init__(ErrorCode.INVALID_RECORD, message)


class Record(NamedTuple):
    """One record. `timestamp` is a Unix time in milliseconds, and `headers` are (name, value) pairs."""

    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: Sequence[Header] = ()


def iter_records(batch: Buffer, header: BatchHeader | None = None, limit_bytes: int = DECOMPRESSED_BYTES_MAX) -> Iterator[Record]:
    """Decompress one batch and yield its records. Pass `header` if you have read it already. The checksum is not verified.

    Raises CorruptBatch if the header is invalid, InvalidRecord if the records do not match it, and CompressionError if they
    cannot be decompressed into `limit_bytes`.
    """
    if header is None:
        header = read_header(batch)
    payload = memoryview(batch)[HEADER_SIZE : header.size]
    data = bytes(payload) if header.codec == NONE else decompress(header.codec, payload, limit_bytes)
    yield from read_records(data, header)


def read_records(records: bytes | memoryview, header: BatchHeader) -> Iterator[Record]:
    """Yield the records in the decompressed payload of a batch. If that is a memoryview, their values are views into it.

    Raises InvalidRecord if the records do not match the header.
    """
    if header.records_count < 0:
        raise InvalidRecord(f"a record batch declares {header.records_count} records")
    data = cast("bytes", records)
    log_append_time = header.max_timestamp if header.timestamp_type is TimestampType.LOG_APPEND_TIME else None
    position = 0
    for number in range(header.records_count):
        try:
            record, position = _read_record(data, position, header, log_append_time)
        except (IndexError, ValueError) as error:
            raise InvalidRecord(
                f"record {number} of {header.records_count} at offset {header.base_offset} cannot be read: {error}"
            ) from error
        yield record
    if position != len(data):
        raise InvalidRecord(f"{len(data) - position} bytes follow the {header.records_count} declared records")


def _read_record(data: bytes, position: int, header: BatchHeader, log_append_time: int | None) -> tuple[Record, int]:
    length, position = read_varint(data, position)
    end = position + length
    if length < 0 or end > len(data):
        raise ValueError(f"its length is {length}, {len(data) - position} bytes are left")
    position += 1  # attributes, all unused
    timestamp_delta, position = read_varint(data, position)
    offset_delta, position = read_varint(data, position)
    key, position = _read_bytes(data, position, end, "key")
    if key:
        key = bytes(key)  # never a view, which would keep a large batch in memory
    value, position = _read_bytes(data, position, end, "value")
    count, position = read_varint(data, position)
    headers: Sequence[Header] = ()
    if count:
        headers, position = _read_headers(data, position, end, count)
    if position != end:
        raise ValueError(f"it declares {length} bytes and ends {end - position} bytes earlier")
    timestamp = header.base_timestamp + timestamp_delta if log_append_time is None else log_append_time
    offset = header.base_offset + offset_delta
    if not (_INT64_MIN <= timestamp <= _INT64_MAX and _INT64_MIN <= offset <= _INT64_MAX):
        raise ValueError(f"its timestamp {timestamp} or its offset {offset} has more than 64 bits")
    return Record(offset, timestamp, key, value, headers), end


def _read_bytes(data: bytes, position: int, end: int, what: str) -> tuple[bytes | None, int]:
    length, position = read_varint(data, position)
    if length < 0:
        return None, position
    if position + length > end:
        raise ValueError(f"its {what} has {length} bytes, {end - position} are left")
    return data[position : position + length], position + length


def _read_headers(data: bytes, position: int, end: int, count: int) -> tuple[list[Header], int]:
    # Every header takes two bytes at least, so a count beyond that is refused before anything is allocated.
    if count < 0 or count * 2 > end - position:
        raise ValueError(f"it declares {count} headers in {end - position} bytes")
    if count > HEADERS_MAX:
        raise ValueError(f"it has {count} headers, at most {HEADERS_MAX} are supported")
    headers: list[Header] = []
    for _ in range(count):
        key, position = _read_bytes(data, position, end, "header key")
        if key is None:
            raise ValueError("a header has no key")
        value, position = _read_bytes(data, position, end, "header value")
        headers.append((str(key, "utf-8", "replace"), value))
    return headers, position
