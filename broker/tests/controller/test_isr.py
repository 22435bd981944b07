"""Tests of AlterPartition, with which a leader asks the controller to change a partition's in-sync replicas (ISR).

A leader is RECOVERING after an unclean election, until it reports otherwise.
"""

from typing import Any

import pytest
from tinykraft.controller.elections import RECOVERED, RECOVERING
from tinykraft.controller.isr import alter_partition
from tinykraft.metadata.image import PartitionImage
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.alter_partition import AlterPartitionRequest, BrokerState, PartitionData, TopicData
from tinykraft_wire.protocol.messages.metadata_records import BrokerRegistrationChangeRecord, PartitionRecord, TopicRecord
from tinykraft_wire.protocol.types import UUID

from .cluster import Cluster

TOPIC = UUID(int=7)


def cluster(**partition: Any) -> Cluster:
    """Return brokers 1 to 3, whose epochs equal their ids, and one partition with the ISR [1, 2], led by broker 1."""
    state = Cluster((1, 2, 3))
    settings: dict[str, Any] = {"replicas": [1, 2, 3], "isr": [1, 2], "leader": 1, "leader_epoch": 4, "partition_epoch": 8}
    state.replay(
        [TopicRecord(name="t", topic_id=TOPIC), PartitionRecord(partition_id=0, topic_id=TOPIC, **(settings | partition))]
    )
    return state


def members(*ids: int, epoch: int | None = None) -> list[BrokerState]:
    """Return the entries of a proposed ISR, by default with the correct broker epochs."""
    return [BrokerState(broker_id=broker_id, broker_epoch=broker_id if epoch is None else epoch) for broker_id in ids]


def ask(state: Cluster, *, broker_epoch: int = 1, broker_id: int = 1, topic: UUID = TOPIC, **settings: Any) -> Any:
    """Send AlterPartition and return the response. By default it is the leader's valid request to add broker 3 to the ISR."""
    defaults: dict[str, Any] = {
        "partition_index": 0,
        "leader_epoch": 4,
        "partition_epoch": 8,
        "new_isr_with_epochs": members(1, 2, 3),
    }
    data = PartitionData(**(defaults | settings))
    request = AlterPartitionRequest(
        broker_id=broker_id, broker_epoch=broker_epoch, topics=[TopicData(topic_id=topic, partitions=[data])]
    )
    return state.decide(alter_partition, request)


def code(response: Any) -> ErrorCode:
    return ErrorCode(response.topics[0].partitions[0].error_code)


def partition(state: Cluster) -> PartitionImage:
    return state.image.topics["t"].partitions[0]


def test_an_isr_grows_and_shrinks() -> None:
    state = cluster()
    response = ask(state).topics[0].partitions[0]
    assert (response.error_code, response.leader_id, response.leader_epoch, response.isr, response.partition_epoch) == (
        0,
        1,
        4,
        [1, 2, 3],
        9,
    )
    assert partition(state).isr == (1, 2, 3)
    response = ask(state, partition_epoch=9, new_isr_with_epochs=members(1)).topics[0].partitions[0]
    assert (response.isr, response.partition_epoch) == ([1], 10)
    assert (partition(state).isr, partition(state).leader_epoch) == ((1,), 4), "shrinking the ISR keeps the leader epoch"


def test_leader_that_removes_itself_from_the_isr_triggers_an_election() -> None:
    state = cluster()
    assert code(ask(state, new_isr_with_epochs=members(2))) is ErrorCode.NEW_LEADER_ELECTED
    assert (partition(state).leader, partition(state).isr, partition(state).leader_epoch) == (2, (2,), 5)


def test_unchanged_isr_is_confirmed_without_a_record() -> None:
    state = cluster()
    response = ask(state, new_isr_with_epochs=members(1, 2)).topics[0].partitions[0]
    assert (response.error_code, response.isr, response.partition_epoch, state.records) == (0, [1, 2], 8, [])


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"topic": UUID(int=8)}, "UNKNOWN_TOPIC_ID"),
        ({"partition_index": 1}, "UNKNOWN_TOPIC_OR_PARTITION"),
        # An epoch newer than the controller knows means that this controller is out of date.
        ({"leader_epoch": 5}, "NOT_CONTROLLER"),
        ({"partition_epoch": 9}, "NOT_CONTROLLER"),
        ({"leader_epoch": 3}, "FENCED_LEADER_EPOCH"),
        ({"partition_epoch": 7}, "INVALID_UPDATE_VERSION"),
        ({"broker_id": 2, "broker_epoch": 2}, "INVALID_REQUEST"),
        ({"new_isr_with_epochs": members(1, 2, 2)}, "INVALID_REQUEST"),
        ({"new_isr_with_epochs": members(1, 9)}, "INVALID_REQUEST"),
        ({"new_isr_with_epochs": []}, "INVALID_REQUEST"),
        ({"leader_recovery_state": 5}, "INVALID_REQUEST"),
        ({"leader_recovery_state": RECOVERING}, "INVALID_REQUEST"),
        ({"new_isr_with_epochs": [*members(1, 2), *members(3, epoch=2)]}, "INELIGIBLE_REPLICA"),
    ],
)
def test_invalid_isr_change_is_rejected(settings: dict[str, Any], expected: str) -> None:
    state = cluster()
    assert code(ask(state, **settings)).name == expected
    assert (state.records, partition(state).isr) == ([], (1, 2))


@pytest.mark.parametrize(("broker_id", "epoch"), [(1, 0), (1, 99), (9, 9)])
def test_stale_broker_epoch_rejects_the_whole_request(broker_id: int, epoch: int) -> None:
    state = cluster()
    response = ask(state, broker_id=broker_id, broker_epoch=epoch)
    assert (response.error_code, response.topics, state.records) == (ErrorCode.STALE_BROKER_EPOCH, [], [])


@pytest.mark.parametrize("change", [{"fenced": 1}, {"in_controlled_shutdown": 1}])
def test_fenced_or_stopping_broker_cannot_join_the_isr(change: dict[str, int]) -> None:
    state = cluster()
    state.replay([BrokerRegistrationChangeRecord(broker_id=3, broker_epoch=3, **change)])
    assert code(ask(state)) is ErrorCode.INELIGIBLE_REPLICA


def test_isr_without_broker_epochs_is_accepted() -> None:
    """Version 2 of the request has no broker epochs."""
    state = cluster()
    assert code(ask(state, new_isr_with_epochs=[], new_isr=[1, 2, 3])) is ErrorCode.NONE
    assert partition(state).isr == (1, 2, 3)


def test_replica_leaving_an_isr_below_min_isr_joins_the_elr() -> None:
    state = Cluster((1, 2, 3), min_insync_replicas="2")
    record = PartitionRecord(
        partition_id=0, topic_id=TOPIC, replicas=[1, 2, 3], isr=[1, 2], leader=1, leader_epoch=4, partition_epoch=8
    )
    state.replay([TopicRecord(name="t", topic_id=TOPIC), record])
    ask(state, new_isr_with_epochs=members(1))
    assert (partition(state).isr, partition(state).elr) == ((1,), (2,))


def test_leader_may_expand_the_isr_only_once_it_has_recovered() -> None:
    state = cluster(isr=[1], leader_recovery_state=RECOVERING)
    assert code(ask(state, new_isr_with_epochs=members(1, 2), leader_recovery_state=RECOVERING)) is ErrorCode.INVALID_REQUEST
    response = ask(state, new_isr_with_epochs=members(1, 2)).topics[0].partitions[0]
    assert (response.error_code, response.leader_recovery_state) == (0, RECOVERED)
    assert (partition(state).isr, partition(state).leader_recovery_state) == ((1, 2), RECOVERED)


def test_each_partition_is_decided_on_its_own() -> None:
    state = cluster()
    record = PartitionRecord(
        partition_id=1, topic_id=TOPIC, replicas=[1, 2], isr=[1], leader=1, leader_epoch=0, partition_epoch=0
    )
    state.replay([record])
    asked = [
        PartitionData(partition_index=0, leader_epoch=3, partition_epoch=8, new_isr_with_epochs=members(1)),
        PartitionData(partition_index=1, leader_epoch=0, partition_epoch=0, new_isr_with_epochs=members(1, 2)),
    ]
    request = AlterPartitionRequest(broker_id=1, broker_epoch=1, topics=[TopicData(topic_id=TOPIC, partitions=asked)])
    responses = state.decide(alter_partition, request).topics[0].partitions
    assert [ErrorCode(response.error_code).name for response in responses] == ["FENCED_LEADER_EPOCH", "NONE"]
    assert state.image.topics["t"].partitions[1].isr == (1, 2)
