"""Tests of consumers that fetch from the replica in their own rack (KIP-392), in a simulated cluster.

Broker n is in the rack `r<n>`. `throttle("leader", 1, "t")` limits replication to 1 byte per second, which keeps a new replica
out of the ISR.
"""

from typing import Any

import pytest
from tinykraft.config.definitions import RACK_AWARE_SELECTOR
from tinykraft.log.transactions import TxnMarker
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    PartitionData,
    ReplicaState,
)
from tinykraft_wire.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic

from .moving import Moving

pytestmark = pytest.mark.ci


def with_a_record(**settings: str) -> Moving:
    """Return a cluster in which `t` has one committed record, the leader 1 and the follower 2."""
    made = Moving(**settings)
    made.create("t", (1, 2))
    assert made.produce() is ErrorCode.NONE
    made.run(600)
    return made


@pytest.fixture
def cluster() -> Moving:
    return with_a_record(replica_selector_class=RACK_AWARE_SELECTOR)


def fetch(cluster: Moving, node_id: int, rack: str, offset: int = 0, *, epoch: int = -1, **fields: int) -> PartitionData:
    """Fetch `t` from this broker as a consumer in `rack`."""
    partition = FetchPartition(partition=0, fetch_offset=offset, current_leader_epoch=epoch, partition_max_bytes=10_000)
    topic = FetchTopic(topic_id=cluster.replica(1).topic_id, partitions=[partition])
    return cluster.ask(node_id, FetchRequest(rack_id=rack, min_bytes=1, topics=[topic], **fields)).responses[0].partitions[0]


def test_only_the_leader_redirects_and_does_so_at_once(cluster: Moving) -> None:
    began_ms = cluster.time.now_ms
    data = fetch(cluster, 1, "r2", max_wait_ms=5000)
    assert (data.preferred_read_replica, len(data.records), data.high_watermark) == (2, 0, 1)
    assert cluster.time.now_ms - began_ms < 100
    for node_id, rack in [(1, "r1"), (1, "r3"), (1, ""), (2, "r2"), (2, "r1")]:
        data = fetch(cluster, node_id, rack)
        assert (data.preferred_read_replica, bool(data.records)) == (-1, True)
    assert fetch(cluster, 1, "r2", 2).error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    assert fetch(cluster, 2, "r2", epoch=1).error_code == ErrorCode.UNKNOWN_LEADER_EPOCH


def test_nobody_is_redirected_without_a_selector() -> None:
    cluster = with_a_record()
    assert fetch(cluster, 1, "r2").records
    assert fetch(cluster, 2, "r2").records
    assert fetch(cluster, 2, "", epoch=0).records
    assert fetch(cluster, 2, "").error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_a_session_tells_a_follower_the_high_watermark_again_after_a_leader_epoch_change() -> None:
    cluster = with_a_record()

    def ask(epoch: int, **session: int) -> FetchResponse:
        partition = FetchPartition(partition=0, fetch_offset=1, current_leader_epoch=epoch, partition_max_bytes=10_000)
        topic = FetchTopic(topic_id=cluster.replica(1).topic_id, partitions=[partition])
        return cluster.ask(1, FetchRequest(replica_state=ReplicaState(replica_id=2), topics=[topic], **session))

    session_id = ask(-1, session_epoch=0).session_id
    assert ask(-1, session_id=session_id, session_epoch=1).responses == []
    assert ask(0, session_id=session_id, session_epoch=2).responses[0].partitions[0].high_watermark == 1


def test_a_replica_outside_the_isr_is_not_named_and_does_not_serve(cluster: Moving) -> None:
    cluster.throttle("leader", 1, "t")
    cluster.reassign(t=[1, 2, 3])
    cluster.run(1000)
    assert cluster.replica(3).log.log_end_offset == 1
    assert fetch(cluster, 1, "r3").preferred_read_replica == -1
    assert fetch(cluster, 3, "r3").error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_a_debugging_tool_reads_every_replica_and_gets_its_log_end() -> None:
    cluster = with_a_record()
    cluster.throttle("leader", 1, "t")
    cluster.reassign(t=[1, 2, 3])
    cluster.run(1000)
    assert not cluster.replica(3).is_in_isr

    def log_end(node_id: int, replica_id: int) -> tuple[int, int]:
        topic = ListOffsetsTopic(name="t", partitions=[ListOffsetsPartition(partition_index=0, timestamp=-1)])
        (found,) = cluster.ask(node_id, ListOffsetsRequest(replica_id=replica_id, topics=[topic])).topics[0].partitions
        return found.error_code, found.offset

    # Kafka's replica id for debugging tools; -1 is an ordinary consumer.
    debugging: dict[str, Any] = {"replica_state": ReplicaState(replica_id=-2)}
    for node_id in (1, 2, 3):
        assert fetch(cluster, node_id, "", **debugging).records
        assert fetch(cluster, node_id, "", epoch=9, **debugging).error_code == ErrorCode.UNKNOWN_LEADER_EPOCH
        assert log_end(node_id, -2) == (ErrorCode.NONE, 1)
    assert log_end(2, -1) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, -1)


def test_a_consumer_that_waits_at_a_follower_gets_a_record_as_soon_as_it_is_committed(cluster: Moving) -> None:
    written_ms = cluster.time.now_ms + 100
    cluster.time.call_at(written_ms, lambda: cluster.write(b"v"))
    assert fetch(cluster, 2, "r2", 1, max_wait_ms=5000).records
    assert cluster.time.now_ms - written_ms < 50


def test_a_follower_serves_nothing_above_its_high_watermark(cluster: Moving) -> None:
    cluster.move(t=[1, 2, 3])
    cluster[3].network.pause()  # An ISR member stops fetching, so the high watermark stays at 1.
    cluster.write(b"v", count=2)
    cluster.until(lambda: cluster.replica(2).log.log_end_offset == 3)
    for offset in (1, 2, 3):
        data = fetch(cluster, 2, "r2", offset)
        assert (data.error_code, len(data.records), data.high_watermark) == (0, 0, 1)
    assert fetch(cluster, 2, "r2", 4).error_code == ErrorCode.OFFSET_OUT_OF_RANGE


def test_a_follower_hides_open_transactions_and_names_aborted_ones(cluster: Moving) -> None:
    cluster.write(b"v", producer_id=7, producer_epoch=0, base_sequence=0, transactional=True)
    data = fetch(cluster, 2, "r2", 1, isolation_level=1, max_wait_ms=100)  # read_committed
    assert (len(data.records), data.last_stable_offset, data.high_watermark) == (0, 1, 2)
    # Abort the transaction of producer 7.
    cluster.replicas(1).append_marker(cluster.replica(1), TxnMarker(7, 0, 0, committed=False))
    data = fetch(cluster, 2, "r2", 1, isolation_level=1, max_wait_ms=100)
    assert [(aborted.producer_id, aborted.first_offset) for aborted in data.aborted_transactions] == [(7, 1)]
