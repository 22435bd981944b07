"""The broker's one loop over a client's records. Produce, compaction, retention and the search by time use it.

A record has these fields. Only the attributes have a fixed size, so a record can be found only by reading all before it:

    length | attributes | timestamp delta | offset delta | key length, key | value length, value | header count, headers

Each number is a varint: seven bits in each byte, the lowest first, with 128 added to every byte but the last. It is also zig-zag
encoded: 0, 1, 2, 3, 4 stand for 0, -1, 1, -2, 2. So an even number is twice its value, and an odd one is negative, which as a
length means null. A name that begins with `raw_` holds a number that is still zig-zag encoded. The usual short varints are read
inline, because a call for each would double the interpreter's time. This corresponds to Kafka's ``DefaultRecord.readFrom``.

Python can run this file as it is, and Cython compiles it with the C types in `record_walk.pxd` (docs/adr/0162). Both forms check
every index. To keep them equal on every input:
- Every number must fit 64 bits with a sign, because C does not notice an overflow. So only callers add a delta to its base.
- A position only grows, so no index is negative.
- A new attribute, argument or numeric variable needs its type in the .pxd file.
"""

from tinykraft_wire.record.records import HEADERS_MAX, InvalidRecord

_BYTES_PER_WORK = 8192  # Whoever lists records may copy them, and copying this much takes about as long as reading a record.


class WalkedRecord:
    """One record, whose bytes are `payload[start:end]`. Its fields from the offset delta on begin at `after_timestamp`."""

    __slots__ = ("after_timestamp", "end", "is_tombstone", "key", "offset_delta", "start", "timestamp_delta")

    timestamp_delta: int
    offset_delta: int
    key: bytes | None
    is_tombstone: bool
    start: int
    after_timestamp: int
    end: int


class RecordWalk:
    """Checks the structure of the `count` records in a batch's decompressed payload, a part with each call of `advance`."""

    def __init__(self, payload: bytes | memoryview, count: int) -> None:
        self._payload = payload
        self._bytes = payload  # The same object. The compiled form indexes this one directly, and slices the other.
        self._count = count
        self._position = 0
        self._pause_index = 0  # Where `advance` returns. Any work besides the records themselves lowers it.
        # The last record's timestamp delta, and its encoding if that is one byte (otherwise -1). The first is usually 0.
        self._timestamp_delta = 0
        self._timestamp_byte = 0
        self.index = 0  # That of the next record.
        self.is_done = False
        # What is known about the records so far.
        self.first_timestamp_delta = 0
        self.min_timestamp_delta = 0
        self.max_timestamp_delta = 0
        self.all_have_keys = True
        self.is_numbered = True  # Whether each record's offset delta is its index.

    def advance(self, work_max: int, records: list[WalkedRecord] | None) -> int:
        """Read records until `work_max` is reached, add them to `records` if that is a list, and return the work done.

        A record is one unit of work, and so is each of its headers. Raises InvalidRecord at the first malformed record.
        """
        if self._count < 0:
            raise InvalidRecord(f"a record batch declares {self._count} records")
        self._pause_index = self.index + work_max
        try:
            self._read_records(records)
        except IndexError:
            raise InvalidRecord(f"record {self.index} of {self._count} cannot be read: the batch ends before it does") from None
        except ValueError as error:
            raise InvalidRecord(f"record {self.index} of {self._count} cannot be read: {error}") from None
        self.is_done = self.index == self._count
        size = len(self._bytes)
        if self.is_done and self._position != size:
            raise InvalidRecord(f"the {self._count} declared records have {self._position} bytes, and the batch has {size}")
        work_left = self._pause_index - self.index
        return work_max - work_left

    def _read_records(self, records: list[WalkedRecord] | None) -> None:
        data = self._bytes
        start = self._position
        record = None
        for next_index in range(self.index + 1, self._count + 1):
            raw_length = data[start]
            if raw_length < 128:
                at = start + 1
            elif (second_byte := data[start + 1]) < 128:
                raw_length += 128 * (second_byte - 1)  # Subtracting 1 takes the 128 off the first byte.
                at = start + 2
            else:
                raw_length, at = self._read_varint(start)

            if records is not None:
                record = WalkedRecord()
                record.key = None  # Unless `_read_fields` finds one.
            end = self._read_fields(data, at, record)
            if raw_length != 2 * (end - at):
                raise ValueError(f"its fields do not fill its declared length of {_signed(raw_length)} bytes")
            if records is not None and record is not None:
                record.start = start
                record.end = end
                records.append(record)
                self._pause_index -= (end - start) // _BYTES_PER_WORK

            start = end
            self.index = next_index
            if next_index >= self._pause_index:
                break
        self._position = start

    def _read_fields(self, data: bytes | memoryview, at: int, record: WalkedRecord | None) -> int:  # noqa: PLR0912
        """Read what follows a record's length, describe it in `record` if there is one, and return the position after it."""
        # The attributes are one unused byte. Most records were created in the same millisecond as the one before.
        if data[at + 1] == self._timestamp_byte:
            at += 2
        else:
            at = self._read_timestamp(at + 1)
        after_timestamp = at

        raw_offset_delta = data[at]
        if raw_offset_delta < 128:
            at += 1
        elif (second_byte := data[at + 1]) < 128:
            raw_offset_delta += 128 * (second_byte - 1)
            at += 2
        else:
            raw_offset_delta, at = self._read_varint(at)
        if raw_offset_delta != 2 * self.index:
            self.is_numbered = False

        raw_key_length = data[at]
        if raw_key_length < 128:
            at += 1
        else:
            raw_key_length, at = self._read_length(at)
        if raw_key_length & 1:
            self.all_have_keys = False
        else:
            if record is not None:
                key = self._payload[at : at + (raw_key_length >> 1)]
                record.key = key if isinstance(key, bytes) else bytes(key)  # A view would keep the payload in memory.
            at += raw_key_length >> 1

        raw_value_length = data[at]
        if raw_value_length < 128:
            at += 1
        elif (second_byte := data[at + 1]) < 128:
            raw_value_length += 128 * (second_byte - 1)
            at += 2
        else:
            raw_value_length, at = self._read_length(at)
        if not raw_value_length & 1:
            at += raw_value_length >> 1

        if record is not None:
            record.timestamp_delta = self._timestamp_delta
            record.after_timestamp = after_timestamp
            record.offset_delta = _signed(raw_offset_delta)
            record.is_tombstone = raw_value_length & 1 == 1
        if data[at] == 0:  # The header count.
            return at + 1
        return self._skip_headers(at)

    def _read_timestamp(self, at: int) -> int:
        """Note a timestamp delta, and return the position after it."""
        byte = self._bytes[at]
        self._timestamp_byte = byte if byte < 128 else -1
        # The raw number may need all 64 bits, so the sign is taken off first.
        is_negative = byte & 1
        delta = (byte & 127) >> 1
        bits = 6
        while byte >= 128:
            at += 1
            byte = self._bytes[at]
            if bits == 62 and byte > 1:
                raise ValueError("a variable-length integer is longer than 10 bytes or 64 bits")
            delta |= (byte & 127) << bits
            bits += 7
        if is_negative:
            delta = -delta - 1
        self._timestamp_delta = delta
        if self.index == 0:
            self.first_timestamp_delta = self.min_timestamp_delta = self.max_timestamp_delta = delta
        elif delta > self.max_timestamp_delta:
            self.max_timestamp_delta = delta
        elif delta < self.min_timestamp_delta:
            self.min_timestamp_delta = delta
        return at + 1

    def _skip_headers(self, at: int) -> int:
        """Check a record's headers, and return the position after them."""
        raw_count = self._bytes[at]
        if raw_count < 128:
            at += 1
        else:
            raw_count, at = self._read_varint(at)
        count = _signed(raw_count)
        if not 0 <= count <= HEADERS_MAX:
            raise ValueError(f"it declares {count} headers, and may have at most {HEADERS_MAX}")
        self._pause_index -= count
        for field in range(2 * count):  # Each header has a key and then a value.
            raw_length = self._bytes[at]
            if raw_length < 128:
                at += 1
            else:
                raw_length, at = self._read_length(at)
            if not raw_length & 1:
                at += raw_length >> 1
            elif field % 2 == 0:
                raise ValueError("a header has no key")
        if at > len(self._bytes):
            raise IndexError(at)
        return at

    def _read_length(self, at: int) -> tuple[int, int]:
        """Do as `_read_varint`, but refuse a length beyond the payload, which could overflow an index on a 32-bit machine."""
        raw_length, at = self._read_varint(at)
        if not raw_length & 1 and at + (raw_length >> 1) > len(self._bytes):
            raise IndexError(at)
        return raw_length, at

    def _read_varint(self, at: int) -> tuple[int, int]:
        """Return a varint of up to five bytes, still zig-zag encoded, and the position after it."""
        raw = 0
        bits = 0
        while bits < 35:
            byte = self._bytes[at]
            at += 1
            raw |= (byte & 127) << bits
            if byte < 128:
                return raw, at
            bits += 7
        raise ValueError("a variable-length integer is longer than 5 bytes")


def _signed(raw: int) -> int:
    """Undo the zig-zag encoding."""
    return -(raw >> 1) - 1 if raw & 1 else raw >> 1
