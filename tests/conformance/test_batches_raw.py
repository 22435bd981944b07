"""Conformance tests of what Produce does with the records inside a batch, against tinykraft and Apache Kafka.

The batches are built byte by byte, because no client would send them. `raw` is one connection, and `led_topic(**settings)`
creates a topic. Where Kafka fails with an exception, it answers UNKNOWN_SERVER_ERROR, and tinykraft INVALID_RECORD.
"""

import time
from collections import Counter
from collections.abc import Iterator
from typing import Any

import cramjam
import pytest
from confluent_kafka import Producer
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from tinykraft_wire.record.batch import MAGIC, BatchHeader, checksum, pack_header, read_header
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.compression import GZIP, LZ4, NONE, SNAPPY, ZSTD, compress
from tinykraft_wire.record.records import Record, iter_records
from tinykraft_wire.record.varint import write_varint

from . import test_raw_answers
from .conftest import Target
from .raw import Raw
from .test_raw_answers import MakeTopic, code, eventually, list_offsets, produce, produce_request

raw, led_topic = test_raw_answers.raw, test_raw_answers.led_topic  # The fixtures.
CODECS = (NONE, GZIP, SNAPPY, LZ4, ZSTD)
REFUSED = {"INVALID_RECORD", "UNKNOWN_SERVER_ERROR"}
DAY_MS = 86_400_000


def fields(*values: int | bytes) -> bytes:
    """Join varints and bytes."""
    joined = bytearray()
    for value in values:
        if isinstance(value, int):
            write_varint(joined, value)
        else:
            joined += value
    return bytes(joined)


def record(offset: int | bytes = 0, delta: int = 0, rest: bytes = fields(1, b"k", 1, b"v", 0)) -> bytes:
    """Encode a record. `rest` has its key, value and headers."""
    body = fields(b"\0", delta, offset, rest)
    return fields(len(body), body)


def sealed(payload: bytes, count: int, attributes: int, first_ms: int, max_ms: int | None = None) -> bytes:
    """Put a header with a correct checksum before a payload."""
    claimed = first_ms if max_ms is None else max_ms
    header = BatchHeader(0, 49 + len(payload), 0, MAGIC, 0, attributes, count - 1, first_ms, claimed, -1, -1, -1, count)
    return pack_header(header._replace(crc=checksum(pack_header(header) + payload))) + payload


def timed(now: int, deltas: tuple[int, ...], claimed: int, codec: int = NONE) -> bytes:
    """Build a batch whose timestamps, and the maximum that its header claims, are given relative to `now`."""
    records = b"".join(record(offset, delta - deltas[0]) for offset, delta in enumerate(deltas))
    return sealed(compress(codec, records), len(deltas), codec, now + deltas[0], now + claimed)


def stored(connection: Raw, topic: str, result: Any) -> bytes:
    """Return the last batch of the topic, which `result` has acknowledged, with the base offset 0."""
    assert code(result) == "NONE"
    partition = FetchPartition(partition=0, fetch_offset=result.base_offset, partition_max_bytes=10_000)
    response = connection.ask(FetchRequest(max_bytes=10_000, topics=[FetchTopic(topic=topic, partitions=[partition])]), 12)
    return bytes(8) + bytes(response.responses[0].partitions[0].records)[8:]


@pytest.fixture
def now() -> int:
    return time.time_ns() // 1_000_000


def test_malformed_records_are_refused(raw: Raw, led_topic: MakeTopic, now: int) -> None:
    topic = led_topic()
    malformed = {
        "too few": (record(), 2),
        "too many": (record() + record(1), 1),
        "a byte after the last": (record() + b"\0", 1),
        "a negative length": (fields(-1), 1),
        "a byte after the headers": (record(rest=fields(-1, -1, 0, 0)), 1),
        "a value beyond the end": (record(rest=fields(-1, 50, 0)), 1),
        "a negative number of headers": (record(rest=fields(-1, -1, -1)), 1),
        "a header without a key": (record(rest=fields(-1, -1, 1, -1, -1)), 1),
        "a varint of six bytes": (record(b"\x80" * 5 + b"\0"), 1),
    }
    for name, (records, count) in malformed.items():
        for codec in (NONE, GZIP, ZSTD):
            assert code(produce(raw, topic, sealed(compress(codec, records), count, codec, now))) == "INVALID_RECORD", (
                name,
                codec,
            )
    assert list_offsets(raw, topic, -1)[0][2] == 0


def test_a_payload_that_kafkas_codecs_cannot_read_is_refused(raw: Raw, led_topic: MakeTopic, now: int) -> None:
    topic, records = led_topic(), record() + record(1)
    linked = cramjam.lz4.Compressor(block_linked=True)
    linked.compress(records)
    payloads = [(LZ4, bytes(linked.finish())), (LZ4, compress(LZ4, record()) + compress(LZ4, record(1)))]
    payloads += [(codec, payload) for codec in CODECS[1:] for payload in (b"", records, compress(codec, records)[:-3])]
    for codec, payload in payloads:
        assert code(produce(raw, topic, sealed(payload, 2, codec, now))) in REFUSED, (codec, payload)


def test_concatenated_streams_are_stored(raw: Raw, led_topic: MakeTopic, now: int) -> None:
    topic = led_topic()
    for codec in (GZIP, SNAPPY, ZSTD):
        sent = sealed(compress(codec, record()) + compress(codec, record(1)), 2, codec, now)
        assert stored(raw, topic, produce(raw, topic, sent)) == sent


def test_wrong_offset_deltas_are_kept_refused_or_corrected(raw: Raw, led_topic: MakeTopic, now: int) -> None:
    topic, converting, records = led_topic(), led_topic(compression_type="snappy"), record(1) + record(0)
    plain, zipped = (sealed(compress(codec, records), 2, codec, now) for codec in (NONE, GZIP))
    assert stored(raw, topic, produce(raw, topic, plain)) == plain
    assert code(produce(raw, topic, zipped)) in REFUSED
    for sent in (plain, zipped):
        converted = stored(raw, converting, produce(raw, converting, sent))
        assert (read_header(converted).codec, [found.offset for found in iter_records(converted)]) == (SNAPPY, [0, 1])


@pytest.mark.parametrize("claimed", [1, -DAY_MS, DAY_MS])
def test_a_wrong_max_timestamp_is_corrected(raw: Raw, led_topic: MakeTopic, now: int, claimed: int) -> None:
    topic = led_topic()
    for codec in CODECS:
        result = produce(raw, topic, timed(now, (0, 9 + codec, 1), claimed, codec))
        assert stored(raw, topic, result) == timed(now, (0, 9 + codec, 1), 9 + codec, codec)
        for timestamp in (now + 9 + codec, -3):  # -3 asks for the largest.
            assert list_offsets(raw, topic, timestamp)[0][1:3] == (now + 9 + codec, result.base_offset + 1)
        assert list_offsets(raw, topic, now + 10 + codec)[0][2] == -1


def test_a_header_does_not_hide_a_timestamp_beyond_the_limit(raw: Raw, led_topic: MakeTopic, now: int) -> None:
    topic = led_topic()
    for codec in CODECS:
        result = produce(raw, topic, timed(now, (0, DAY_MS, 0), 0, codec))
        assert (code(result), [error.batch_index for error in result.record_errors]) == ("INVALID_TIMESTAMP", [1])


@pytest.mark.parametrize(("version", "refusal"), [(8, "INVALID_RECORD"), (12, "INVALID_TIMESTAMP")])
def test_every_rejected_record_is_listed(raw: Raw, led_topic: MakeTopic, now: int, version: int, refusal: str) -> None:
    topic = led_topic(len(CODECS), cleanup_policy="compact")
    good = Record(0, now, b"k", None)
    bad = Record(0, now, None, None) if refusal == "INVALID_RECORD" else Record(0, now * 1000, b"k", None)
    batches = [build_batch([good, *[bad] * 3000, good], codec=codec) for codec in CODECS]
    results = raw.ask(produce_request(topic, *batches), version).responses[0].partition_responses
    assert [code(result) for result in results] == [refusal] * len(CODECS)
    cause = "without key" if refusal == "INVALID_RECORD" else "is out of range"
    for result in results:
        assert [error.batch_index for error in result.record_errors] == list(range(1, 3001))
        assert all(cause in error.batch_index_error_message for error in result.record_errors)


@pytest.mark.parametrize(("codec", "count"), [("none", 150), ("zstd", 25_000)])
def test_a_client_tells_every_rejected_record_from_a_valid_one(
    target: Target, led_topic: MakeTopic, codec: str, count: int
) -> None:
    topic = led_topic(cleanup_policy="compact")
    one_batch = {"linger.ms": 60_000, "batch.num.messages": count + 1, "batch.size": 2**24, "message.max.bytes": 2**24}
    producer = Producer({"bootstrap.servers": target.bootstrap_servers, "compression.type": codec} | one_batch)
    producer.list_topics(topic, timeout=30)
    outcomes: Counter[tuple[bytes | None, str]] = Counter()
    for key in [None] * count + [b"k"]:
        producer.produce(topic, b"v", key, on_delivery=lambda error, message: outcomes.update([(message.key(), error.name())]))
    assert producer.flush(30) == 0
    assert outcomes == {(None, "INVALID_RECORD"): count, (b"k", "_INVALID_DIFFERENT_RECORD"): 1}


def test_checked_batches_without_acks_survive_an_immediate_close(
    target: Target, raw: Raw, led_topic: MakeTopic, now: int
) -> None:
    topic, batch = led_topic(), timed(now, (0,) * 2500, 0)
    with Raw(target) as writer:
        for _ in range(20):
            writer.send(produce_request(topic, batch, acks=0), 9)
    eventually(lambda: list_offsets(raw, topic, -1)[0][2] == 50_000)


@pytest.fixture(params=soak_after(1, ["ours", "apache_kafka"]))
def retaining(request: pytest.FixtureRequest) -> Iterator[Raw]:
    """A connection to a broker with a retention of one second. Ours stores plausible batches unchecked."""
    settings = {"log.retention.ms": "1000", "log.retention.check.interval.ms": "100", "num.partitions": "3"}
    if request.param == "ours":
        broker = BrokerProcess(overrides=settings | {"log.record.validation.enable": "false"})
    else:
        request.getfixturevalue("kafka_jars")
        broker = ApacheKafka(overrides=settings | {"log.initial.task.delay.ms": "0"})
    with broker, Raw(Target(request.param, broker.bootstrap_servers)) as connection:
        yield connection


@pytest.mark.full
def test_retention_keeps_a_new_record_under_an_old_header(retaining: Raw, now: int) -> None:
    retaining.ask(MetadataRequest(topics=[MetadataRequestTopic(name="t")], allow_auto_topic_creation=True))
    eventually(lambda: all(result[0] == "NONE" for result in list_offsets(retaining, "t", -1, -1, -1)))
    later = DAY_MS // 48
    like_kafka_go, plausible = timed(now, (later, -8 * DAY_MS), -8 * DAY_MS), timed(now, (-2000, later, -2000), -2000)
    expired = timed(now, (-2000,), -2000)
    # The second deletion of the expired batch shows that a whole round of retention has seen the other two.
    for start, batches in ((1, (like_kafka_go, plausible, expired)), (2, (expired,) * 3)):
        results = retaining.ask(produce_request("t", *batches), 12).responses[0].partition_responses
        assert [code(result) for result in results] == ["NONE"] * 3
        eventually(lambda start=start: list_offsets(retaining, "t", -2, -2, -2)[2][2] == start)
    assert [result[2] for result in list_offsets(retaining, "t", -2, -2, -2)] == [0, 0, 2]
    assert list_offsets(retaining, "t", now)[0][1:3] == (now + later, 0)
