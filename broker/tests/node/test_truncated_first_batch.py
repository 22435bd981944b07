"""Tests that a producer's second batch does not take the place of its first, which a truncation has removed from the leader."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest
from tinykraft_wire.protocol.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    TopicProduceData,
)
from tinykraft_wire.record.builder import build_batch

from .machines import IDS, Machines

pytestmark = pytest.mark.ci


def test_a_leader_that_returns_waits_for_the_batch_that_it_has_lost() -> None:
    machines = Machines()
    machines.start()
    leader, *followers = sorted(IDS, key=lambda node_id: node_id == machines.controller)
    machines.create(replicas=(leader, *followers))
    assert machines.produce() is ErrorCode.NONE
    partition = machines[leader].broker.services.replicas.find("t", 0)

    def send(sequence: int) -> PartitionProduceResponse:
        batch = build_batch([(b"k", b"v")], 1_700_000_000_000, producer_id=7, producer_epoch=0, base_sequence=sequence)
        topic = TopicProduceData(topic_id=partition.topic_id, partition_data=[PartitionProduceData(index=0, records=batch)])
        response = machines.ask(leader, ProduceRequest(acks=-1, timeout_ms=100, topic_data=[topic]))
        return response.responses[0].partition_responses[0]

    for follower in followers:
        machines.wires.part(machines[leader].host, machines[follower].host)
        machines.wires.part(machines[follower].host, machines[leader].host)
    assert send(0).error_code == ErrorCode.REQUEST_TIMED_OUT
    machines.until(lambda: machines.partition().leader in followers)
    for follower in followers:  # The batch must not arrive late.
        machines.wires.cut_connections(machines[leader].host, machines[follower].host)
        machines.wires.cut_connections(machines[follower].host, machines[leader].host)
    machines.wires.heal()
    machines.wait_until_in_sync()
    machines.ask(followers[0], ElectLeadersRequest(topic_partitions=None, timeout_ms=10_000))
    machines.until(lambda: partition.is_leader)
    assert partition.log.log_end_offset == 1
    early = send(1)
    assert early.error_code == ErrorCode.NOT_ENOUGH_REPLICAS
    assert "sequence number 0 failed with REQUEST_TIMED_OUT" in early.error_message
    assert [send(0).base_offset, send(1).base_offset] == [1, 2]
