"""Tests the WriteTxnMarkers handler, and what read_committed consumers see before and after a transaction's marker.

From the Fetch tests: `request(wanted(topic, offset))` builds a Fetch, `BY_NAME` is a version that uses topic names, `parts` maps
(topic, partition) to its response, and `values` lists the record values. Isolation level 1 is read_committed.
"""

from typing import Any

import pytest
from tinykraft.metrics import Summary
from tinykraft.node.metrics_page import LATE_TRANSACTION_BUFFER_MS, page_of
from tinykraft.server.services import PARTITIONS_AT_ONCE
from tinykraft_wire.protocol.messages.describe_producers import DescribeProducersRequest, TopicRequest
from tinykraft_wire.protocol.messages.write_txn_markers import WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest

from ...scraped_metrics import ScrapedMetrics
from ..world import Node, batch, codes
from . import test_list_offsets
from .test_fetch import BY_NAME, parts, request, values, wanted


def write(node: Node, value: bytes, producer_id: int = 7, sequence: int = 0, timestamp: int = 1000) -> None:
    """Append a transactional record to partition 0 of t, without asking the transaction coordinator."""
    records = batch(
        value, timestamp=timestamp, producer_id=producer_id, producer_epoch=0, base_sequence=sequence, transactional=True
    )
    node.services.replicas.append(node.partition("t"), records, -1)


def marker(producer_id: int = 7, *indexes: int, topic: str = "t", **fields: Any) -> WritableTxnMarker:
    """Build a marker for these partitions (by default 0). It aborts, unless `transaction_result` is true."""
    topics = [WritableTxnMarkerTopic(name=topic, partition_indexes=list(indexes or (0,)))]
    return WritableTxnMarker(producer_id=producer_id, topics=topics, **fields)


def end(node: Node, *markers: WritableTxnMarker, version: int = 2) -> dict[int, list[str]]:
    """Send the markers, and return the error names of the partitions by producer id."""
    response = node.ask(WriteTxnMarkersRequest(markers=list(markers)), version)
    return {
        result.producer_id: [code for topic in result.topics for code in codes(topic.partitions)] for result in response.markers
    }


@pytest.fixture
def opened(node: Node) -> Node:
    """The node with three records in t-0. The one at offset 1 is in an open transaction of producer 7."""
    node.topic("t", 2)
    node.produce("t", b"before", timestamp=500)
    write(node, b"inside")
    node.produce("t", b"after", timestamp=2000)
    return node


def test_each_partition_gets_its_own_error_code(opened: Node) -> None:
    assert end(opened) == {}
    assert end(opened, marker(7, 0, 1, 2, 0), marker(8, topic="unknown"), marker(-1)) == {
        7: ["NONE", "NONE", "UNKNOWN_TOPIC_OR_PARTITION"],
        8: ["UNKNOWN_TOPIC_OR_PARTITION"],
        -1: ["UNKNOWN_SERVER_ERROR"],
    }
    assert [opened.partition("t", index).last_stable_offset for index in (0, 1)] == [4, 1]


@pytest.mark.parametrize(("version", "expected"), [(1, "NONE"), (2, "INVALID_PRODUCER_EPOCH")])
def test_the_transaction_version_is_sent_from_version_2_on(opened: Node, version: int, expected: str) -> None:
    """With transaction version 2 a marker must raise the producer's epoch.

    This one does not, which shows whether the field arrived.
    """
    assert end(opened, marker(transaction_version=2), version=version) == {7: [expected]}


def test_many_markers_in_one_request_are_all_written(opened: Node) -> None:
    producers = range(PARTITIONS_AT_ONCE + 1)
    assert end(opened, *map(marker, producers)) == {producer_id: ["NONE"] for producer_id in producers}


def test_the_response_waits_for_the_commit(node: Node) -> None:
    node.topic("t", flush_messages="1")
    asked = node.send(WriteTxnMarkersRequest(markers=[marker()]))
    assert (asked.answers, node.partition("t").high_watermark) == ([], 0)
    node.until(lambda: bool(asked.answers))
    assert node.partition("t").high_watermark == 1


def test_producers_are_described_with_their_transactions(opened: Node) -> None:
    def described() -> tuple[int, int]:
        (topic,) = opened.ask(DescribeProducersRequest(topics=[TopicRequest(name="t", partition_indexes=[0])])).topics
        (producer,) = topic.partitions[0].active_producers
        return producer.current_txn_start_offset, producer.coordinator_epoch

    assert described() == (1, -1)
    end(opened, marker(coordinator_epoch=4))
    assert described() == (-1, 4)


@pytest.mark.parametrize(("level", "expected"), [(0, [b"before", b"inside", b"after"]), (1, [b"before"])])
def test_read_committed_ends_at_an_open_transaction(opened: Node, level: int, expected: list[bytes]) -> None:
    found = parts(opened.ask(request(wanted("t", 0), isolation_level=level), BY_NAME))["t", 0]
    assert (values(found), found.last_stable_offset, found.high_watermark) == (expected, 1, 3)


def test_fetch_lists_the_aborted_transactions_that_overlap_its_batches(opened: Node) -> None:
    end(opened, marker())

    def aborted(offset: int, max_bytes: int, level: int = 1) -> list[tuple[int, int]] | None:
        asked = request(wanted("t", offset, max_bytes=max_bytes), isolation_level=level)
        found = parts(opened.ask(asked, BY_NAME))["t", 0].aborted_transactions
        return found and [(transaction.producer_id, transaction.first_offset) for transaction in found]

    assert [aborted(offset, 1) for offset in range(5)] == [[], [(7, 1)], [(7, 1)], [(7, 1)], []]
    assert (aborted(0, 1000), aborted(0, 1000, level=0)) == ([(7, 1)], None)


@pytest.mark.parametrize("min_bytes", [1, 100])
def test_a_fetch_waits_for_the_marker(opened: Node, min_bytes: int) -> None:
    """The marker alone has fewer than 100 bytes."""
    asked = opened.send(request(wanted("t", 1), isolation_level=1, max_wait_ms=60_000, min_bytes=min_bytes), BY_NAME)
    opened.pass_time(100)
    assert asked.answers == []
    end(opened, marker(transaction_result=True))
    opened.pass_time(1)
    assert values(parts(asked.answers[0])["t", 0])[:2] == [b"inside", b"after"]


def test_a_session_reports_a_new_last_stable_offset(opened: Node) -> None:
    write(opened, b"later", producer_id=8)
    session_id = opened.ask(request(wanted("t", 4), isolation_level=1, session_epoch=0), BY_NAME).session_id
    assert parts(opened.ask(request(isolation_level=1, session_id=session_id, session_epoch=1), BY_NAME)) == {}
    end(opened, marker())
    found = parts(opened.ask(request(isolation_level=1, session_id=session_id, session_epoch=2), BY_NAME))["t", 0]
    assert (values(found), found.last_stable_offset) == ([], 3)


@pytest.mark.parametrize(
    # The timestamps -1, -2 and -3 mean latest, earliest and maximum. The other columns are the offsets found, or -1.
    ("timestamp", "uncommitted", "committed"),
    [(-1, 3, 1), (-2, 0, 0), (-3, 2, -1), (0, 0, 0), (600, 1, -1)],
)
def test_list_offsets_with_read_committed_ends_at_the_last_stable_offset(
    opened: Node, timestamp: int, uncommitted: int, committed: int
) -> None:
    asked = test_list_offsets.request(timestamp)
    asked.replica_id = -1
    found = []
    for asked.isolation_level in (0, 1):
        found.append(opened.ask(asked).topics[0].partitions[0].offset)
    assert found == [uncommitted, committed]


def test_metrics_show_the_stable_offset_lag_and_late_transactions(opened: Node) -> None:
    def metrics() -> tuple[float, float]:
        page = ScrapedMetrics(page_of(opened.broker, Summary(), 0).text())
        lag = page["kafka_cluster_partition_laststableoffsetlag{topic=t,partition=0}"]
        return lag, page["kafka_server_replicamanager_partitionswithlatetransactionscount"]

    late_ms = opened.clock.wall_ms() - opened.config.transaction_max_timeout_ms - LATE_TRANSACTION_BUFFER_MS
    write(opened, b"again", sequence=1, timestamp=late_ms)
    assert metrics() == (3, 0)
    opened.pass_time(1)
    assert metrics() == (3, 1)
    end(opened, marker())
    assert metrics() == (0, 0)


def test_a_marker_of_the_unknown_transaction_version_is_refused(node: Node) -> None:
    node.topic("t")
    assert end(node, marker(transaction_version=-1)) == {7: ["INVALID_REQUEST"]}
