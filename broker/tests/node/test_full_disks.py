"""Tests of brokers with full disks in a simulated cluster: they hand over leadership, stay readable, and recover.

The reserve is a file that a broker shrinks on a full disk, so that it can still store metadata.
"""

import pytest
from tinykraft.log.disk_reserve import HEADROOM_BYTES, MIN_BYTES, RESERVE_FILE
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState

from .machines import IDS
from .moving import Moving

pytestmark = pytest.mark.ci
RESERVE = f"/data/{RESERVE_FILE}"


@pytest.fixture
def cluster() -> Moving:
    """A cluster with one record in `t`, which broker 1 leads. Preferred leaders are elected every second."""
    made = Moving(leader_imbalance_check_interval_seconds="1")
    made.create("t", IDS)
    assert made.produce() is ErrorCode.NONE
    return made


def fill(cluster: Moving, *node_ids: int, left: int = 0) -> None:
    """Shrink these brokers' disks so that only `left` bytes are free."""
    for node_id in node_ids:
        storage = cluster[node_id].storage
        storage.capacity_bytes = storage.used_bytes + left


def is_full(cluster: Moving, node_id: int) -> bool:
    return cluster[node_id].broker.logs.reserve.is_full


def fill_with_topic(cluster: Moving, node_id: int) -> None:
    """Fill the disk with the only replica of the topic `big`."""
    cluster.create("big", (node_id,))
    cluster.write(bytes(HEADROOM_BYTES // 2), "big", count=4)
    fill(cluster, node_id)
    cluster.until(lambda: is_full(cluster, node_id))


def partition_is_stable(cluster: Moving) -> bool:
    """Return whether the leader, ISR and epochs of `t` stay unchanged for four seconds."""
    before = cluster.partition()
    cluster.run(4000)
    return cluster.partition() == before


def test_a_full_leader_hands_over_and_leads_again_when_it_has_space(cluster: Moving) -> None:
    fill(cluster, 1)
    cluster.until(lambda: cluster.partition().leader != 1)
    assert partition_is_stable(cluster)
    assert (cluster.produce(), cluster.partition().isr) == (ErrorCode.NONE, (2, 3))
    cluster[1].storage.capacity_bytes = None
    cluster.until(lambda: cluster.partition().leader == 1)
    assert (cluster.produce(), cluster.replica(1).high_watermark) == (ErrorCode.NONE, 3)


def test_a_leader_hands_over_when_only_a_large_batch_does_not_fit(cluster: Moving) -> None:
    fill(cluster, 1, left=100_000)
    with pytest.raises(KafkaError, match="no space left"):
        cluster.write(bytes(200_000))
    cluster.until(lambda: cluster.partition().leader != 1)
    assert partition_is_stable(cluster)


def test_a_hand_over_below_the_minimum_hides_no_committed_record(cluster: Moving) -> None:
    """The ISR falls below min.insync.replicas, so the new leader cannot advance its high watermark by itself."""
    cluster.create("pair", (1, 2))
    cluster.configure("pair", "min.insync.replicas", 2)
    cluster.run(600)
    assert cluster.produce("pair") is ErrorCode.NONE
    fill(cluster, 1)
    with pytest.raises(KafkaError, match="no space left"):
        cluster.write(b"v", "pair")
    cluster.until(lambda: cluster.replica(2, "pair").is_leader)
    assert cluster.replica(2, "pair").high_watermark == 1


def test_a_full_replica_is_not_chosen_as_the_next_leader(cluster: Moving) -> None:
    fill(cluster, 2)
    cluster.run(1500)
    fill(cluster, 1)
    cluster.until(lambda: cluster.partition().leader != 1)
    assert (cluster.partition().leader, cluster.produce()) == (3, ErrorCode.NONE)


@pytest.mark.parametrize("left", [0, 10_000])
def test_producers_do_not_wait_for_a_full_follower(cluster: Moving, left: int) -> None:
    fill(cluster, 3, left=left)
    cluster.write(bytes(20_000))
    assert cluster.produce(timeout_ms=2000) is ErrorCode.NONE
    assert cluster.partition().isr == (1, 2)
    assert partition_is_stable(cluster)


def test_the_leader_stays_when_all_disks_are_full(cluster: Moving) -> None:
    fill(cluster, *IDS)
    cluster.run(3000)
    assert partition_is_stable(cluster)
    leader = cluster.partition().leader
    assert (sorted(cluster.partition().isr), cluster.replica(leader).high_watermark) == (list(IDS), 1)
    assert cluster.produce() is ErrorCode.KAFKA_STORAGE_ERROR
    relieved = next(node_id for node_id in IDS if node_id != leader)
    cluster[relieved].storage.capacity_bytes = None
    cluster.until(lambda: cluster.partition().leader == relieved)
    assert cluster.produce() is ErrorCode.NONE


def test_the_only_replica_stays_readable_and_can_be_moved(cluster: Moving) -> None:
    cluster.create("alone", (2,))
    cluster.write(b"v", "alone", count=3)
    fill(cluster, 2)
    cluster.run(2000)
    assert cluster.partition("alone").leader == 2
    assert cluster.replica(2, "alone").read(0, 1000, at_least_one=True)
    cluster.move(alone=[3])
    assert cluster.replica(3, "alone").high_watermark == 3


def test_a_partition_that_is_created_on_a_full_leader_is_handed_over(cluster: Moving) -> None:
    fill(cluster, 2)
    cluster.until(lambda: is_full(cluster, 2))
    cluster.create("new", (2, 3))
    cluster.until(lambda: cluster.partition("new").leader == 3)
    assert cluster.produce("new") is ErrorCode.NONE


@pytest.mark.parametrize("is_controller", [False, True])
def test_deleting_a_topic_frees_a_full_disk_without_the_usual_delay(cluster: Moving, is_controller: bool) -> None:
    node_id = next(node_id for node_id in IDS if (node_id == cluster.controller) == is_controller)
    fill_with_topic(cluster, node_id)
    (result,) = cluster.ask(node_id, DeleteTopicsRequest(topics=[DeleteTopicState(name="big")], timeout_ms=5000)).responses
    assert result.error_code == ErrorCode.NONE
    assert cluster.until(lambda: not is_full(cluster, node_id)) < 3000
    assert cluster[node_id].storage.size(RESERVE) == MIN_BYTES
    cluster.wait_until_in_sync()


def test_retention_frees_a_full_disk_before_its_next_check(cluster: Moving) -> None:
    fill_with_topic(cluster, 2)
    cluster.configure("big", "retention.ms", 1)
    assert cluster.until(lambda: not is_full(cluster, 2)) < 3000


def test_deleting_all_records_frees_the_active_segment_on_a_full_disk(cluster: Moving) -> None:
    fill_with_topic(cluster, 2)
    topic = DeleteRecordsTopic(name="big", partitions=[DeleteRecordsPartition(partition_index=0, offset=4)])
    cluster.ask(2, DeleteRecordsRequest(topics=[topic], timeout_ms=5000))
    assert cluster.until(lambda: not is_full(cluster, 2)) < 3000
    assert cluster.produce("big") is ErrorCode.NONE


def test_delete_records_reaches_a_full_follower_that_lags(cluster: Moving) -> None:
    fill(cluster, 3)
    assert cluster.produce() is ErrorCode.NONE
    topic = DeleteRecordsTopic(name="t", partitions=[DeleteRecordsPartition(partition_index=0, offset=1)])
    (result,) = cluster.ask(1, DeleteRecordsRequest(topics=[topic], timeout_ms=5000)).topics[0].partitions
    assert (result.error_code, cluster.replica(3).log.log_start_offset) == (ErrorCode.NONE, 1)


@pytest.mark.parametrize("is_clean", [False, True])
def test_a_cluster_restarts_on_full_disks(cluster: Moving, is_clean: bool) -> None:
    fill(cluster, *IDS)
    cluster.until(lambda: all(is_full(cluster, node_id) for node_id in IDS))
    for machine in cluster.up:
        machine.stop() if is_clean else machine.kill()
    cluster.start()
    assert [machine.broker.logs.clean for machine in cluster.up] == [is_clean] * 3
    cluster.until(lambda: (leader := cluster.partition().leader) > 0 and cluster.replica(leader).high_watermark == 1)


def test_a_broker_without_a_reserve_starts_on_a_full_disk_and_serves_when_it_has_space(cluster: Moving) -> None:
    cluster.write(bytes(5000), count=3)
    cluster.run(600)
    cluster[2].kill()
    cluster[2].storage.remove(RESERVE)
    fill(cluster, 2)
    cluster[2].start()
    cluster.run(2000)
    cluster[2].storage.capacity_bytes = None
    cluster.until(lambda: cluster[2].ready)
    cluster.wait_until_in_sync()
    assert cluster[2].fatal == []


@pytest.mark.parametrize("has_only_replica", [False, True])
def test_a_broker_that_cannot_store_metadata_is_fenced_unless_a_partition_needs_it(has_only_replica: bool) -> None:
    cluster = Moving()
    node_id, other = (node_id for node_id in IDS if node_id != cluster.controller)
    cluster.create("t", (node_id,) if has_only_replica else (node_id, other))
    cluster.run(600)
    cluster[node_id].storage.remove(RESERVE)
    fill(cluster, node_id)
    cluster.run(5000)
    assert cluster[other].broker.metadata.image.brokers[node_id].fenced is not has_only_replica
    assert cluster.partition().leader == (node_id if has_only_replica else other)
    cluster[node_id].storage.capacity_bytes = None
    cluster.wait_until_in_sync()


@pytest.mark.full
def test_the_reserve_grows_with_the_stored_records(cluster: Moving, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tinykraft.log.disk_reserve.RESERVE_SHARE", 1)  # Make the reserve as large as the stored records.
    cluster.create("big", (2,))
    cluster.write(bytes(MIN_BYTES // 2), "big", count=5)
    cluster.run(5000)
    cluster.until(lambda: cluster[2].storage.size(RESERVE) > 2.5 * MIN_BYTES)
    assert cluster[1].storage.size(RESERVE) == MIN_BYTES
