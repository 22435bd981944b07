"""Tests that a broker without sockets recompresses produced batches to the topic's `compression.type`.

`batch(*values)` builds a record batch, and `node.produce_batch` sends one and returns the partition's response. `producer`
returns a client that has sent a batch without waiting: its `correlation_ids` lists the responses so far, and `answers` waits for
them.
"""

import random
from itertools import product

import pytest
from tinykraft.clock.slices import STEPS_PER_TURN
from tinykraft.log import validation
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.batch import HEADER_SIZE, TimestampType, crc_is_right, iter_batches, read_header, stamp
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.compression import CODEC_NAMES, GZIP, NONE, ZSTD
from tinykraft_wire.record.records import Record, iter_records

from ..world import Node, batch
from .test_decoding_requests import answers, producer

TYPES = ("uncompressed", *CODEC_NAMES[1:])  # the values of `compression.type`, indexed by codec id
TEXT = b" ".join(b"%d" % number for number in random.Random(1).choices(range(300), k=40_000))
RECORDS = [Record(0, 1005, b"k", b"v", [("h", b"1")]), Record(1, 1000, None, None)]  # offset, timestamp, key, value, headers


def stored(node: Node, topic: str = "t") -> list[bytes]:
    """Return the batches in a topic's first segment file."""
    log = node.partition(topic).log
    data = node.broker.world.storage.files()[f"{log.directory}/{0:020}.log"]  # type: ignore[attr-defined]
    return [bytes(stored_batch) for _, stored_batch in iter_batches(data)]


@pytest.mark.full
@pytest.mark.parametrize("target", range(len(TYPES)), ids=TYPES)
def test_recompression_changes_only_the_codec(node: Node, target: int) -> None:
    node.topic("t", compression_type=TYPES[target])
    for number, (codec, last) in enumerate(product(range(len(TYPES)), (b"small", TEXT))):
        records = [*RECORDS, Record(2, 1001, b"k", last)]
        sent = build_batch(records, codec=codec, producer_id=7, producer_epoch=2, base_sequence=3 * number)
        assert [node.produce_batch("t", sent).base_offset for _ in range(2)] == [3 * number] * 2, (
            "a retry must get the same offset"
        )
        kept = stored(node)[number]
        header = read_header(kept)
        # `header[6:]` is every field after the attributes, and `record[1:4]` is the timestamp, the key and the value.
        assert (header.codec, crc_is_right(kept, header), header[6:]) == (target, True, read_header(sent)[6:])
        assert [(*record[1:4], list(record.headers)) for record in iter_records(kept)] == [
            (*r[1:4], list(r.headers)) for r in records
        ]
        assert codec != target or kept[HEADER_SIZE:] == sent[HEADER_SIZE:]


@pytest.mark.ci
@pytest.mark.parametrize(("codec", "fast", "small"), [("gzip", "1", "9"), ("lz4", "1", "12"), ("zstd", "-5", "22")])
def test_a_higher_level_gives_a_smaller_batch(node: Node, codec: str, fast: str, small: str) -> None:
    for level in (fast, small):
        node.topic(level, compression_type=codec, **{f"compression_{codec}_level": level})
        node.produce(level, TEXT)
    assert len(stored(node, small)[0]) < len(stored(node, fast)[0])
    assert [record.value for record in iter_records(stored(node, small)[0])] == [TEXT]


def test_broker_default_codec_works_with_log_append_time_and_compaction() -> None:
    node = Node(compression_type="gzip")
    node.topic("t", message_timestamp_type="LogAppendTime", cleanup_policy="compact")
    response = node.produce_batch("t", batch(TEXT, codec=ZSTD))
    header = read_header(stored(node)[0])
    assert (header.codec, header.timestamp_type) == (GZIP, TimestampType.LOG_APPEND_TIME)
    assert header.max_timestamp == response.log_append_time_ms
    # A compacted topic rejects the record without a key.
    assert node.produce_batch("t", build_batch(RECORDS)).error_code == ErrorCode.INVALID_RECORD


def test_size_limit_applies_before_and_after_recompression(node: Node) -> None:
    node.topic("t", compression_type="uncompressed", max_message_bytes="5000")
    node.topic("u", compression_type="zstd", max_message_bytes="5000")
    assert node.produce_batch("t", batch(bytes(6000), codec=GZIP)).error_code == ErrorCode.MESSAGE_TOO_LARGE
    assert node.produce_batch("u", batch(bytes(6000), codec=NONE)).error_code == ErrorCode.MESSAGE_TOO_LARGE
    assert node.produce_batch("u", batch(bytes(6000), codec=GZIP)).error_code == ErrorCode.NONE


def test_batch_that_cannot_be_decompressed_is_rejected(node: Node) -> None:
    node.topic("t", compression_type="zstd")
    plain = batch(TEXT[:100])
    # Mark an uncompressed batch as gzip. `stamp` writes that header with a valid CRC.
    header = read_header(plain)._replace(attributes=GZIP)
    _, parts = stamp(plain, header, timestamp_type=header.timestamp_type, max_timestamp=header.max_timestamp)
    assert node.produce_batch("t", b"".join(parts)).error_code == ErrorCode.INVALID_RECORD


def test_old_produce_version_is_checked_against_the_codec_that_it_sent(node: Node) -> None:
    node.topic("t", compression_type="zstd")
    node.topic("u", compression_type="gzip")
    assert node.produce_batch("t", batch(TEXT), version=3).error_code == ErrorCode.NONE
    assert node.produce_batch("u", batch(TEXT, codec=ZSTD), version=3).error_code == ErrorCode.UNSUPPORTED_COMPRESSION_TYPE


def test_other_clients_are_served_during_recompression(node: Node) -> None:
    node.topic("t", compression_type="lz4")
    node.topic("u")
    # The first batch is large enough to take several iterations of the event loop.
    slow = producer(node, batch(bytes(2 * STEPS_PER_TURN << 16), codec=ZSTD), topic="t")
    other = producer(node, batch(b"v"), topic="u")
    assert (slow.correlation_ids, other.correlation_ids) == ([], [1])
    assert answers(slow)[0].error_code == ErrorCode.NONE


def test_one_converted_batch_is_in_memory_at_a_time(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    node.topic("t", 3, compression_type="uncompressed")
    ends, convert = [], validation.convert

    def watched(*arguments):
        ends.append(sum(node.partition("t", index).log.log_end_offset for index in range(3)))
        return convert(*arguments)

    monkeypatch.setattr(validation, "convert", watched)
    parts = [PartitionProduceData(index=index, records=batch(TEXT[:100], codec=ZSTD)) for index in range(3)]
    asked = node.send(ProduceRequest(acks=1, timeout_ms=1000, topic_data=[TopicProduceData(name="t", partition_data=parts)]), 9)
    node.until(lambda: bool(asked.answers))
    # Each batch was appended before the next one was converted.
    assert ends == [0, 1, 2]
