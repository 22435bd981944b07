"""Tests `changes`, which lists the differences between two snapshots of a Kafka cluster. HEALTHY is a healthy one.

The positional arguments are Partition(topic, index, leader, leader epoch, replicas, ISR), Group(id, state, coordinator, members,
positions), Position(group, topic, partition, committed offset, log end), and Quorum(active controller, epoch, voters).
"""

from dataclasses import replace

from tinykraft_cluster.changes import (
    BrokerStarted,
    BrokerStopped,
    ControllerChanged,
    GroupStateChanged,
    IsrChanged,
    LeaderChanged,
    MemberJoined,
    MemberLeft,
    PartitionCreated,
    PartitionDeleted,
    changes,
)
from tinykraft_cluster.values import Broker, Cluster, Group, Member, Partition, Position, Quorum

ALL = (1, 2, 3)
KEY = ("orders", 0)
ONE, TWO = (Member(f"consumer-{name}", "consumer", "/127.0.0.1", (KEY,)) for name in ("one", "two"))
PARTITION = Partition("orders", 0, 2, 5, ALL, ALL, log_start=0, log_end=10)
GROUP = Group("mail", "Stable", 1, (ONE,), (Position("mail", "orders", 0, 8, 10),))
HEALTHY = Cluster(
    "id",
    {node_id: Broker(node_id, "127.0.0.1", 9090 + node_id, fenced=False, answers=True) for node_id in ALL},
    Quorum(2, 7, ()),
    {KEY: PARTITION},
    {"mail": GROUP},
    groups_complete=True,
)


def test_changed_offsets_and_lag_are_not_reported() -> None:
    later = replace(
        HEALTHY,
        partitions={KEY: replace(PARTITION, log_end=90)},
        groups={"mail": replace(GROUP, positions=(Position("mail", "orders", 0, 9, 90),))},
    )
    assert changes(HEALTHY, later) == []


def test_leader_failure_and_return_report_broker_controller_leader_and_isr_changes() -> None:
    brokers = {**HEALTHY.brokers, 2: replace(HEALTHY.brokers[2], answers=False)}
    moved = replace(PARTITION, leader=3, leader_epoch=6, isr=(1, 3))
    broken = replace(HEALTHY, brokers=brokers, quorum=Quorum(1, 8, ()), partitions={KEY: moved})
    assert changes(HEALTHY, broken) == [
        BrokerStopped(2),
        ControllerChanged(2, 1, 7, 8),  # The old and new controller, then the old and new epoch.
        LeaderChanged("orders", 0, 2, 3, 5, 6),  # The old and new leader, then the old and new epoch.
        IsrChanged("orders", 0, left=(2,), joined=()),
    ]
    mended = replace(HEALTHY, quorum=broken.quorum, partitions={KEY: replace(moved, isr=ALL)})
    assert changes(broken, mended) == [BrokerStarted(2), IsrChanged("orders", 0, left=(), joined=(2,))]


def test_fenced_broker_is_reported_as_stopped_although_it_responds() -> None:
    brokers = {**HEALTHY.brokers, 3: replace(HEALTHY.brokers[3], fenced=True)}
    assert changes(HEALTHY, replace(HEALTHY, brokers=brokers)) == [BrokerStopped(3)]


def test_unknown_quorum_is_not_reported_as_a_controller_change() -> None:
    assert changes(HEALTHY, replace(HEALTHY, quorum=None)) == []


def test_created_and_deleted_partitions_are_reported() -> None:
    assert changes(HEALTHY, replace(HEALTHY, partitions={})) == [PartitionDeleted(*KEY)]
    assert changes(replace(HEALTHY, partitions={}), HEALTHY) == [PartitionCreated(*KEY)]


def test_rebalance_reports_the_new_state_and_the_members_that_left_and_joined() -> None:
    rebalancing = replace(HEALTHY, groups={"mail": replace(GROUP, state="PreparingRebalance", members=(TWO,))})
    assert changes(HEALTHY, rebalancing) == [
        GroupStateChanged("mail", "Stable", "PreparingRebalance"),
        MemberLeft("mail", ONE),
        MemberJoined("mail", TWO),
    ]


def test_missing_group_is_reported_only_if_both_snapshots_have_all_groups() -> None:
    without = replace(HEALTHY, groups={})
    assert changes(HEALTHY, without) == [GroupStateChanged("mail", "Stable", None), MemberLeft("mail", ONE)]
    assert changes(HEALTHY, replace(without, groups_complete=False)) == []
    assert changes(replace(without, groups_complete=False), HEALTHY) == []
