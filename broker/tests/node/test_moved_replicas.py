"""Tests of partition reassignment in a simulated cluster: what a new replica holds, and that the old one is deleted.

`reassign(t=None)` cancels a move. `throttle(side, rate, topic)` limits replication to `rate` bytes per second, and None lifts the
limit.
"""

import pytest
from tinykraft.log.transactions import TxnMarker
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.node.monitor import Monitor
from tinykraft.replication.partition import Partition
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup

from ..log.disk import records
from ..scraped_metrics import ScrapedMetrics
from .moving import Moving

pytestmark = pytest.mark.ci


@pytest.fixture
def cluster() -> Moving:
    made = Moving(log_cleaner_backoff_ms="100", log_segment_delete_delay_ms="100", offsets_topic_num_partitions="1")
    made.create("t", (1, 2))
    return made


def directories(cluster: Moving, node_id: int) -> list[str]:
    return [name for name in cluster[node_id].storage.list_directory("/data") if name.startswith("t-")]


def begin_slow_move(cluster: Moving) -> None:
    """Start replacing broker 2 by broker 3, throttled so that the move does not finish."""
    cluster.write(b"v", count=5)
    cluster.throttle("leader", 1, "t")
    cluster.reassign(t=[1, 3])
    cluster.run(600)


def test_a_cancelled_move_leaves_no_log(cluster: Moving) -> None:
    begin_slow_move(cluster)
    assert directories(cluster, 3) == ["t-0"]
    cluster.reassign(t=None)
    assert cluster.produce() is ErrorCode.NONE
    cluster.run(600)
    assert directories(cluster, 3) == []


def test_metrics_distinguish_a_move_from_a_missing_replica(cluster: Moving) -> None:
    monitors = {machine.node_id: Monitor(machine.broker, (machine.host, 9404)) for machine in cluster.up}

    def metric(node_id: int, name: str) -> float:
        return ScrapedMetrics(monitors[node_id].listener.text())[f"kafka_server_{name}"]

    begin_slow_move(cluster)
    assert metric(1, "replicamanager_reassigningpartitions") == 1
    assert metric(1, "replicamanager_underreplicatedpartitions") == 0
    assert cluster.replicas(1).is_under_replicated(("t", 0)), "the cleaner must keep tombstones"
    cluster.throttle("leader", None)
    cluster.run(1000)
    size = cluster.replica(1).log.size_bytes
    assert metric(1, "replicamanager_reassigningpartitions") == metric(1, "replicamanager_isrshrinks_total") == 0
    assert metric(1, "brokertopicmetrics_reassignmentbytesout_total") == size
    assert [metric(node_id, "brokertopicmetrics_reassignmentbytesin_total") for node_id in (2, 3)] == [0, size]
    assert [metric(node_id, "brokertopicmetrics_replicationbytesin_total") for node_id in (2, 3)] == [size, size]
    cluster.move(t=[1, 2, 3])
    assert metric(1, "replicamanager_reassigningpartitions") == 0


def test_a_transaction_stays_open_on_a_new_replica_that_lacks_its_beginning(cluster: Moving) -> None:
    for sequence in range(4):
        cluster.write(b"v", producer_id=7, producer_epoch=0, base_sequence=sequence, transactional=True)
    cluster.run(600)
    cluster.replicas(1).delete_before(cluster.replica(1), 2)
    cluster.move(t=[3])
    moved = cluster.replica(3)
    assert (moved.log.log_start_offset, moved.last_stable_offset, moved.high_watermark) == (2, 2, 4)
    cluster.replicas(3).append_marker(moved, TxnMarker(7, 0, 0, committed=False))
    cluster.run(100)  # The marker counts once it is fsynced.
    assert moved.last_stable_offset == 5
    assert [aborted.producer_id for aborted in moved.log.aborted_among(range(2, 5))] == [7]
    assert directories(cluster, 1) == directories(cluster, 2) == []


def compact_without_second_broker(cluster: Moving, *, is_removed: bool) -> None:
    """Delete a key while broker 2, which has its old value, is stopped, and compact the leader's log several times.

    `is_removed` tells whether broker 2 is also removed from the replicas.
    """
    cluster.configure("t", "cleanup.policy", "compact")
    cluster.configure("t", "min.cleanable.dirty.ratio", 0)
    cluster.write(b"old", key=b"deleted")
    cluster.run(600)
    cluster[2].stop()
    cluster.move(t=[3] if is_removed else [3, 2])
    cluster.write(None, key=b"deleted")
    for _ in range(4):
        cluster.write(b"v")
        cluster.replica(3).log.roll(cluster.time.wall_ms())
        cluster.run(500)


@pytest.mark.parametrize("targets", [[[3, 2]], [[3, 2], [2, 3]]])
def test_a_replica_removed_and_added_while_its_broker_was_down_keeps_no_deleted_key(
    cluster: Moving, targets: list[list[int]]
) -> None:
    cluster.configure("t", "delete.retention.ms", 100)
    compact_without_second_broker(cluster, is_removed=True)
    for target in targets:
        cluster.reassign(t=target)
    cluster.start(2)
    cluster.wait_until_in_sync()
    assert [record.key for record in records(cluster.replica(2).log)] == [b"k"]


def test_a_replica_that_cannot_have_missed_a_tombstone_keeps_its_log(cluster: Moving) -> None:
    cluster.configure("t", "delete.retention.ms", 60_000)
    compact_without_second_broker(cluster, is_removed=False)
    cluster.start(2)
    cluster.wait_until_in_sync()
    assert [record.value for record in records(cluster.replica(2).log)] == [b"old", None, b"v"]


def test_committed_offsets_follow_their_partition_through_new_epochs_and_leaders(cluster: Moving) -> None:
    cluster.ask(1, FindCoordinatorRequest(coordinator_keys=["g"]))
    cluster.run(1000)
    fetch = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id="g", topics=None)])
    for offset, target in enumerate([[1, 2], [1], [1, 3], [1, 2], [3], [1]]):
        partition = OffsetCommitRequestPartition(partition_index=0, committed_offset=offset)
        topic = OffsetCommitRequestTopic(name="t", topic_id=cluster.replica(1).topic_id, partitions=[partition])
        cluster.ask(cluster.partition(CONSUMER_OFFSETS).leader, OffsetCommitRequest(group_id="g", topics=[topic]))
        cluster.move(**{CONSUMER_OFFSETS: target})
        groups = {node_id: cluster.ask(node_id, fetch).groups[0] for node_id in cluster.machines}
        assert groups.pop(cluster.partition(CONSUMER_OFFSETS).leader).topics[0].partitions[0].committed_offset == offset
        assert {group.error_code for group in groups.values()} == {ErrorCode.NOT_COORDINATOR}


def test_a_write_does_not_wait_long_for_a_follower_that_learns_late_of_its_new_leader(cluster: Moving) -> None:
    # Because of this topic, the follower has a fetch waiting at the new leader.
    cluster.create("idle", (2, 3))
    cluster.move(t=[1, 2, 3])
    # Withhold metadata updates from the replicas of broker 3, and deliver them 50 ms late.
    publisher = cluster[3].broker.metadata
    known = publisher.image
    publisher._subscribers.remove(cluster.replicas(3).apply)
    cluster.reassign(t=[2, 3])
    cluster.time.call_at(cluster.time.now_ms + 50, lambda: cluster.replicas(3).apply(known, publisher.image))
    assert cluster.produce(timeout_ms=200) is ErrorCode.NONE


@pytest.mark.full
@pytest.mark.parametrize(
    ("settings", "megabytes"),
    [
        ({}, [1, 4, 1]),
        ({"replica_fetch_max_bytes": str(2**20)}, [1] * 6),
        ({"replica_fetch_response_max_bytes": str(2 * 2**20)}, [1, 2, 2, 1]),
    ],
)
def test_a_move_has_larger_fetches_unless_a_setting_limits_them(
    settings: dict[str, str], megabytes: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Moving(**settings)
    cluster.wires.piece = lambda available: available
    cluster.create("t", (1,))
    cluster.write(bytes(10**6), count=6)
    copied = []
    take_from_leader = Partition.take_from_leader

    def take(partition: Partition, batches: bytes, *offsets: int) -> None:
        if batches:
            copied.append(len(batches) // 10**6)
        take_from_leader(partition, batches, *offsets)

    monkeypatch.setattr(Partition, "take_from_leader", take)
    cluster.move(t=[3])
    assert copied == megabytes


@pytest.mark.parametrize("restarts", [False, True])
def test_a_moved_replica_survives_a_power_cut_right_after_the_move(cluster: Moving, restarts: bool) -> None:
    cluster.configure("t", "segment.ms", 1)
    cluster.run(600)
    for _ in range(3):
        cluster.write(bytes(2000), count=4)
        cluster.run(10)
    cluster[3].storage.fsync_delay_ms = 200
    cluster.reassign(t=[3])
    if restarts:
        cluster.until(lambda: cluster.replica(3).log.log_end_offset == 12)
        cluster[3].kill()
        cluster.start(3)
    cluster.wait_until_moved("t")
    cluster[3].kill("torn")
    cluster.start(3)
    assert (cluster.partition().replicas, cluster.replica(3).log.log_end_offset) == ((3,), 12)


@pytest.mark.full
@pytest.mark.parametrize(
    ("replicas", "minimum", "targets"),
    [((1,), 2, [[2]]), ((1,), 3, [[2, 3]]), ((1, 2), 3, [[1, 3]]), ((1,), 2, [[2], [3]])],
    ids=["one replica", "more replicas", "two replicas", "second target"],
)
def test_a_move_does_not_raise_the_minimum_of_in_sync_replicas(
    cluster: Moving, replicas: tuple[int, ...], minimum: int, targets: list[list[int]]
) -> None:
    """min.insync.replicas is capped at the number of replicas, and replicas that are still being added must not count."""
    cluster.create("u", replicas)
    cluster.configure("u", "min.insync.replicas", minimum)
    cluster.write(b"v", "u", count=5)
    cluster.throttle("leader", 1, "u")
    cluster.run(600)
    for target in targets:
        cluster.reassign(u=target)
    assert cluster.produce("u") is ErrorCode.NONE
    assert (cluster.replica(1, "u").high_watermark, cluster.partition("u").isr) == (6, replicas)


def test_a_move_does_not_lower_the_minimum_of_in_sync_replicas(cluster: Moving) -> None:
    cluster.configure("t", "min.insync.replicas", 2)
    begin_slow_move(cluster)
    cluster[2].stop()
    cluster.until(lambda: cluster.replica(1).leader.isr == (1,))
    assert cluster.produce() is ErrorCode.NOT_ENOUGH_REPLICAS


@pytest.mark.parametrize("side", ["leader", "follower"])
def test_delete_records_does_not_wait_for_a_throttled_move(cluster: Moving, side: str) -> None:
    cluster.write(bytes(1000), count=5)
    cluster.throttle(side, 1, "t")
    cluster.reassign(t=[3])
    cluster.run(600)
    topic = DeleteRecordsTopic(name="t", partitions=[DeleteRecordsPartition(partition_index=0, offset=4)])
    (result,) = cluster.ask(1, DeleteRecordsRequest(topics=[topic], timeout_ms=5000)).topics[0].partitions
    assert (result.error_code, result.low_watermark, cluster.partition().adding) == (ErrorCode.NONE, 4, (3,))
    cluster.throttle(side, None)
    cluster.wait_until_moved("t")
    assert cluster.replica(3).log.log_start_offset == 4
