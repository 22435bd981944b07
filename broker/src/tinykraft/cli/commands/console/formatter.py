"""Formats records as lines for the console consumer, like Kafka's ``DefaultMessageFormatter``."""

from collections.abc import Callable, Mapping

from tinykraft_wire.record.batch import TimestampType

from tinykraft.cli.client.fetcher import Consumed
from tinykraft.cli.failures import Failure, UsageError
from tinykraft.cli.options import flag

# The columns in output order. By default only the value is printed.
COLUMNS = ("timestamp", "partition", "offset", "delivery", "epoch", "headers", "key", "value")
SEPARATORS = {"key.separator": "\t", "line.separator": "\n", "headers.separator": ",", "null.literal": "null"}
DESERIALIZERS = ("key.deserializer", "value.deserializer", "headers.deserializer")
PACKAGE = "org.apache.kafka.common.serialization."
TIMESTAMP_TYPES = {TimestampType.CREATE_TIME: b"CreateTime", TimestampType.LOG_APPEND_TIME: b"LogAppendTime"}
NO_TIMESTAMP = -1


class Unreadable(Failure):
    """A key, value or header that its deserializer cannot read."""


def _integer(size: int) -> Callable[[bytes], bytes]:
    def read(data: bytes) -> bytes:
        if len(data) != size:
            raise Unreadable(f"expected {size} bytes, got {len(data)}")
        return str(int.from_bytes(data, "big", signed=True)).encode()

    return read


READERS: dict[str, Callable[[bytes], bytes]] = {
    "StringDeserializer": lambda data: data.decode(errors="replace").encode(),
    "ByteArrayDeserializer": lambda data: data,
    "ShortDeserializer": _integer(2),
    "IntegerDeserializer": _integer(4),
    "LongDeserializer": _integer(8),
}


class Formatter:
    """Formats records as lines of text. Raises UsageError if a property is not supported."""

    def __init__(self, properties: Mapping[str, str]) -> None:
        known = {*(f"print.{column}" for column in COLUMNS), *SEPARATORS, *DESERIALIZERS}
        unknown = sorted(set(properties) - known)
        if unknown:
            raise UsageError(
                f"the formatter property {', '.join(unknown)} is not supported; supported are {', '.join(sorted(known))}"
            )
        texts = {name: properties.get(name, default).encode() for name, default in SEPARATORS.items()}
        self._column_separator, self._line_separator = texts["key.separator"], texts["line.separator"]
        self._headers_separator, self._null = texts["headers.separator"], texts["null.literal"]
        self._columns = [column for column in COLUMNS if flag(properties, f"print.{column}", column == "value")]
        self._key, self._value, self._header = (_reader(properties.get(name)) for name in DESERIALIZERS)

    def format(self, consumed: Consumed) -> bytes:
        """Return a record's line with its separator, or b"" if no column is enabled. Raises Unreadable if deserializing fails."""
        if not self._columns:
            return b""
        return self._column_separator.join(self._cell(column, consumed) for column in self._columns) + self._line_separator

    def _cell(self, column: str, consumed: Consumed) -> bytes:
        record = consumed.record
        match column:
            case "value":
                shown = self._read(record.value, self._value)
            case "key":
                shown = self._read(record.key, self._key)
            case "timestamp":
                named = b"%s:%d" % (TIMESTAMP_TYPES[consumed.timestamp_type], record.timestamp)
                shown = b"NO_TIMESTAMP" if record.timestamp == NO_TIMESTAMP else named
            case "headers":
                pairs = (name.encode() + b":" + self._read(content, self._header) for name, content in record.headers)
                shown = self._headers_separator.join(pairs) or b"NO_HEADERS"
            case "epoch":
                # Kafka's console consumer passes no epoch to its formatter either.
                shown = b"Epoch:NOT_PRESENT"
            case "delivery":
                shown = b"Delivery:%d" % consumed.delivery_count if consumed.delivery_count else b"Delivery:NOT_PRESENT"
            case "partition":
                shown = b"Partition:%d" % consumed.partition
            case _:
                shown = b"Offset:%d" % record.offset
        return shown

    def _read(self, data: bytes | None, reader: Callable[[bytes], bytes] | None) -> bytes:
        if data is None:
            return self._null
        return data if reader is None else reader(data)


def _reader(name: str | None) -> Callable[[bytes], bytes] | None:
    if name is None:
        return None
    found = READERS.get(name.removeprefix(PACKAGE))
    if found is None:
        raise UsageError(f"the deserializer {name} is not supported; supported are {', '.join(READERS)}")
    return found
