"""Tests that an acknowledged transaction commit reaches its partition even if the coordinator or the leader dies at once.

`Machines` runs three whole brokers in a simulation. Its `ask(node_id, request)` returns the response as a client gets it,
`create` adds the topic t with one partition, and `until` runs until a condition holds and returns the milliseconds that it took.
"""

from typing import Any

import pytest
from tinykraft.transaction.metadata import State
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.builder import build_batch

from .machines import IDS, Machines


def shard_of(machines: Machines) -> tuple[int, Any]:
    """Wait for the transaction coordinator, and return its node id and shard (the state of its one log partition)."""

    def serving() -> list[tuple[int, Any]]:
        return [
            (machine.node_id, shard)
            for machine in machines.up
            for shard in machine.broker.services.transactions.runtime.machines.values()
        ]

    machines.until(lambda: bool(serving()))
    return serving()[0]


@pytest.mark.parametrize("victim", ["coordinator", "leader"])
def test_acknowledged_commit_survives_the_death_of_coordinator_or_leader(victim: str) -> None:
    machines = Machines(transaction_state_log_num_partitions="1")
    machines.start()
    # Create `__transaction_state` (key type 1 is a transactional id), and a topic whose leader is not the coordinator.
    machines.ask(1, FindCoordinatorRequest(coordinator_keys=["a"], key_type=1))
    coordinator, _ = shard_of(machines)
    leader, third = (node_id for node_id in IDS if node_id != coordinator)
    machines.create(replicas=(leader, third, coordinator))
    # Write one record in a transaction.
    begun = machines.ask(coordinator, InitProducerIdRequest(transactional_id="a", transaction_timeout_ms=60_000))
    producer = {"producer_id": begun.producer_id, "producer_epoch": begun.producer_epoch}
    data = PartitionProduceData(records=build_batch([(b"k", b"v")], 1, transactional=True, base_sequence=0, **producer))
    topic = TopicProduceData(topic_id=machines[leader].broker.metadata.image.topics["t"].topic_id, partition_data=[data])
    produced = machines.ask(leader, ProduceRequest(transactional_id="a", acks=-1, timeout_ms=5000, topic_data=[topic]))
    assert produced.responses[0].partition_responses[0].error_code == ErrorCode.NONE

    # The coordinator can open no connection to other nodes, so its commit marker does not reach the partition's leader.
    machines[coordinator].broker.peers._open = lambda *_: None  # type: ignore[method-assign]
    ended = machines.ask(coordinator, EndTxnRequest(transactional_id="a", committed=True, **producer))
    assert (ended.error_code, ended.producer_epoch) == (ErrorCode.NONE, 1)
    assert machines[leader].broker.services.replicas.find("t", 0).last_stable_offset == 0
    # Kill the victim and restore the connections. The commit must then complete.
    machines[coordinator if victim == "coordinator" else leader].kill()
    del machines[coordinator].broker.peers._open

    took_ms = machines.until(lambda: shard_of(machines)[1].transactions["a"].state is State.COMPLETE_COMMIT)
    partition = machines[machines.partition().leader].broker.services.replicas.find("t", 0)
    assert (partition.last_stable_offset, partition.high_watermark) == (2, 2)  # the record and the marker
    assert took_ms < 2000
    # A retry of the commit gets the same response.
    retried = machines.ask(shard_of(machines)[0], EndTxnRequest(transactional_id="a", committed=True, **producer))
    assert retried == ended
