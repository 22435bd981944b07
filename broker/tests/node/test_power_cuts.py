"""Tests that with default settings, whatever a response has acknowledged survives a power cut of all nodes right after it.

The disks are slow, so a response that does not wait for its fsync arrives while that is still running.
"""

from typing import Any

import pytest
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.metadata.topic_names import INTERNAL
from tinykraft.replication.partition import Partition
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages import (
    add_partitions_to_txn,
    delete_records,
    offset_commit,
    offset_delete,
    produce,
)
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from tinykraft_wire.record.builder import build_batch

from .machines import IDS, Machines

pytestmark = pytest.mark.ci
SLOW_MS = 200
GROUP, TRANSACTION = 0, 1  # The key types of FindCoordinator.
NOW_MS = 1_700_000_000_000


@pytest.fixture(params=[(1,), IDS], ids=["one replica", "three replicas"])
def cluster(request: pytest.FixtureRequest) -> Machines:
    """A cluster with the new, empty topic `t`, which node 1 leads."""
    replicas = str(len(request.param))
    machines = Machines(
        offsets_topic_replication_factor=replicas,
        transaction_state_log_replication_factor=replicas,
        transaction_state_log_num_partitions="1",
        group_initial_rebalance_delay_ms="0",
    )
    machines.start()
    machines.create(replicas=request.param)
    slow_down(machines)
    return machines


def slow_down(machines: Machines) -> None:
    for machine in machines.up:
        machine.storage.fsync_delay_ms = SLOW_MS


def cut_power(machines: Machines) -> None:
    """Cut the power of all nodes, and start them again."""
    for machine in machines.up:
        machine.kill("torn")
        machine.storage.fsync_delay_ms = 1
    machines.start()
    machines.until(lambda: machines.partition().leader >= 0)
    machines.wait_until_in_sync()


def replicas_of(machines: Machines, *topics: str) -> list[Partition]:
    partitions = [partition for machine in machines.up for partition in machine.broker.services.replicas.partitions.values()]
    return [partition for partition in partitions if partition.topic in topics]


def end_offsets(machines: Machines, *topics: str) -> dict[str, int]:
    """Return the end of each partition's longest replica."""
    replicas = sorted(replicas_of(machines, *topics), key=lambda partition: partition.log.log_end_offset)
    return {repr(partition): partition.log.log_end_offset for partition in replicas}


def send(machines: Machines, batch: bytes, acks: int) -> Any:
    data = produce.PartitionProduceData(index=0, records=batch)
    topic = produce.TopicProduceData(topic_id=machines[1].broker.metadata.image.topics["t"].topic_id, partition_data=[data])
    return produce.ProduceRequest(acks=acks, timeout_ms=20_000, topic_data=[topic])


def coordinator(machines: Machines, key: str, key_type: int) -> int:
    """Wait until the key's coordinator has loaded its log, and return its node id."""
    request = FindCoordinatorRequest(key_type=key_type, coordinator_keys=[key])
    while (found := machines.ask(1, request).coordinators[0]).error_code:
        machines.run(500)
    machines.run(5000)
    return found.node_id


def ask_and_expect_on_disk(machines: Machines, node_id: int, request: Request) -> Any:
    """Send a request that changes a coordinator's state. At the response, all replicas must have fsynced its records."""
    before = end_offsets(machines, *INTERNAL)
    response = machines.ask(node_id, request)
    after = end_offsets(machines, *INTERNAL)
    assert after != before, response
    for partition in replicas_of(machines, *INTERNAL):
        assert partition.log.persisted_end_offset == after[repr(partition)], type(request).__name__
    return response


@pytest.mark.full
@pytest.mark.parametrize("acks", [1, -1])
def test_first_record_of_a_new_partition_survives(cluster: Machines, acks: int) -> None:
    assert cluster.produce(acks=acks) is ErrorCode.NONE
    cut_power(cluster)
    assert {partition.log.log_end_offset for partition in replicas_of(cluster, "t")} == {1}


@pytest.mark.parametrize("acks", [1, -1])
def test_duplicate_waits_for_the_fsync_of_its_original(cluster: Machines, acks: int) -> None:
    batch = build_batch([(b"k", b"v")], NOW_MS, producer_id=7, producer_epoch=0, base_sequence=0)
    hasty = send(cluster, batch, acks)
    hasty.timeout_ms = 1
    assert cluster.ask(1, hasty).responses[0].partition_responses[0].error_code == ErrorCode.REQUEST_TIMED_OUT
    result = cluster.ask(1, send(cluster, batch, acks)).responses[0].partition_responses[0]
    assert (result.error_code, result.base_offset) == (ErrorCode.NONE, 0)
    assert cluster[1].broker.services.replicas.find("t", 0).log.persisted_end_offset == 1


def test_readers_see_only_what_every_replica_has_fsynced(cluster: Machines) -> None:
    assert cluster.produce(acks=1, timeout_ms=1) is ErrorCode.REQUEST_TIMED_OUT
    replicas = replicas_of(cluster, "t")
    cluster.until(lambda: any(partition.high_watermark for partition in replicas))
    assert {partition.log.persisted_end_offset for partition in replicas} == {1}


@pytest.mark.full
@pytest.mark.parametrize("acks", [1, -1])
def test_record_whose_fsync_fails_is_not_acknowledged(cluster: Machines, acks: int) -> None:
    assert cluster.produce() is ErrorCode.NONE
    partition = cluster[1].broker.services.replicas.find("t", 0)
    cluster[1].storage.fail_fsync = True
    response = cluster.ask(1, send(cluster, build_batch([(b"k", b"v")], NOW_MS), acks))
    assert not isinstance(response, produce.ProduceResponse) or response.responses[0].partition_responses[0].error_code
    assert cluster[1].fatal
    assert partition.high_watermark == 1


@pytest.mark.full
@pytest.mark.parametrize("offset", [2, 3], ids=["within a segment", "all segments"])
def test_deleted_records_stay_deleted(cluster: Machines, offset: int) -> None:
    for _ in range(3):
        assert cluster.produce() is ErrorCode.NONE
    partition = delete_records.DeleteRecordsPartition(partition_index=0, offset=offset)
    topic = delete_records.DeleteRecordsTopic(name="t", partitions=[partition])
    response = cluster.ask(1, delete_records.DeleteRecordsRequest(topics=[topic], timeout_ms=10_000))
    assert response.topics[0].partitions[0].error_code == ErrorCode.NONE
    cut_power(cluster)
    assert {partition.log.log_start_offset for partition in replicas_of(cluster, "t")} == {offset}


def test_offsets_and_their_deletion_are_on_disk_at_the_response(cluster: Machines) -> None:
    node_id = coordinator(cluster, "g", GROUP)
    offset = offset_commit.OffsetCommitRequestPartition(partition_index=0, committed_offset=5)
    topic_id = cluster[1].broker.metadata.image.topics["t"].topic_id
    committed = offset_commit.OffsetCommitRequestTopic(topic_id=topic_id, partitions=[offset])
    commit = offset_commit.OffsetCommitRequest(group_id="g", topics=[committed])
    deleted = offset_delete.OffsetDeleteRequestTopic(name="t", partitions=[offset_delete.OffsetDeleteRequestPartition()])
    delete = offset_delete.OffsetDeleteRequest(group_id="g", topics=[deleted])
    for request in (commit, delete, commit, DeleteGroupsRequest(groups_names=["g"])):
        ask_and_expect_on_disk(cluster, node_id, request)


def test_assignment_of_a_group_is_on_disk_at_the_response(cluster: Machines) -> None:
    node_id = coordinator(cluster, "g", GROUP)
    protocols = [JoinGroupRequestProtocol(name="range", metadata=b"")]
    join = JoinGroupRequest(
        group_id="g", session_timeout_ms=30_000, rebalance_timeout_ms=30_000, protocol_type="other", protocols=protocols
    )
    member_id = join.member_id = cluster.ask(node_id, join).member_id
    sync = SyncGroupRequest(
        group_id="g",
        generation_id=cluster.ask(node_id, join).generation_id,
        member_id=member_id,
        protocol_type="other",
        protocol_name="range",
        assignments=[SyncGroupRequestAssignment(member_id=member_id, assignment=b"all")],
    )
    assert ask_and_expect_on_disk(cluster, node_id, sync).assignment == b"all"


@pytest.mark.full
def test_committed_transaction_is_completed_after_the_cut(cluster: Machines) -> None:
    node_id = coordinator(cluster, "x", TRANSACTION)
    cluster.ask(node_id, InitProducerIdRequest(transactional_id=None))  # The broker needs a block of producer ids first.
    cluster.run(2000)
    producer = ask_and_expect_on_disk(
        cluster, node_id, InitProducerIdRequest(transactional_id="x", transaction_timeout_ms=60_000)
    )
    identity = {"producer_id": producer.producer_id, "producer_epoch": producer.producer_epoch}
    topics = [add_partitions_to_txn.AddPartitionsToTxnTopic(name="t", partitions=[0])]
    added = add_partitions_to_txn.AddPartitionsToTxnTransaction(transactional_id="x", topics=topics, **identity)
    ask_and_expect_on_disk(cluster, node_id, add_partitions_to_txn.AddPartitionsToTxnRequest(transactions=[added]))
    request = send(cluster, build_batch([(b"k", b"v")], NOW_MS, base_sequence=0, transactional=True, **identity), -1)
    request.transactional_id = "x"
    assert cluster.ask(1, request).responses[0].partition_responses[0].error_code == ErrorCode.NONE
    ended = ask_and_expect_on_disk(cluster, node_id, EndTxnRequest(transactional_id="x", committed=True, **identity))
    assert ended.error_code == ErrorCode.NONE
    cut_power(cluster)
    cluster.until(lambda: all(partition.last_stable_offset >= 2 for partition in replicas_of(cluster, "t")))
    assert not any(segment.aborted for partition in replicas_of(cluster, "t") for segment in partition.log.segments)


def test_directory_that_was_written_without_fsync_is_durable_from_the_next_start_on() -> None:
    machines = Machines()
    machines.settings = WITHOUT_FSYNC
    machines.start()
    machines.create()
    assert machines.produce() is ErrorCode.NONE
    assert {partition.log.persisted_end_offset for partition in replicas_of(machines, "t")} == {0}
    for machine in machines.up:
        machine.kill()
    machines.settings = {}
    machines.start()
    machines.wait_until_in_sync()
    slow_down(machines)
    assert machines.produce() is ErrorCode.NONE
    cut_power(machines)
    assert {partition.log.log_end_offset for partition in replicas_of(machines, "t")} == {2}
