"""Tests the transaction coordinator's handlers on a broker without sockets: versions, describing, listing and errors."""

from dataclasses import replace
from typing import Any

import pytest
from tinykraft.coordinator.runtime import partition_of
from tinykraft.node.monitor import Monitor
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from tinykraft_wire.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from tinykraft_wire.protocol.messages.describe_transactions import DescribeTransactionsRequest
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest

from ...scraped_metrics import ScrapedMetrics
from ..world import Node, codes

TOPIC = "__transaction_state"


@pytest.fixture
def node() -> Node:
    """A broker that coordinates every transactional id, and has a topic t with two partitions."""
    node = Node(transaction_state_log_num_partitions="3")
    node.topic("t", 2)
    first = node.ask(FindCoordinatorRequest(key="a", key_type=1), 3)
    assert first.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE
    # Wait until the coordinator has loaded all three partitions of its topic.
    node.until(lambda: len(node.services.transactions.runtime.machines) == 3)
    return node


def init(node: Node, name: str, timeout_ms: int = 60_000) -> dict[str, Any]:
    """Initialise a producer with this transactional id, and return the fields by which later requests name it."""
    response = node.ask(InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=timeout_ms))
    assert response.error_code == ErrorCode.NONE
    return {"transactional_id": name, "producer_id": response.producer_id, "producer_epoch": response.producer_epoch}


def topics_of(partitions: dict[str, list[int]]) -> list[AddPartitionsToTxnTopic]:
    return [AddPartitionsToTxnTopic(name=name, partitions=indexes) for name, indexes in partitions.items()]


def errors_of(results: list[Any]) -> list[str]:
    return [ErrorCode(result.partition_error_code).name for topic in results for result in topic.results_by_partition]


def add(node: Node, producer: dict[str, Any], version: int = 3, **partitions: list[int]) -> list[str]:
    """Add partitions (`topic=[indexes]`) to the producer's transaction, and return their error names."""
    fields = {f"v3_and_below_{name}": value for name, value in (producer | {"topics": topics_of(partitions)}).items()}
    return errors_of(node.ask(AddPartitionsToTxnRequest(**fields), version).results_by_topic_v3_and_below)


def describe(node: Node, *names: str) -> list[Any]:
    return list(node.ask(DescribeTransactionsRequest(transactional_ids=list(names))).transaction_states)


def listed(node: Node, **filters: Any) -> list[str]:
    response = node.ask(ListTransactionsRequest(**filters))
    assert response.error_code == ErrorCode.NONE
    return sorted(state.transactional_id for state in response.transaction_states)


def test_transaction_state_topic_has_kafkas_settings(node: Node) -> None:
    found = node.ask(FindCoordinatorRequest(key="a", key_type=1), 3)
    assert (found.error_code, found.node_id, found.host) == (0, 1, "broker.example")
    assert node.services.metadata.image.config(2, TOPIC) == {  # resource type 2 is a topic
        "cleanup.policy": "compact",
        "compression.type": "uncompressed",
        "min.insync.replicas": "1",
        "segment.bytes": "104857600",
        "unclean.leader.election.enable": "false",
    }


@pytest.mark.parametrize(
    ("name", "timeout_ms", "error"),
    [
        ("a", 0, "INVALID_TRANSACTION_TIMEOUT"),
        ("a", 900_001, "INVALID_TRANSACTION_TIMEOUT"),
        ("a", 900_000, "NONE"),
        pytest.param("a" * 32767, 1, "NONE", id="longest"),
    ],
)
def test_init_producer_id_checks_the_timeout_and_accepts_the_longest_id(
    node: Node, name: str, timeout_ms: int, error: str
) -> None:
    assert codes([node.ask(InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=timeout_ms))]) == [error]


def test_old_versions_get_invalid_producer_epoch_when_fenced(node: Node) -> None:
    old = init(node, "a")
    init(node, "a")
    expected = ["INVALID_PRODUCER_EPOCH", "PRODUCER_FENCED"]
    assert codes([node.ask(InitProducerIdRequest(transaction_timeout_ms=1, **old), version) for version in (3, 4)]) == expected
    assert codes([node.ask(AddOffsetsToTxnRequest(group_id="g", **old), version) for version in (1, 2)]) == expected
    assert codes([node.ask(EndTxnRequest(**old), version) for version in (1, 2)]) == expected
    assert add(node, old, 1, t=[0]) + add(node, old, 2, t=[0]) == expected


def test_a_transaction_gets_all_partitions_or_none(node: Node) -> None:
    errors = add(node, init(node, "a"), t=[0, 2], missing=[0], **{TOPIC: [0]})
    assert errors == ["OPERATION_NOT_ATTEMPTED", *["UNKNOWN_TOPIC_OR_PARTITION"] * 2, "TOPIC_AUTHORIZATION_FAILED"]
    assert describe(node, "a")[0].transaction_state == "Empty"


def test_a_leader_adds_and_verifies_for_many_transactions_at_once(node: Node) -> None:
    producers = [init(node, f"id-{number}") for number in range(25)]
    add(node, producers[0], t=[1])
    topics = topics_of({"t": [0, 1]})
    asked = [AddPartitionsToTxnTransaction(topics=topics, verify_only=fields is producers[0], **fields) for fields in producers]
    asked.append(AddPartitionsToTxnTransaction(transactional_id="", topics=topics))
    response = node.ask(AddPartitionsToTxnRequest(transactions=asked))
    results = {result.transactional_id: errors_of(result.topic_results) for result in response.results_by_transaction}
    assert (results.pop("id-0"), results.pop("")) == (["TRANSACTION_ABORTABLE", "NONE"], ["INVALID_REQUEST"] * 2)
    assert list(results.values()) == [["NONE", "NONE"]] * 24
    assert node.ask(AddPartitionsToTxnRequest()).results_by_transaction == []


def test_a_verification_answers_once_for_each_partition(node: Node) -> None:
    asked = AddPartitionsToTxnTransaction(topics=topics_of({"t": [0, 0], "u": []}), verify_only=True, **init(node, "a"))
    (result,) = node.ask(AddPartitionsToTxnRequest(transactions=[asked])).results_by_transaction
    assert [(topic.name, len(topic.results_by_partition)) for topic in result.topic_results] == [("t", 1)]


def test_a_transaction_is_described_from_its_start_to_its_markers(node: Node) -> None:
    producer, started_ms = init(node, "a"), node.clock.wall_ms()
    add(node, producer, t=[1, 0])
    node.ask(AddOffsetsToTxnRequest(group_id="g", **producer))
    ongoing, *others = describe(node, "a", "b", "")
    assert codes(others) == ["TRANSACTIONAL_ID_NOT_FOUND", "INVALID_REQUEST"]
    assert (ongoing.transaction_state, ongoing.transaction_timeout_ms) == ("Ongoing", 60_000)
    assert (ongoing.producer_id, ongoing.transaction_start_time_ms) == (producer["producer_id"], started_ms)
    assert [(topic.topic, topic.partitions) for topic in ongoing.topics] == [
        ("__consumer_offsets", [partition_of("g", 5)]),
        ("t", [0, 1]),
    ]
    assert node.ask(EndTxnRequest(committed=True, **producer)).producer_epoch == 1
    node.pass_time(0)
    (complete,) = describe(node, "a")
    assert (complete.transaction_state, complete.producer_epoch, complete.topics) == ("CompleteCommit", 1, [])
    assert [node.partition("t", index).high_watermark for index in (0, 1)] == [1, 1]
    assert len(describe(node, *["a", "b"] * 1000)) == 2, "repeated ids do not multiply the response"


def test_list_contains_the_transactions_that_match_all_filters(node: Node) -> None:
    old, young, idle = init(node, "orders-1"), init(node, "orders-2"), init(node, "idle")
    add(node, old, t=[0])
    node.pass_time(100)
    add(node, young, t=[0])
    assert listed(node) == listed(node, transactional_id_pattern="") == ["idle", "orders-1", "orders-2"]
    assert (
        listed(node, state_filters=["Ongoing", "Dead"])
        == listed(node, transactional_id_pattern=r"orders-\d")
        == ["orders-1", "orders-2"]
    )
    assert listed(node, transactional_id_pattern="orders") == listed(node, state_filters=["ongoing"]) == []
    assert listed(node, producer_id_filters=[idle["producer_id"], 999]) == ["idle"]
    assert [listed(node, state_filters=["Ongoing"], duration_filter=ms) for ms in (99, 100)] == [["orders-1"], []]
    assert node.ask(ListTransactionsRequest(state_filters=["Empty", "Open", "Open"])).unknown_state_filters == ["Open"]


def test_a_bad_pattern_is_refused_and_the_log_says_why(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    assert codes([node.ask(ListTransactionsRequest(transactional_id_pattern="(a"))]) == ["INVALID_REGULAR_EXPRESSION"]
    assert "a ) is missing, at position 2" in caplog.text


def test_list_fails_while_a_coordinator_partition_is_not_loaded(node: Node) -> None:
    node.services.transactions.runtime.on_resigned(partition_of("a", 3))
    assert codes([node.ask(ListTransactionsRequest()), *describe(node, "a")]) == [
        "COORDINATOR_LOAD_IN_PROGRESS",
        "NOT_COORDINATOR",
    ]


def test_transactional_ids_are_rejected_while_a_broker_lacks_support(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    image = node.services.metadata.image
    older = replace(image.brokers[1], broker_id=2, features=())
    node.services.metadata.image = replace(image, features={}, brokers={**image.brokers, 2: older})
    found = node.ask(FindCoordinatorRequest(key="a", key_type=1), 3)
    begun = node.ask(InitProducerIdRequest(transactional_id="a", transaction_timeout_ms=1))
    assert codes([found, begun]) == ["TRANSACTIONAL_ID_AUTHORIZATION_FAILED"] * 2
    assert "broker 2 has no transactions" in found.error_message
    assert caplog.messages == [f"refused client 'test' at 127.0.0.1: {found.error_message}"]


def test_the_metrics_count_each_outcome(node: Node) -> None:
    committed, late, open_one = init(node, "a"), init(node, "b", timeout_ms=1000), init(node, "c")
    for producer in (committed, late, open_one):
        add(node, producer, t=[0])
    node.ask(EndTxnRequest(committed=True, **committed))
    node.pass_time(11_000)
    metrics = ScrapedMetrics(Monitor(node.broker, ("127.0.0.1", 9404)).listener.text())
    # These are the ends of metric names that begin with `tinykraft_transaction`, such as `tinykraft_transactional_ids`.
    names = ["al_ids", "s_open{state=ongoing}", "s_open{state=prepared}", "s_total{outcome=commit}", "s_total{outcome=abort}"]
    assert [metrics[f"tinykraft_transaction{name}"] for name in (*names, "_timeouts_total")] == [3, 1, 0, 1, 1, 1]
