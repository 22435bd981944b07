"""Tests the Produce handler on a broker without sockets: appending, validation errors, acks and idempotence.

`batch(*values)` builds a record batch, and `produce_batch` sends one and returns the partition's response.
"""

import uuid
from dataclasses import replace

import pytest
from tinykraft.metadata.records import encode_record
from tinykraft.replication.partition import Partition
from tinykraft.server.services import PARTITIONS_AT_ONCE, CloseConnection
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.metadata_records import PartitionRecord, RemoveTopicRecord, TopicRecord
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.batch import HEADER_SIZE, read_header, stamp
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record

from ..world import Node, batch, codes, produce_request, running
from . import test_fetch


def test_batches_are_appended_one_after_another(node: Node) -> None:
    node.topic("t", 2)
    assert node.produce("t", b"a", b"b") == 0
    assert node.produce("t", b"c") == 2
    assert node.produce("t", b"d", index=1) == 0
    assert node.partition("t").high_watermark == 3


def test_append_time_is_returned_only_for_log_append_time_topics(node: Node) -> None:
    node.topic("mine")
    node.topic("theirs", message_timestamp_type="LogAppendTime")
    assert node.produce_batch("mine", batch(b"v")).log_append_time_ms == -1
    assert node.produce_batch("theirs", batch(b"v")).log_append_time_ms == node.clock.wall_ms()


@pytest.mark.parametrize("version", range(3, 13))
def test_every_version_with_topic_names_appends(node: Node, version: int) -> None:
    node.topic("t")
    response = node.produce_batch("t", batch(b"v"), version=version)
    assert (response.error_code, response.base_offset) == (ErrorCode.NONE, 0)
    assert response.log_start_offset == (0 if version >= 5 else -1)


def test_topics_can_be_named_by_id(node: Node) -> None:
    node.topic("t")
    records = batch(b"v")
    known, unknown = node.topic_id("t"), uuid.UUID(int=77)
    topics = [
        TopicProduceData(topic_id=topic_id, partition_data=[PartitionProduceData(index=index, records=records)])
        for topic_id, index in [(known, 0), (known, 9), (unknown, 0)]
    ]
    response = node.ask(ProduceRequest(acks=1, timeout_ms=1000, topic_data=topics), 13)
    assert [topic.topic_id for topic in response.responses] == [known, unknown]
    responses = [result for topic in response.responses for result in topic.partition_responses]
    assert codes(responses) == ["NONE", "UNKNOWN_TOPIC_OR_PARTITION", "UNKNOWN_TOPIC_ID"]
    assert [result.base_offset for result in responses] == [0, -1, -1]


def damaged(records: bytes) -> bytes:
    return records[:-1] + bytes([records[-1] ^ 1])


@pytest.mark.parametrize(
    ("records", "code"),
    [
        (None, ErrorCode.INVALID_RECORD),
        (b"", ErrorCode.INVALID_RECORD),
        (batch(b"v")[:-1], ErrorCode.INVALID_RECORD),
        (batch(b"v") * 2, ErrorCode.INVALID_RECORD),
        (damaged(batch(b"v")), ErrorCode.CORRUPT_MESSAGE),
        (batch(b"v" * 2_000_000), ErrorCode.MESSAGE_TOO_LARGE),
        (batch(b"v", base_offset=5), ErrorCode.INVALID_RECORD),
        # A transactional batch without a transactional id. None stands for TRANSACTIONAL_ID_AUTHORIZATION_FAILED.
        (batch(b"v", transactional=True, producer_id=5, producer_epoch=0, base_sequence=0), None),
    ],
)
def test_invalid_batch_is_rejected(node: Node, records: bytes | None, code: ErrorCode | None) -> None:
    node.topic("t")
    response = node.produce_batch("t", records)
    assert response.error_code == (code or ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    assert response.base_offset == -1
    assert response.error_message
    assert node.partition("t").log.log_end_offset == 0


def test_rejected_batch_does_not_affect_other_partitions(node: Node) -> None:
    node.topic("t", 2)
    data = [
        PartitionProduceData(index=0, records=damaged(batch(b"v"))),
        PartitionProduceData(index=1, records=batch(b"v")),
        PartitionProduceData(index=2, records=batch(b"v")),
    ]
    request = ProduceRequest(acks=-1, timeout_ms=1000, topic_data=[TopicProduceData(name="t", partition_data=data)])
    (topic,) = node.ask(request, 9).responses
    assert codes(topic.partition_responses) == ["CORRUPT_MESSAGE", "NONE", "UNKNOWN_TOPIC_OR_PARTITION"]


def test_rejected_records_are_listed_by_index(node: Node) -> None:
    node.topic("t", message_timestamp_after_max_ms="1000")
    late = node.clock.wall_ms() + 100_000
    records = build_batch([Record(0, 1000, b"k", b"old"), Record(0, late, b"k", b"new")])
    response = node.produce_batch("t", records)
    assert response.error_code == ErrorCode.INVALID_TIMESTAMP
    assert [error.batch_index for error in response.record_errors] == [1]
    assert "out of range" in response.record_errors[0].batch_index_error_message
    # Before version 8 the response has no field for the errors of single records.
    assert node.produce_batch("t", records, version=7).record_errors == []


def test_zstd_needs_version_7(node: Node) -> None:
    from tinykraft_wire.record.compression import ZSTD

    node.topic("t")
    records = batch(b"v" * 100, codec=ZSTD)
    assert node.produce_batch("t", records, version=6).error_code == ErrorCode.UNSUPPORTED_COMPRESSION_TYPE
    assert node.produce_batch("t", records, version=7).error_code == ErrorCode.NONE


@pytest.mark.parametrize("acks", [2, -2, 300])
def test_invalid_acks_value_is_rejected(node: Node, acks: int) -> None:
    node.topic("t")
    assert node.produce_batch("t", batch(b"v"), acks=acks).error_code == ErrorCode.INVALID_REQUIRED_ACKS
    # As in Kafka, an unknown topic takes precedence over invalid acks.
    assert node.produce_batch("none", batch(b"v"), acks=acks).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_acks_all_requires_min_insync_replicas(node: Node) -> None:
    node.topic("t", min_insync_replicas="2")
    partition = node.partition("t")
    assert partition.image is not None
    # A second replica, which is not in the ISR.
    partition.lead(replace(partition.image, replicas=(1, 2), leader_epoch=1, partition_epoch=1), 0)
    assert node.produce_batch("t", batch(b"v")).error_code == ErrorCode.NOT_ENOUGH_REPLICAS
    assert node.produce_batch("t", batch(b"v"), acks=1).error_code == ErrorCode.NONE


def test_acks_0_gets_no_response_and_an_error_closes_the_connection(node: Node) -> None:
    node.topic("t")
    asked = node.send(produce_request("t", batch(b"v"), acks=0), 9)
    assert (asked.silent, asked.answers) == (True, [])
    assert node.partition("t").log.log_end_offset == 1
    with pytest.raises(CloseConnection, match="UNKNOWN_TOPIC_OR_PARTITION"):
        node.send(produce_request("none", batch(b"v"), acks=0), 9)


def test_clients_cannot_write_to_internal_topics(node: Node) -> None:
    node.services.groups.ensure_topic()
    node.until(lambda: "__consumer_offsets" in node.services.metadata.image.topics)
    response = node.produce_batch("__consumer_offsets", batch(b"v"))
    assert response.error_code == ErrorCode.INVALID_TOPIC_EXCEPTION


def test_a_transactional_id_alone_makes_no_transaction(node: Node) -> None:
    node.topic("t")
    request = produce_request("t", batch(b"v"))
    request.transactional_id = "tx"
    response = node.ask(request, 9).responses[0].partition_responses[0]
    assert response.error_code == ErrorCode.NONE
    assert node.partition("t").last_stable_offset == 1


def idempotent(sequence: int, count: int = 1, epoch: int = 0) -> bytes:
    return batch(*[b"v"] * count, producer_id=7, producer_epoch=epoch, base_sequence=sequence)


def test_idempotent_producer_is_deduplicated_ordered_and_fenced(node: Node) -> None:
    node.topic("t")
    assert node.produce_batch("t", idempotent(0, 2)).base_offset == 0
    assert node.produce_batch("t", idempotent(2, 3)).base_offset == 2
    # A duplicate gets the offset of the original, and is not appended.
    for sequence, count, offset in [(2, 3, 2), (0, 2, 0)]:
        again = node.produce_batch("t", idempotent(sequence, count))
        assert (again.error_code, again.base_offset) == (ErrorCode.NONE, offset)
    assert node.partition("t").log.log_end_offset == 5
    assert node.produce_batch("t", idempotent(9)).error_code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    # A new epoch begins at 0, the old one is fenced.
    assert node.produce_batch("t", idempotent(0, epoch=1)).base_offset == 5
    assert node.produce_batch("t", idempotent(5, epoch=0)).error_code == ErrorCode.INVALID_PRODUCER_EPOCH


def test_produce_to_a_follower_returns_the_current_leader(node: Node) -> None:
    """The response names the leader (KIP-951).

    Only the partition is made a follower here, so the metadata still names broker 1.
    """
    node.topic("t")
    partition = node.partition("t")
    assert partition.image is not None
    partition.follow(replace(partition.image, leader=2))
    response = node.ask(produce_request("t", batch(b"v")), 12)
    result = response.responses[0].partition_responses[0]
    assert result.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert (result.current_leader.leader_id, result.current_leader.leader_epoch) == (1, 0)
    assert [(leader.node_id, leader.host, leader.port) for leader in response.node_endpoints] == [(1, "broker.example", 9092)]
    old = node.ask(produce_request("t", batch(b"v")), 9)
    assert (codes(old.responses[0].partition_responses), old.node_endpoints) == (["NOT_LEADER_OR_FOLLOWER"], [])


def test_deleted_topic_gives_no_leader_hint_from_a_recreated_one(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    """A lagging node may learn at once of a topic's deletion and of a new topic with that name and another leader."""
    node.topic("t")
    monkeypatch.setattr(Partition, "advance", lambda self, now_ms: False)  # the high watermark stands still, so the request waits
    waiting = node.send(produce_request("t", batch(b"v")), 12)
    metadata, successor = node.broker.metadata, uuid.UUID(int=9)
    values = [
        encode_record(RemoveTopicRecord(topic_id=node.topic_id("t"))),
        encode_record(TopicRecord(name="t", topic_id=successor)),
        encode_record(PartitionRecord(partition_id=0, topic_id=successor, replicas=[2], isr=[2], leader=2, leader_epoch=5)),
    ]
    metadata.handle_commit(values, metadata.image.offset + len(values))
    (response,) = waiting.answers[0].responses[0].partition_responses  # type: ignore[attr-defined]
    assert (response.error_code, response.current_leader.leader_id) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, -1)


def test_full_disk_returns_a_storage_error_until_space_is_free() -> None:
    with running() as node:
        node.topic("t")
        node.produce("t", b"v")
        storage = node.broker.world.storage
        storage.capacity_bytes = storage.used_bytes + 10  # type: ignore[attr-defined]
        assert node.produce_batch("t", batch(b"v" * 1000)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
        storage.capacity_bytes = None
        assert node.produce("t", b"v") == 1


def test_a_malformed_batch_fails_its_partition_although_a_valid_one_follows(node: Node) -> None:
    node.topic("t")
    batches = [PartitionProduceData(records=records) for records in (batch(b"v")[:-1], batch(b"v"))]
    (topic,) = node.ask(ProduceRequest(acks=1, topic_data=[TopicProduceData(name="t", partition_data=batches)]), 12).responses
    assert (codes(topic.partition_responses), node.partition("t").log.log_end_offset) == (["INVALID_RECORD"], 0)


def test_a_topic_without_batches_is_left_out_of_the_response(node: Node) -> None:
    assert node.ask(ProduceRequest(acks=1, topic_data=[TopicProduceData(name="t")]), 12).responses == []


def test_only_an_error_of_the_append_tells_the_log_start_offset(node: Node) -> None:
    node.topic("t", cleanup_policy="compact")
    keyless = build_batch([Record(0, 1000, None, b"v")])
    results = [node.produce_batch("t", records) for records in (keyless, keyless * 2, keyless[:-1] + b"?")]
    assert codes(results) == ["INVALID_RECORD", "INVALID_RECORD", "CORRUPT_MESSAGE"]
    assert [result.log_start_offset for result in results] == [0, -1, -1]


def test_any_negative_producer_id_means_none(node: Node) -> None:
    node.topic("t")
    assert node.produce_batch("t", with_header(batch(b"v"), producer_id=-7)).error_code == ErrorCode.NONE


def test_a_producer_epoch_below_minus_one_is_stale(node: Node) -> None:
    node.topic("t")
    sent = with_header(batch(b"v"), producer_id=7, producer_epoch=-7, base_sequence=0)
    assert node.produce_batch("t", sent).error_code == ErrorCode.INVALID_PRODUCER_EPOCH


@pytest.mark.parametrize("fields", [{"producer_id": -7}, {"producer_id": 7, "base_sequence": 0}])
def test_a_batch_with_a_part_of_a_producer_is_not_converted(node: Node, fields: dict[str, int]) -> None:
    node.topic("t", compression_type="gzip")
    assert node.produce_batch("t", with_header(batch(b"v"), **fields)).error_code == ErrorCode.INVALID_RECORD


def test_a_converted_batch_has_the_timestamp_of_its_first_record_as_its_base(node: Node) -> None:
    node.topic("t", compression_type="gzip")
    sent = bytearray(batch(b"v", timestamp=1000))
    sent[HEADER_SIZE + 2] = 14  # The record's timestamp delta becomes 7.
    node.produce_batch("t", with_header(sent))
    stored = node.ask(test_fetch.request(test_fetch.wanted("t", 0)), test_fetch.BY_NAME).responses[0].partitions[0].records
    assert read_header(stored).base_timestamp == 1007


def with_header(records: bytes | bytearray, **fields: int) -> bytes:
    """Return a batch with these header fields, and a correct checksum."""
    header = read_header(records)._replace(**fields)
    return b"".join(stamp(records, header, timestamp_type=header.timestamp_type, max_timestamp=header.max_timestamp)[1])


@pytest.mark.parametrize("value_bytes", [10, 3000, 5000])
def test_each_batch_of_a_request_in_steps_is_checked_and_gets_its_own_result(node: Node, value_bytes: int) -> None:
    node.topic("t", 4, cleanup_policy="compact")
    valid, keyless = (build_batch([(b"k", b"v"), (key, bytes(value_bytes))], node.clock.wall_ms()) for key in (b"k", None))
    batches = [keyless, valid, damaged(valid), keyless] + [valid] * PARTITIONS_AT_ONCE
    parts = [PartitionProduceData(index=index, records=records) for index, records in enumerate(batches)]
    request = ProduceRequest(acks=1, timeout_ms=1000, topic_data=[TopicProduceData(name="t", partition_data=parts)])
    results = node.ask(request, 12).responses[0].partition_responses
    assert codes(results[:4]) == ["INVALID_RECORD", "NONE", "CORRUPT_MESSAGE", "INVALID_RECORD"]
    assert codes(results[4:]) == ["UNKNOWN_TOPIC_OR_PARTITION"] * PARTITIONS_AT_ONCE
    assert [[error.batch_index for error in result.record_errors] for result in results[:4]] == [[1], [], [], [1]]
