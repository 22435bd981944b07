"""Holds the function calls of a write to many partitions and of an offset commit, counted as in `test_cost_of_a_record`."""

import sys
from collections.abc import Sequence

import pytest
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.server.services import PARTITIONS_AT_ONCE
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.builder import build_batch

from ..server.wire import split_frames
from .machines import Machines
from .test_cost_of_a_record import PRODUCE_VERSION, Client, Cost

pytestmark = pytest.mark.ci
OFFSET_COMMIT_VERSION = 9
PARTITIONS = PARTITIONS_AT_ONCE + 1
REQUESTS = 3
RECORDS = [(b"key", bytes(150))] * 10
OFFSETS = 10


def with_topic(partitions: int, replicas: list[int]) -> Machines:
    """Return brokers with a topic "t", all of whose partitions broker 1 leads."""
    machines = Machines(offsets_topic_replication_factor=str(len(replicas)), offsets_topic_num_partitions="3", **WITHOUT_FSYNC)
    machines.wires.delay_ms_max = 0
    machines.wires.piece = lambda available: available
    machines.start()
    assignments = [CreatableReplicaAssignment(partition_index=index, broker_ids=replicas) for index in range(partitions)]
    topic = CreatableTopic(name="t", num_partitions=-1, replication_factor=-1, assignments=assignments)
    machines.ask(1, CreateTopicsRequest(topics=[topic], timeout_ms=10_000))
    machines.run(2000)
    return machines


def median_cost(machines: Machines, requests: Sequence[Request], version: int) -> Cost:
    client, profiler = Client(machines), sys.getprofile()
    costs = []
    for request in requests:
        send, cost = client.sender(request, version), Cost()
        machines.run(4)
        sys.setprofile(cost.count)
        try:
            send()
            machines.run(0)
        finally:
            sys.setprofile(profiler)
        costs.append(cost)
        assert len(split_frames(client.received)) == len(costs)
    return sorted(costs, key=lambda cost: cost.calls.total())[len(costs) // 2]


def write_to_all(**producer: int) -> ProduceRequest:
    batch = build_batch(RECORDS, 1_700_000_000_000, **producer)
    parts = [PartitionProduceData(index=index, records=batch) for index in range(PARTITIONS)]
    return ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[TopicProduceData(name="t", partition_data=parts)])


@pytest.mark.full
@pytest.mark.parametrize(
    ("replicas", "is_idempotent", "calls_max"),
    [
        pytest.param([1], False, 45, id="one replica"),
        pytest.param([1], True, 58, id="idempotent"),
        pytest.param([1, 2, 3], True, 328, id="idempotent, three replicas"),
    ],
)
def test_the_work_for_each_partition_of_a_write_is_bounded(replicas: list[int], is_idempotent: bool, calls_max: int) -> None:
    machines = with_topic(PARTITIONS, replicas)
    requests = [
        write_to_all(producer_id=7, producer_epoch=0, base_sequence=number * len(RECORDS)) if is_idempotent else write_to_all()
        for number in range(REQUESTS)
    ]
    cost = median_cost(machines, requests, PRODUCE_VERSION)
    assert cost.ports["append"] == PARTITIONS * len(replicas)
    # The loop over records makes calls only where it is not compiled.
    calls = sum(count for name, count in cost.calls.items() if not name.startswith("RecordWalk."))
    assert calls / PARTITIONS <= calls_max, cost.calls


@pytest.mark.parametrize(("replicas", "calls_max"), [([1], 162), ([1, 2, 3], 650)], ids=["one replica", "three replicas"])
def test_the_work_for_a_commit_is_bounded(replicas: list[int], calls_max: int) -> None:
    machines = with_topic(OFFSETS, replicas)
    search = FindCoordinatorRequest(coordinator_keys=["a", "b", "c"])
    machines.ask(1, search)  # The first search creates the topic of the offsets.
    machines.run(2000)
    group = next(found.key for found in machines.ask(1, search).coordinators if found.node_id == 1)
    offsets = [OffsetCommitRequestPartition(partition_index=index, committed_offset=index) for index in range(OFFSETS)]
    commit = OffsetCommitRequest(group_id=group, topics=[OffsetCommitRequestTopic(name="t", partitions=offsets)])
    cost = median_cost(machines, [commit] * REQUESTS, OFFSET_COMMIT_VERSION)
    assert cost.ports["append"] == len(replicas)
    assert cost.calls.total() <= calls_max, cost.calls
