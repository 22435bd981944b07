"""Compares every Kafka message in every version with kio, an independent codec generated from Kafka's own definitions.

For each message with generated values: kio reads what we wrote and finds the same value in every field; what kio writes of
it is byte for byte what we wrote; and we read that back as the message we began with.

From `sample_messages`: `generate` fills a message with values of one of the STYLES (random, lowest, highest or default values),
and `body_bytes` encodes it.
"""

import dataclasses
import datetime
import enum
import importlib
import io
import random
import re
from typing import Any

import pytest
from sample_messages import STYLES, body_bytes, generate, message_classes, versions_of
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.codec import decode
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Message, Request, Response, Struct
from tinykraft_wire.protocol.messages import (
    consumer_group_records,
    group_records,
    metadata_records,
    share_group_records,
    share_state_records,
    transaction_records,
)
from tinykraft_wire.protocol.types import ZERO_UUID

# kio lacks the records of the broker's internal logs. The tests in messages/ compare some with bytes that Kafka wrote.
ELSEWHERE = {metadata_records.__name__, group_records.__name__, transaction_records.__name__}
ELSEWHERE |= {consumer_group_records.__name__, share_group_records.__name__, share_state_records.__name__}
CLASSES = [cls for cls in message_classes() if cls.__module__ not in ELSEWHERE]
PLAIN_SAMPLES = 3
# Tagged fields that Kafka does not have.
PRIVATE = {"BrokerHeartbeatRequest": "log_ends"}
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
MILLISECOND = datetime.timedelta(milliseconds=1)


def kio_class(cls: type[Message], version: int) -> Any:
    """Return kio's class for this message and version. Its module is named after the message in snake case."""
    kind = "request" if issubclass(cls, Request) else "response" if issubclass(cls, Response) else "data"
    stem = re.sub(r"(?<=[a-z])(Request|Response)$", "", cls.__name__)
    schema = re.sub(r"([a-z0-9])([A-Z])", r"\1_\2", stem.replace("KRaft", "KRaft_").replace("_V", "V")).lower()
    schema = {"kraft_version_record": "k_raft_version_record"}.get(schema, schema)
    return getattr(importlib.import_module(f"kio.schema.{schema}.v{version}.{kind}"), cls.__name__)


def as_wire(value: Any) -> Any:
    """kio's value in the types that we use."""
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, datetime.timedelta):
        return value // MILLISECOND
    if isinstance(value, datetime.datetime):
        return (value - EPOCH) // MILLISECOND
    return value


def plain(name: str) -> str:
    """Normalize one of kio's field names for comparison with ours."""
    return name.removesuffix("_ms").removesuffix("_")


def assert_same(ours: Struct, from_kio: Any, version: int) -> None:
    """Assert that our struct and kio's have the same fields in this version, with equal values."""
    present = [field for field in ours.FIELDS if version in field.versions and field.name != PRIVATE.get(type(ours).__name__)]
    names = [field.name for field in dataclasses.fields(from_kio)]
    assert [field.name.removesuffix("_ms") for field in present] == [plain(name) for name in names]
    for field, name in zip(present, names, strict=True):
        mine, other = getattr(ours, field.name), getattr(from_kio, name)
        if isinstance(mine, list):
            assert other is not None
            assert len(mine) == len(other)
            for left, right in zip(mine, other, strict=True):
                assert_equal_value(left, right, version)
        else:
            assert_equal_value(mine, other, version)


def assert_equal_value(mine: Any, other: Any, version: int) -> None:
    if isinstance(mine, Struct):
        assert_same(mine, other, version)
    elif other is None and mine is not None:
        assert mine in (-1, ZERO_UUID)  # kio has None for no date and no uuid, too
    else:
        assert mine == as_wire(other)


@pytest.mark.full
@pytest.mark.parametrize("cls", CLASSES, ids=lambda cls: cls.__name__)
def test_message_has_the_same_bytes_and_values_as_in_kio(cls: type[Message]) -> None:
    from kio.serial import entity_reader, entity_writer

    for version in versions_of(cls):
        rng = random.Random(f"{cls.__name__} {version}")
        from_kio = kio_class(cls, version)
        read, write = entity_reader(from_kio), entity_writer(from_kio)
        for style in STYLES + ("plain",) * PLAIN_SAMPLES:
            message = generate(cls, version, rng, style)
            if cls.__name__ in PRIVATE:
                setattr(message, PRIVATE[cls.__name__], None)
            data = body_bytes(message, version)
            value, end = read(data, 0)
            assert end == len(data), (version, style)
            assert_same(message, value, version)
            written = io.BytesIO()
            write(written, value)
            assert written.getvalue() == data, (version, style)
            assert decode(cls, version, data) == message, (version, style)
            assert decode(cls, version, memoryview(data)) == message, (version, style)


def test_every_message_module_is_compared_with_kio_or_listed_as_an_exception() -> None:
    assert len(CLASSES) > 75
    assert {cls.__module__ for cls in message_classes()} - {cls.__module__ for cls in CLASSES} == ELSEWHERE


@pytest.mark.ci
def test_comparison_detects_a_difference_in_a_nested_field() -> None:
    from kio.serial import entity_reader
    from tinykraft_wire.protocol.messages.list_offsets import ListOffsetsRequest

    message = generate(ListOffsetsRequest, 6, random.Random(1))
    value, _ = entity_reader(kio_class(ListOffsetsRequest, 6))(body_bytes(message, 6), 0)
    message.topics[0].partitions[0].partition_index ^= 1
    with pytest.raises(AssertionError):
        assert_same(message, value, 6)


@pytest.mark.ci
def test_api_keys_match_kio() -> None:
    from kio.schema.index import api_key_map

    ours = {int(key): key.name.lower() for key in ApiKey}
    known = {key: name for key, name in api_key_map.items() if key in ours}
    assert {key: ours[key] for key in known} == known
    assert set(api_key_map) <= set(ours)


@pytest.mark.ci
def test_error_codes_match_kio() -> None:
    from kio.schema.errors import ErrorCode as KioErrorCode

    from_kio = {code.value: code.name.upper() for code in KioErrorCode}
    ours = {int(code): code.name for code in ErrorCode}
    assert {code: ours.get(code) for code in from_kio if from_kio[code] != ours.get(code)} == {}


@pytest.mark.ci
@pytest.mark.parametrize("cls", [cls for cls in CLASSES if issubclass(cls, Request)], ids=lambda cls: cls.__name__)
def test_flexible_versions_and_request_header_versions_match_kio(cls: type[Request]) -> None:
    for version in versions_of(cls):
        from_kio = kio_class(cls, version)
        assert from_kio.__flexible__ is cls.is_flexible(version)
        assert from_kio.__header_schema__.__version__ == (2 if cls.is_flexible(version) else 1)
        assert from_kio.__api_key__ == cls.API_KEY
