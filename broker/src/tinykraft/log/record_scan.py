"""Checks the structure of a batch's records and collects their timestamps, without copying a key or a value.

This is the loop that Produce runs for each record, so it creates no `Record`, and reads the usual short varints inline. A varint
has seven bits in each byte, the lowest first, and is zig-zag encoded: an even number is twice the value, and an odd one is
negative, which as a length means null. It accepts what Kafka's ``DefaultRecord.readFrom`` does; `validation` judges the result.
"""

from collections.abc import Iterator
from typing import NamedTuple

from tinykraft_wire.record.batch import LOG_APPEND_TIME_FLAG, BatchHeader
from tinykraft_wire.record.records import HEADERS_MAX, InvalidRecord

SCANNED_PER_STEP = 1000  # This many records, or record headers, take less than a millisecond.
INT_BYTES, LONG_BYTES = 5, 10  # The longest varints of 32 and of 64 bits.


class Scanned(NamedTuple):
    """Consecutive records, the first of which has the index `first` in its batch."""

    first: int
    timestamps: list[int]
    keyless: list[int]  # The indexes of the records without a key.
    is_numbered: bool  # Whether each record's offset delta is its index.


def scan_records(data: bytes | memoryview, header: BatchHeader) -> Iterator[Scanned]:
    """Yield the records of a decompressed payload, one step's worth at a time. Raises InvalidRecord if they are malformed."""
    position = first = 0
    while first < header.records_count:
        timestamps: list[int] = []
        try:
            position, keyless, is_numbered = _scan(data, position, first, header, timestamps)
        except (IndexError, ValueError) as error:
            why = error if isinstance(error, ValueError) else "the batch ends before it does"
            raise InvalidRecord(f"record {first + len(timestamps)} of {header.records_count} cannot be read: {why}") from None
        if header.attributes & LOG_APPEND_TIME_FLAG:
            timestamps = [header.max_timestamp] * len(timestamps)
        yield Scanned(first, timestamps, keyless, is_numbered)
        first += len(timestamps)
    if position != len(data):
        raise InvalidRecord(f"the {header.records_count} declared records have {position} bytes, and the batch has {len(data)}")


def _scan(  # noqa: PLR0912 - a call for each field would double the time
    data: bytes | memoryview, at: int, first: int, header: BatchHeader, timestamps: list[int]
) -> tuple[int, list[int], bool]:
    """Fill `timestamps` from the position `at` on. Return the position after the last record, and the rest of `Scanned`."""
    keyless: list[int] = []
    is_numbered, headers, delta, timestamp = True, 0, 0, header.base_timestamp
    for index in range(first, min(first + SCANNED_PER_STEP, header.records_count)):
        if (length := data[at]) < 128:
            at += 1
        elif (high := data[at + 1]) < 128:
            length, at = length + high * 128 - 128, at + 2
        else:
            length, at = _varint(data, at)
        end = at + (length >> 1)
        if (number := data[at + 1]) < 128:  # The timestamp delta follows one byte of unused attributes.
            at += 2
        else:
            number, at = _varint(data, at + 1, LONG_BYTES)
        if number != delta:
            delta, timestamp = number, header.base_timestamp + ((number >> 1) ^ -(number & 1))
        if (number := data[at]) < 128:  # The offset delta.
            at += 1
        elif (high := data[at + 1]) < 128:
            number, at = number + high * 128 - 128, at + 2
        else:
            number, at = _varint(data, at)
        if number != index + index:
            is_numbered = False
        if (number := data[at]) == 1:  # The key.
            keyless.append(index)
            at += 1
        elif number < 128 and not number & 1:
            at += 1 + (number >> 1)
        else:
            keyless += [index] * (number & 1)
            at = _after_bytes(data, at)
        if (number := data[at]) < 128:  # The value.
            at += 1 if number & 1 else 1 + (number >> 1)
        elif (high := data[at + 1]) < 128 and not number & 1:
            at += (number >> 1) + high * 64 - 62
        else:
            at = _after_bytes(data, at)
        if data[at]:
            number, at = _after_headers(data, at)
            headers += number
        else:
            at += 1
        if at != end or length & 1:
            raise ValueError(f"its fields do not fill its declared length of {(length >> 1) ^ -(length & 1)} bytes")
        timestamps.append(timestamp)
        if headers > SCANNED_PER_STEP:
            break
    return at, keyless, is_numbered


def _after_headers(data: bytes | memoryview, at: int) -> tuple[int, int]:
    """Return the number of a record's headers, and the position after them."""
    number, at = _varint(data, at)
    if number & 1 or number >> 1 > HEADERS_MAX:
        raise ValueError(f"it declares {(number >> 1) ^ -(number & 1)} headers, and may have at most {HEADERS_MAX}")
    for _ in range(number >> 1):
        if data[at] & 1:
            raise ValueError("a header has no key")
        at = _after_bytes(data, _after_bytes(data, at))
    return number >> 1, at


def _after_bytes(data: bytes | memoryview, at: int) -> int:
    """Return the position after a length and that many bytes."""
    length, at = (data[at], at + 1) if data[at] < 128 else _varint(data, at)
    return at if length & 1 else at + (length >> 1)


def _varint(data: bytes | memoryview, at: int, bytes_max: int = INT_BYTES) -> tuple[int, int]:
    """Return a varint, still zig-zag encoded, and the position after it."""
    number = 0
    for count in range(bytes_max):
        number |= (data[at + count] & 127) << 7 * count
        if data[at + count] < 128:
            return number, at + count + 1
    raise ValueError(f"a variable-length integer is longer than {bytes_max} bytes")
