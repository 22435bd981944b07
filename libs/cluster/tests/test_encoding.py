"""Tests that snapshots of a Kafka cluster and their changes survive a JSON round trip, and that older formats are still read.

`plain` encodes each dataclass as a JSON list of its fields, and `cluster_of` and `change_of` decode such lists. An older format
is a shorter list, which lacks the fields that were added later.
"""

import json

import pytest
from tinykraft_cluster.changes import BrokerStopped, Change, IsrChanged, LeaderChanged, MemberJoined
from tinykraft_cluster.encoding import change_of, cluster_of, plain
from tinykraft_cluster.values import Broker, Cluster, Group, Member, Partition, Position, Quorum, Transaction, Voter

MEMBER = Member("reader-1", "reader", "/127.0.0.1", (("orders", 0), ("orders", 1)))
# A snapshot with every kind of value, and with the optional fields filled in. The numbers are arbitrary.
CLUSTER = Cluster(
    "id",
    {
        1: Broker(1, "localhost", 9092, fenced=False, answers=True, rack="a"),
        2: Broker(2, "localhost", 9093, fenced=True, hangs=True),
    },
    Quorum(1, 3, (Voter(1, 70, 0), Voter(2, 60, 10, "directory"))),
    {("orders", 0): Partition("orders", 0, None, 5, (1, 2), (1,), (2,), 0, 12, "id", 9, (2,), (1,))},
    {"readers": Group("readers", "Stable", 1, (MEMBER,), (Position("readers", "orders", 0, 3, 12, "reader-1", None, 1.5, 1),))},
    groups_complete=True,
    transactions={"writer": Transaction("writer", "Ongoing", 1, 7, 2, 1000, 60_000, (("orders", 0),))},
    transactions_complete=True,
    share_groups={"workers": Group("workers", "Stable", 2, (MEMBER,), (), "share", 4, (), ("orders",))},
    failures=("The query failed.",),
    has_quorum=False,
)


@pytest.mark.parametrize("cluster", [CLUSTER, Cluster()])
def test_snapshot_survives_a_json_round_trip(cluster: Cluster) -> None:
    assert cluster_of(json.loads(json.dumps(cluster, default=plain))) == cluster


def test_older_snapshot_without_transactions_is_read_with_defaults() -> None:
    # Cluster id, quorum, groups_complete, brokers, partitions, groups. The partition ends before its last stable offset.
    found = cluster_of(["id", None, True, [], [["orders", 0, 1, 5, [1], [1], [], 0, 12, "id"]], []])
    assert (found.transactions, found.transactions_complete, found.partitions["orders", 0].last_stable) == ({}, False, None)


def test_older_snapshot_without_group_types_is_read_with_defaults() -> None:
    # The group ends before its type and epoch, and the snapshot before its share groups.
    found = cluster_of(["id", None, True, [], [], [["readers", "Empty", 1, [], []]], [], True])
    assert (found.groups["readers"].type, found.groups["readers"].epoch, found.share_groups) == ("classic", None, {})


@pytest.mark.parametrize(
    "change",
    [
        BrokerStopped(2, hangs=True),
        LeaderChanged("orders", 0, 2, None, 5, 5),
        IsrChanged("orders", 0, (2,), ()),
        MemberJoined("readers", MEMBER),
    ],
)
def test_change_survives_a_json_round_trip(change: Change) -> None:
    found = change_of(json.loads(json.dumps(change, default=plain)))
    assert (found, vars(found)) == (change, vars(change))


@pytest.mark.parametrize("other", [None, [], {}, ["id", None, True, [[1]], [], []], ["Nothing", 1]])
def test_json_of_another_shape_raises_value_error(other: object) -> None:
    with pytest.raises(ValueError, match="this is no cluster"):
        cluster_of(other)
    with pytest.raises(ValueError, match="this is no change"):
        change_of(other)


def test_snapshot_of_1_3_0_is_read_without_failures_and_subscriptions() -> None:
    group = ["readers", "Empty", 1, [], [], "classic", None, []]
    found = cluster_of(["id", None, True, [], [], [group], [], True, [], [["Describe", "cluster", ""]]])
    assert (found.groups["readers"].subscribed_topics, found.failures, found.has_quorum) == (None, (), True)
    assert [denial.resource for denial in found.denied] == ["cluster"]
