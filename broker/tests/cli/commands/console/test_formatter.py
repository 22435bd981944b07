"""Tests how the console consumer's `Formatter` turns records into lines.

`Formatter` takes the properties of Kafka's DefaultMessageFormatter. The Korean words ("none", "one") are samples of non-ASCII
text.
"""

import pytest
from tinykraft.cli.client.fetcher import Consumed
from tinykraft.cli.commands.console.formatter import Formatter, Unreadable
from tinykraft.cli.failures import UsageError
from tinykraft_wire.record.batch import TimestampType
from tinykraft_wire.record.records import Header, Record

EVERY = {f"print.{column}": "true" for column in ("timestamp", "partition", "offset", "epoch", "headers", "key", "value")}


def consumed(
    key: bytes | None = b"k",
    value: bytes | None = b"v",
    headers: tuple[Header, ...] = (),
    kind: TimestampType = TimestampType.CREATE_TIME,
    timestamp: int = 1700,
) -> Consumed:
    """Return a record as it was fetched from offset 5 of partition 2 of the topic "t"."""
    return Consumed("t", 2, kind, Record(5, timestamp, key, value, headers))


def test_only_the_value_is_printed_by_default() -> None:
    assert Formatter({}).format(consumed()) == b"v\n"
    assert Formatter({}).format(consumed(value=None)) == b"null\n"
    assert Formatter({}).format(consumed(value=b"\xff\x00")) == b"\xff\x00\n"


def test_columns_are_printed_in_kafkas_order() -> None:
    headers = (("a", b"1"), ("b", None))
    expected = b"CreateTime:1700\tPartition:2\tOffset:5\tEpoch:NOT_PRESENT\ta:1,b:null\tk\tv\n"
    assert Formatter(EVERY).format(consumed(headers=headers)) == expected


def test_timestamp_types_and_missing_headers_are_labelled() -> None:
    formatter = Formatter({"print.timestamp": "true", "print.headers": "true"})
    assert formatter.format(consumed(kind=TimestampType.LOG_APPEND_TIME)) == b"LogAppendTime:1700\tNO_HEADERS\tv\n"
    assert formatter.format(consumed(timestamp=-1)) == b"NO_TIMESTAMP\tNO_HEADERS\tv\n"


def test_separators_and_the_null_literal_are_configurable() -> None:
    own = {"key.separator": "=>", "line.separator": ";", "headers.separator": "|", "null.literal": "없음"}
    formatter = Formatter({**own, "print.key": "true", "print.headers": "true"})
    shown = formatter.format(consumed(key=None, headers=(("a", b"1"), ("b", b"2"))))
    assert shown.decode() == "a:1|b:2=>없음=>v;"


def test_value_column_can_be_turned_off() -> None:
    assert Formatter({"print.value": "false", "print.key": "true"}).format(consumed()) == b"k\n"
    assert Formatter({"print.value": "false"}).format(consumed()) == b""


def test_deserializers_decode_values_and_reject_wrong_lengths() -> None:
    package = "org.apache.kafka.common.serialization."
    own = {"key.deserializer": package + "IntegerDeserializer", "value.deserializer": "LongDeserializer"}
    formatter = Formatter({**own, "headers.deserializer": "StringDeserializer", "print.key": "true", "print.headers": "true"})
    shown = formatter.format(consumed(key=b"\0\0\1\0", value=b"\xff" * 8, headers=(("a", "하나".encode()),)))
    assert shown.decode() == "a:하나\t256\t-1\n"
    with pytest.raises(Unreadable, match="expected 4 bytes, got 1"):
        formatter.format(consumed(key=b"x", value=b"\0" * 8))


@pytest.mark.parametrize(
    ("properties", "words"),
    [
        ({"print.kee": "true"}, "print.kee is not supported"),
        ({"print.key": "1"}, "print.key=1 is neither true nor false"),
        ({"value.deserializer": "com.example.Own"}, "com.example.Own is not supported"),
    ],
)
def test_invalid_properties_are_rejected(properties: dict[str, str], words: str) -> None:
    with pytest.raises(UsageError, match=words):
        Formatter(properties)
