"""Tests that a transactional Produce is verified with the coordinator before it is appended (KIP-890).

A fake coordinator responds when and how the test chooses.
"""

from collections.abc import Callable
from typing import Any

import pytest
from tinykraft.log.transactions import TxnMarker
from tinykraft.metadata.topic_names import TRANSACTION_STATE
from tinykraft_wire.client.exchange import ConnectionFailed
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult,
    AddPartitionsToTxnTopicResult,
)
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData

from ..wire import Client, frame
from ..world import Node, batch, codes, produce_request

# Versions of Produce. With 11 the leader only verifies that the partition is in the transaction; with 12 it adds it.
VERIFYING, ADDING = 11, 12


class Coordinator:
    """A fake transaction coordinator, in place of `Peers.send`.

    `asked` has the transactions that it was asked about, and `waiting` the callbacks of the unanswered requests.
    """

    def __init__(self, node: Node) -> None:
        self._node = node
        self.asked: list[Any] = []
        self.waiting: list[Callable[[Any], None]] = []

    def __call__(self, node_id: int, request: AddPartitionsToTxnRequest, on_done: Callable[[Any], None]) -> None:
        self.asked += request.transactions
        self.waiting.append(on_done)

    def respond_with(self, outcome: object) -> None:
        self.waiting.pop(0)(outcome)
        self._node.pass_time(1)

    def answer(self, *names: str) -> None:
        """Respond to the oldest waiting request, with one error name for each partition of t that was asked about."""
        results = [
            AddPartitionsToTxnPartitionResult(partition_index=index, partition_error_code=ErrorCode[name])
            for index, name in zip(self.asked[-1].topics[0].partitions, names, strict=True)
        ]
        topic = AddPartitionsToTxnTopicResult(name="t", results_by_partition=results)
        self.respond_with(AddPartitionsToTxnResponse(results_by_transaction=[AddPartitionsToTxnResult(topic_results=[topic])]))


@pytest.fixture
def coordinator(node: Node, monkeypatch: pytest.MonkeyPatch) -> Coordinator:
    node.topic("t", 2)
    node.topic(TRANSACTION_STATE)
    monkeypatch.setattr(node.broker.peers, "send", made := Coordinator(node))
    return made


@pytest.fixture
def client(node: Node) -> Client:
    return Client(node)


def records(sequence: int = 0, epoch: int = 0, value: bytes = b"v", producer_id: int = 7, **options: Any) -> bytes:
    """Build a transactional batch of one record."""
    return batch(value, transactional=True, producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence, **options)


def request(*batches: bytes, topic: str = "t", transactional_id: str | None = "tx", acks: int = -1) -> ProduceRequest:
    """The first batch is for partition 0, the second for partition 1."""
    data = [PartitionProduceData(index=index, records=data_batch) for index, data_batch in enumerate(batches)]
    topics = [TopicProduceData(name=topic, partition_data=data)]
    return ProduceRequest(transactional_id=transactional_id, acks=acks, timeout_ms=1000, topic_data=topics)


def errors(client: Client, version: int = VERIFYING) -> list[str]:
    """The error codes of all responses so far."""
    responses = client.answers(*[(ProduceResponse, version)] * len(client.correlation_ids))
    return codes([result for response in responses for result in response.responses[0].partition_responses])


def end(node: Node, epoch: int, transaction_version: int = 0) -> None:
    """Append an abort marker of producer 7 to partition 0."""
    node.services.replicas.append_marker(node.partition("t"), TxnMarker(7, epoch, 0, False, transaction_version))


@pytest.mark.parametrize(("version", "verify_only"), [(3, True), (VERIFYING, True), (ADDING, False)])
def test_only_the_first_batch_of_a_transaction_is_verified(
    node: Node, client: Client, coordinator: Coordinator, version: int, *, verify_only: bool
) -> None:
    client.send(request(records(epoch=4)), version)
    (asked,) = coordinator.asked
    assert (asked.transactional_id, asked.producer_id, asked.producer_epoch, asked.verify_only) == ("tx", 7, 4, verify_only)
    assert (errors(client), node.partition("t").log.log_end_offset) == ([], 0)
    coordinator.answer("NONE")
    client.send(request(records(1, epoch=4)), version)
    node.pass_time(1)
    assert (errors(client, version), len(coordinator.asked)) == (["NONE", "NONE"], 1)
    assert (node.partition("t").high_watermark, node.partition("t").last_stable_offset) == (2, 0)


def test_verification_blocks_only_its_own_connection(node: Node, client: Client, coordinator: Coordinator) -> None:
    """The other connection also overwrites the buffer in which the waiting batch arrived."""
    client.feed(frame(request(records()), VERIFYING, 1) + frame(request(records(1)), VERIFYING, 2))
    assert not client.transport.reading
    other = Client(node)
    other.send(produce_request("t", batch(b"x" * 1000)), VERIFYING)
    node.pass_time(1)
    assert (errors(other), errors(client)) == (["NONE"], [])
    coordinator.answer("NONE")
    responses = client.answers((ProduceResponse, VERIFYING), (ProduceResponse, VERIFYING))
    assert [response.responses[0].partition_responses[0].base_offset for response in responses] == [1, 2]
    assert client.transport.reading


def test_waiting_for_verification_occupies_no_decoder(node: Node, coordinator: Coordinator) -> None:
    """Batches for a compacted topic are checked in a small pool of decoders, which waiting requests must not exhaust."""
    node.topic("compacted", cleanup_policy="compact")
    for producer_id in range(10):
        Client(node).send(request(records(producer_id=producer_id), topic="compacted"), VERIFYING)
    other = Client(node)
    other.send(produce_request("compacted", batch(b"v")), VERIFYING)
    node.pass_time(1)
    assert (errors(other), len(coordinator.waiting)) == (["NONE"], 10)


@pytest.mark.parametrize("leaves", [False, True])
def test_a_waiting_request_counts_as_held_memory(node: Node, client: Client, coordinator: Coordinator, *, leaves: bool) -> None:
    client.send(request(records(value=bytes(200_000))), VERIFYING)
    assert node.broker.acceptor.budget.used_bytes > 200_000
    if leaves:
        client.go()
    coordinator.answer("NONE")
    assert node.broker.acceptor.budget.used_bytes == 0
    assert node.partition("t").log.log_end_offset == (0 if leaves else 1)


def test_a_marker_during_the_wait_refuses_the_batch(node: Node, client: Client, coordinator: Coordinator) -> None:
    client.send(request(records()), VERIFYING)
    end(node, epoch=0)
    coordinator.answer("NONE")
    assert (errors(client), node.partition("t").log.log_end_offset) == (["INVALID_TXN_STATE"], 1)


def test_marker_during_the_wait_also_rejects_a_batch_verified_earlier(
    node: Node, client: Client, coordinator: Coordinator
) -> None:
    client.send(request(records()), VERIFYING)
    coordinator.answer("NONE")
    client.send(request(records(1), records()), VERIFYING)
    assert coordinator.asked[-1].topics[0].partitions == [1]
    end(node, epoch=0)
    coordinator.answer("NONE")
    assert errors(client) == ["NONE", "INVALID_TXN_STATE", "NONE"]


def test_marker_of_the_previous_transaction_does_not_reject_the_batch(
    node: Node, client: Client, coordinator: Coordinator
) -> None:
    client.send(request(records()), ADDING)
    coordinator.answer("NONE")
    client.send(request(records(epoch=1)), ADDING)
    end(node, epoch=1, transaction_version=2)
    coordinator.answer("NONE")
    assert errors(client, ADDING) == ["NONE", "NONE"]


@pytest.mark.ci
@pytest.mark.parametrize(
    ("reported", "version", "expected"),
    [
        ("NOT_COORDINATOR", ADDING, "NOT_ENOUGH_REPLICAS"),
        ("COORDINATOR_LOAD_IN_PROGRESS", ADDING, "NOT_ENOUGH_REPLICAS"),
        ("COORDINATOR_NOT_AVAILABLE", VERIFYING, "NOT_ENOUGH_REPLICAS"),
        ("OPERATION_NOT_ATTEMPTED", VERIFYING, "NOT_ENOUGH_REPLICAS"),
        ("CONCURRENT_TRANSACTIONS", VERIFYING, "NOT_ENOUGH_REPLICAS"),
        ("PRODUCER_FENCED", ADDING, "INVALID_PRODUCER_EPOCH"),
        ("INVALID_PRODUCER_ID_MAPPING", ADDING, "INVALID_PRODUCER_ID_MAPPING"),
        ("TRANSACTION_ABORTABLE", 10, "INVALID_TXN_STATE"),
        ("TRANSACTION_ABORTABLE", 11, "TRANSACTION_ABORTABLE"),
    ],
)
def test_coordinator_error_is_translated_for_the_producer(
    node: Node, client: Client, coordinator: Coordinator, reported: str, version: int, expected: str
) -> None:
    client.send(request(records(), records()), version)
    coordinator.answer(reported, "NONE")
    assert errors(client, version) == [expected, "NONE"]
    assert [node.partition("t", index).log.log_end_offset for index in (0, 1)] == [0, 1]


@pytest.mark.parametrize(
    ("outcome", "expected"),
    [
        (ConnectionFailed("gone"), "NOT_ENOUGH_REPLICAS"),
        (AddPartitionsToTxnResponse(error_code=ErrorCode.CLUSTER_AUTHORIZATION_FAILED), "INVALID_TXN_STATE"),
        (AddPartitionsToTxnResponse(error_code=ErrorCode.NOT_COORDINATOR), "NOT_ENOUGH_REPLICAS"),
        (AddPartitionsToTxnResponse(), "UNKNOWN_SERVER_ERROR"),
    ],
)
def test_response_without_the_partition_rejects_the_batch(
    client: Client, coordinator: Coordinator, outcome: object, expected: str
) -> None:
    client.send(request(records()), VERIFYING)
    coordinator.respond_with(outcome)
    assert errors(client) == [expected]


def test_missing_coordinator_gives_a_retriable_error(node: Node, client: Client) -> None:
    node.topic("t")
    client.send(request(records()), VERIFYING)
    assert errors(client) == ["NOT_ENOUGH_REPLICAS"]


def test_no_batch_overtakes_one_that_was_not_verified(node: Node, client: Client, coordinator: Coordinator) -> None:
    client.feed(frame(request(records(0)), VERIFYING, 1) + frame(request(records(1)), VERIFYING, 2))
    coordinator.answer("COORDINATOR_LOAD_IN_PROGRESS")
    coordinator.answer("NONE")
    assert (errors(client), node.partition("t").log.log_end_offset) == (["NOT_ENOUGH_REPLICAS"] * 2, 0)


def test_adding_is_tried_again_while_the_previous_transaction_ends(node: Node, client: Client, coordinator: Coordinator) -> None:
    client.send(request(records()), ADDING)
    coordinator.answer("CONCURRENT_TRANSACTIONS")
    assert (errors(client), coordinator.waiting) == ([], [])
    node.pass_time(node.config.add_partitions_to_txn_retry_backoff_ms)
    coordinator.answer("NONE")
    assert errors(client, ADDING) == ["NONE"]


def test_retries_of_adding_stop_at_the_time_limit(node: Node, client: Client, coordinator: Coordinator) -> None:
    client.send(request(records()), ADDING)
    for _ in range(6):
        assert errors(client) == []
        coordinator.answer("CONCURRENT_TRANSACTIONS")
        node.pass_time(19)
    assert errors(client, ADDING) == ["CONCURRENT_TRANSACTIONS"]


def test_partition_created_during_the_wait_rejects_the_unverified_batch(
    node: Node, client: Client, coordinator: Coordinator
) -> None:
    both = request(records())
    both.topic_data += request(records(), topic="late").topic_data
    client.send(both, VERIFYING)
    node.topic("late")
    coordinator.answer("NONE")
    (response,) = client.answers((ProduceResponse, VERIFYING))
    assert codes([topic.partition_responses[0] for topic in response.responses]) == ["NONE", "UNKNOWN_TOPIC_OR_PARTITION"]


@pytest.mark.parametrize(
    ("sent", "expected"),
    [
        (request(batch(b"v"), records(), transactional_id=None), ["TRANSACTIONAL_ID_AUTHORIZATION_FAILED"] * 2),
        (request(records(), records(producer_id=8)), ["INVALID_PRODUCER_ID_MAPPING"] * 2),
        (request(records(), records(epoch=1)), ["INVALID_PRODUCER_ID_MAPPING"] * 2),
        (request(records(), topic=TRANSACTION_STATE), ["INVALID_TOPIC_EXCEPTION"]),
        (request(records()[:40]), ["INVALID_RECORD"]),
        (request(records()[:-1]), ["INVALID_RECORD"]),
        (request(records() + records(1)), ["INVALID_RECORD"]),
        # In a message of magic 1, the byte with the flag is part of the timestamp.
        (request(records()[:16] + b"\1" + records()[17:], transactional_id=None), ["INVALID_RECORD"]),
    ],
)
def test_invalid_request_is_rejected_without_asking_the_coordinator(
    node: Node, client: Client, coordinator: Coordinator, sent: ProduceRequest, expected: list[str]
) -> None:
    client.send(sent, ADDING)
    assert (errors(client, ADDING), coordinator.asked, node.partition("t").log.log_end_offset) == (expected, [], 0)


def test_old_epoch_is_rejected_without_asking_the_coordinator(node: Node, client: Client, coordinator: Coordinator) -> None:
    end(node, epoch=1)
    client.send(request(records()), ADDING)
    assert (errors(client, ADDING), coordinator.asked) == (["INVALID_PRODUCER_EPOCH"], [])


def test_control_batch_from_a_client_is_rejected(client: Client, coordinator: Coordinator) -> None:
    client.send(request(records(control=True)), VERIFYING)
    coordinator.answer("NONE")
    assert errors(client) == ["INVALID_RECORD"]


def test_disabling_verification_does_not_disable_adding_partitions(node: Node, client: Client, coordinator: Coordinator) -> None:
    off = AlterableConfig(name="transaction.partition.verification.enable", value="false")
    # Without a name: all brokers.
    altered = node.ask(IncrementalAlterConfigsRequest(resources=[AlterConfigsResource(resource_type=4, configs=[off])]))
    assert codes(altered.responses) == ["NONE"]
    client.send(request(records()), VERIFYING)
    node.pass_time(1)
    assert (errors(client), coordinator.asked) == (["NONE"], [])
    Client(node).send(request(records(producer_id=8)), ADDING)
    assert [transaction.producer_id for transaction in coordinator.asked] == [8]


def test_invalid_acks_are_refused_after_the_verification(node: Node, client: Client, coordinator: Coordinator) -> None:
    client.send(request(records(), acks=2), ADDING)
    coordinator.answer("NONE")
    assert (errors(client, ADDING), node.partition("t").log.log_end_offset) == (["INVALID_REQUIRED_ACKS"], 0)


@pytest.mark.parametrize("version", [VERIFYING, ADDING])
def test_no_batch_overtakes_a_first_one_that_was_refused_before_its_verification(
    node: Node, client: Client, coordinator: Coordinator, version: int
) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(node.partition("t"), "leader", None)
        client.send(request(records(0)), version)
        node.pass_time(1)
    for sequence in (1, 0):
        client.send(request(records(sequence)), version)
        coordinator.answer("NONE")
    client.send(request(records(1)), version)
    node.pass_time(1)
    assert errors(client, version) == ["NOT_LEADER_OR_FOLLOWER"] * 2 + ["NONE"] * 2
