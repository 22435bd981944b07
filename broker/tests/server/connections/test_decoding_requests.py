"""Tests that requests which decode many records neither block other clients nor get reordered within their connection.

Such requests (Produce, ListOffsets by time) run in steps. Those that may decompress do so in a small pool of decoders.

At most `DECODING_REQUESTS_MAX` run at once. `acceptor.budget` accounts for the memory of requests in progress. `batch(*values)`
builds a record batch with the timestamps 1000, 1001, and so on. `list_offsets(*timestamps)` builds a request for the partitions
0, 1, ... of t, and `found` returns the (timestamp, offset, leader epoch) of one lookup.
"""

from dataclasses import replace
from typing import Any

import pytest
from tinykraft.clock.slices import STEPS_PER_TURN, finish
from tinykraft.log.decoding import DECODING_REQUESTS_MAX, RECORDS_PER_STEP
from tinykraft.log.validation import QUICK_RECORDS_MAX, QUICK_STEPS
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceResponse
from tinykraft_wire.record.batch import TimestampType, read_header, stamp
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.compression import ZSTD
from tinykraft_wire.record.records import HEADERS_MAX, Record

from ..handlers.test_list_offsets import found
from ..handlers.test_list_offsets import request as list_offsets
from ..wire import Client, frame
from ..world import Node, batch, produce_request, running

pytestmark = pytest.mark.usefixtures("each_form")
# Enough records for three iterations of the event loop.
MANY = 3 * STEPS_PER_TURN * RECORDS_PER_STEP
LARGE = batch(*[b"v"] * MANY)
COMPRESSED = batch(*[b"v"] * MANY, codec=ZSTD)
WITHOUT_KEYS = build_batch([Record(0, 1000, None, b"v")] * MANY, codec=ZSTD)


@pytest.fixture(autouse=True)
def topics(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tinykraft.log.record_scan.SCANNED_PER_STEP", RECORDS_PER_STEP)  # Keeps the batches small.
    monkeypatch.setattr("tinykraft.log.record_scan.LISTED_PER_STEP", RECORDS_PER_STEP)
    monkeypatch.setattr("tinykraft.log.validation.SCANNED_PER_STEP", RECORDS_PER_STEP)
    node.topic("compacted", cleanup_policy="compact")
    node.topic("t")


def producer(node: Node, *batches: bytes, topic: str = "compacted", acks: int = -1) -> Client:
    """A client that has sent one request for each batch."""
    client = Client(node)
    client.feed(b"".join(frame(produce_request(topic, records, acks=acks), 9) for records in batches))
    return client


def answers(client: Client, count: int = 1) -> list[Any]:
    """Wait for `count` Produce responses, and return the first partition's result of each."""
    client.node.until(lambda: len(client.correlation_ids) == count)
    return [response.responses[0].partition_responses[0] for response in client.answers(*[(ProduceResponse, 9)] * count)]


def test_others_are_served_while_records_are_checked(node: Node) -> None:
    slow = producer(node, LARGE)
    # This one also overwrites the buffer that the first request was read into.
    other = producer(node, batch(bytes(len(LARGE))), topic="t")
    assert (slow.correlation_ids, other.correlation_ids) == ([], [1])
    assert node.broker.acceptor.budget.used_bytes > len(LARGE)
    assert answers(slow)[0].error_code == ErrorCode.NONE
    assert node.partition("compacted").log.log_end_offset == MANY
    assert node.broker.acceptor.budget.used_bytes == 0


def test_a_small_batch_overtakes_that_of_another_connection_but_not_of_its_own(node: Node) -> None:
    first, second = producer(node, LARGE, batch(b"behind")), producer(node, batch(b"other", codec=ZSTD))
    assert [result.base_offset for result in answers(second) + answers(first, 2)] == [0, 1, MANY + 1]


def test_only_a_few_requests_decode_at_a_time(node: Node) -> None:
    slow = [producer(node, COMPRESSED) for _ in range(DECODING_REQUESTS_MAX)]
    assert answers(producer(node, batch(*[b"waits"] * (QUICK_RECORDS_MAX + 1), codec=ZSTD)))[0].base_offset >= MANY
    assert all(answers(client)[0].error_code == ErrorCode.NONE for client in slow)


@pytest.mark.parametrize("records", [batch(b"v", codec=ZSTD), batch(*[b"v"] * (QUICK_RECORDS_MAX + 1))], ids=["small", "plain"])
def test_an_ordinary_batch_does_not_wait_for_the_decoders(node: Node, records: bytes) -> None:
    for _ in range(DECODING_REQUESTS_MAX):
        producer(node, COMPRESSED)
    assert answers(producer(node, records))[0].base_offset == 0


def test_all_connections_share_the_budget_of_a_turn(node: Node) -> None:
    node.pass_time(1)
    records = batch(*[b"v"] * (QUICK_STEPS + 4) * RECORDS_PER_STEP)  # With the cost of the batch itself, five shared steps.
    clients = [producer(node, records) for _ in range(8)]
    assert sum(len(client.correlation_ids) for client in clients) == STEPS_PER_TURN // 5
    assert [answers(client)[0].error_code for client in clients] == [ErrorCode.NONE] * 8


@pytest.mark.parametrize("count", [80, 200], ids=["small batches", "larger batches"])
def test_a_request_of_many_batches_yields(node: Node, count: int) -> None:
    partitions = 30
    node.topic("wide", partitions)
    node.pass_time(1)  # The logs are opened in steps too.
    records = build_batch([(None, b"v")] * count, 1000)
    request = produce_request("wide", records)
    request.topic_data[0].partition_data = [PartitionProduceData(index=index, records=records) for index in range(partitions)]
    client = Client(node)
    client.feed(frame(request, 9))
    assert client.correlation_ids == []
    answers(client)
    assert [node.partition("wide", index).log.log_end_offset for index in range(partitions)] == [count] * partitions


def test_a_size_limit_that_is_lowered_during_the_check_applies(node: Node) -> None:
    client = producer(node, LARGE)
    log = node.partition("compacted").log
    log.rules = replace(log.rules, max_message_bytes=len(LARGE) - 1)
    assert answers(client)[0].error_code == ErrorCode.MESSAGE_TOO_LARGE


def test_the_end_of_the_stream_is_not_read_before_the_append(node: Node) -> None:
    """A producer with acks=0 closes its socket right after its last request."""
    client = producer(node, LARGE, acks=0)
    node.until(client.transport.is_reading)
    assert node.partition("compacted").log.log_end_offset == MANY


def test_rejection_counts_and_lists_all_bad_records(node: Node) -> None:
    refused, following = answers(producer(node, WITHOUT_KEYS, batch(b"v")), 2)
    assert (refused.error_code, len(refused.record_errors)) == (ErrorCode.INVALID_RECORD, MANY)
    assert refused.error_message.startswith(f"{MANY} records were rejected")
    assert following.base_offset == 0


def without_keys(node: Node, *counts: int) -> Client:
    """A client that has sent one request, with this many records without a key for each partition of a compacted topic."""
    node.topic("wide", len(counts), cleanup_policy="compact")
    node.pass_time(1)
    request = produce_request("wide", b"")
    batches = [build_batch([(None, b"v")] * count, 1000) for count in counts]
    request.topic_data[0].partition_data = [PartitionProduceData(index=index, records=sent) for index, sent in enumerate(batches)]
    client = Client(node)
    client.feed(frame(request, 9))
    return client


@pytest.mark.parametrize("count", [50, 200], ids=["at once", "in steps"])
def test_the_partitions_of_a_request_share_the_bounds_of_its_list(
    node: Node, monkeypatch: pytest.MonkeyPatch, count: int
) -> None:
    monkeypatch.setattr("tinykraft.server.producing.record_errors.RECORD_ERRORS_MAX", 2 * count + 3)
    monkeypatch.setattr("tinykraft.server.producing.record_errors.MESSAGES_MAX", count + 1)
    client = without_keys(node, count, count, count, 3)
    node.until(lambda: bool(client.correlation_ids))
    (response,) = client.answers((ProduceResponse, 9))
    results = response.responses[0].partition_responses
    assert [result.error_code for result in results] == [ErrorCode.INVALID_RECORD] * 4
    assert [len(result.record_errors) for result in results] == [count, count, 0, 3]
    assert ["too many to list" in result.error_message for result in results] == [False, False, True, False]
    explained = [[error for error in result.record_errors if error.batch_index_error_message] for result in results]
    assert [len(errors) for errors in explained] == [count, 1, 0, 0]


def test_others_are_served_while_rejected_records_are_listed(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tinykraft.server.producing.record_errors.ERRORS_PER_STEP", 2)
    slow = without_keys(node, 200)
    responded: list[int] = []
    node.clock.call_soon(lambda: responded.extend(slow.correlation_ids))
    assert len(answers(slow)[0].record_errors) == 200
    assert responded == [], "a hundred steps do not fit into the next iteration of the event loop"


def test_rejection_with_acks_0_closes_the_connection(node: Node) -> None:
    client = producer(node, WITHOUT_KEYS, acks=0)
    node.until(lambda: client.transport.aborted)
    assert node.broker.acceptor.budget.used_bytes == 0


def test_a_closed_connection_appends_nothing(node: Node) -> None:
    producer(node, LARGE, batch(b"behind")).connection.close()
    node.pass_time(1)
    assert (node.partition("compacted").log.log_end_offset, node.broker.acceptor.budget.used_bytes) == (0, 0)


def test_record_headers_count_as_work_and_are_bounded(node: Node) -> None:
    client = producer(node, build_batch([Record(0, 1000, b"k", b"v", [("h", None)] * RECORDS_PER_STEP)] * 2 * STEPS_PER_TURN))
    assert client.correlation_ids == []
    refused = node.produce_batch("compacted", build_batch([Record(0, 1000, b"k", b"v", [("h", None)] * (HEADERS_MAX + 1))]))
    assert f"at most {HEADERS_MAX}" in refused.error_message


def test_timestamp_search_yields_to_the_event_loop(node: Node) -> None:
    node.produce_batch("t", LARGE)
    asked: Any = node.send(list_offsets(1000 + MANY - 1))
    assert asked.answers == []
    node.until(lambda: bool(asked.answers))
    assert asked.answers[0].topics[0].partitions[0].offset == MANY - 1


def test_one_request_may_search_thousands_of_partitions(node: Node) -> None:
    node.produce("t", b"v")
    partitions = node.ask(list_offsets(*[0] * 3000)).topics[0].partitions
    assert [partition.error_code for partition in partitions] == [ErrorCode.NONE] + [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION] * 2999


def test_a_search_ends_at_a_batch_that_overstates_its_max_timestamp(node: Node) -> None:
    honest = batch(b"a", b"b")
    _, parts = stamp(honest, read_header(honest), timestamp_type=TimestampType.CREATE_TIME, max_timestamp=5000)
    node.partition("t").log.append_own(b"".join(parts), 0, 0)  # Stores it unchecked.
    node.produce("t", b"c", timestamp=4000)
    assert found(node, 3000) == (5000, 1, 0)
    assert finish(node.partition("t").log.offset_for_timestamp(3000, upper_offset=1)) is None


def test_requests_that_are_being_checked_keep_their_share_of_the_budget() -> None:
    large = batch(*[bytes(40)] * MANY)
    with running(queued_max_request_bytes=str(len(large) // 2)) as node:
        node.topic("compacted", cleanup_policy="compact")
        data = frame(produce_request("compacted", large), 9)
        for client in [Client(node) for _ in range(5)]:
            client.feed(data[:100])
            client.feed(data[100:])
        assert len(large) < node.broker.acceptor.budget.used_bytes < 2 * len(large)


def test_searches_end_when_their_clients_leave(node: Node) -> None:
    node.produce_batch("t", LARGE)
    for client in [Client(node) for _ in range(2 * DECODING_REQUESTS_MAX)]:
        client.send(list_offsets(1000 + MANY - 1), 9)
        client.go()
    asked = node.send(list_offsets(0))
    responded: list[object] = []
    node.clock.call_soon(lambda: responded.extend(asked.answers))
    node.pass_time(1)
    assert len(responded) == 1, "the search must be answered in the next iteration of the event loop"


def test_a_bug_in_a_search_fails_only_its_request(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    node.produce("t", b"v")
    with monkeypatch.context() as patched:
        patched.setattr("tinykraft.log.time_search.decompressed", None)  # calling it now raises a TypeError
        for _ in range(DECODING_REQUESTS_MAX):
            assert node.ask(list_offsets(0)).topics[0].partitions[0].error_code == ErrorCode.UNKNOWN_SERVER_ERROR
    assert found(node, 0) == (1000, 0, 0)


def test_search_waits_for_records_that_are_not_in_the_page_cache(node: Node) -> None:
    node.produce_batch("t", LARGE)
    node.partition("t").log.flush_soon(lambda error: None)
    node.pass_time(1000)
    node.broker.world.storage.drop_caches()  # type: ignore[attr-defined]
    asked: Any = node.send(list_offsets(1001))
    assert asked.answers == []
    node.until(lambda: bool(asked.answers))
    assert asked.answers[0].topics[0].partitions[0].offset == 1


def test_a_request_for_many_partitions_does_not_wait_for_the_decoders(node: Node) -> None:
    slow = [producer(node, COMPRESSED) for _ in range(DECODING_REQUESTS_MAX)]
    asked = node.send(MetadataRequest(topics=[MetadataRequestTopic(name="t")] * 1000), 9)
    node.until(lambda: bool(asked.answers))
    assert [client.correlation_ids for client in slow] == [[]] * DECODING_REQUESTS_MAX
