"""Tests of `next_snapshot`, which compares successive snapshots of the cluster to record changes and the lag of groups.

`next_snapshot(previous, time in ms, cluster)` takes None for a cluster that did not respond. Snapshots more than GAP_MS apart are
not compared, and changes are kept for CHANGES_MS. A `TimedChange(time in ms, change, count)` stands for `count` similar changes.
`has_changed` says whether two snapshots differ in more than routine progress.

The controllers are `Quorum(leader, epoch, voters)` with `Voter(id, log end, lag)`.
"""

from dataclasses import replace

from board_web.kafka.console.history import CHANGES_MS, GAP_MS, has_changed, next_snapshot
from board_web.kafka.console.snapshots import LAG_SECONDS, LAGS_MAX, Snapshot, TimedChange, decode, encode
from tinykraft_cluster.changes import BrokerStopped, ControllerChanged, IsrChanged, LeaderChanged
from tinykraft_cluster.values import Broker, Cluster, Group, Partition, Position, Quorum, Transaction, Voter


def cluster(alive: tuple[int, ...] = (1, 2, 3), lag: int = 0, log_end: int = 50, partitions: int = 9) -> Cluster:
    """Return a cluster with the topic "orders" and the group "readers". Broker 2 leads while it is alive, and else broker 3."""
    leader = 2 if 2 in alive else 3  # Also used as the leader epoch, so that the epoch grows with the failover.
    return Cluster(
        "id",
        {
            broker_id: Broker(broker_id, "localhost", 9000 + broker_id, fenced=False, answers=broker_id in alive)
            for broker_id in (1, 2, 3)
        },
        # `log_end` is the end of the controllers' metadata log.
        Quorum(1, 1, tuple(Voter(voter_id, log_end, 0) for voter_id in (1, 2, 3))),
        {
            ("orders", index): Partition("orders", index, leader, leader, (1, 2, 3), alive, (), 0, 10)
            for index in range(partitions)
        },
        {"readers": Group("readers", "Stable", 1, (), (Position("readers", "orders", 0, 10 - lag, 10),))},
        groups_complete=True,
    )


def test_similar_changes_are_merged_into_one_entry_with_a_count() -> None:
    before = next_snapshot(None, 1000, cluster())
    after = next_snapshot(before, 1500, cluster(alive=(1, 3)))
    assert before.recent_changes == ()
    assert [(type(timed.change), timed.at_ms, timed.count) for timed in after.recent_changes] == [
        (BrokerStopped, 1500, 1),
        (LeaderChanged, 1500, 9),
        (IsrChanged, 1500, 9),
    ]
    one_partition = next_snapshot(next_snapshot(None, 1000, cluster(partitions=1)), 1500, cluster(alive=(1, 3), partitions=1))
    assert one_partition.recent_changes[1] == TimedChange(
        1500, LeaderChanged("orders", 0, 2, 3, 2, 3)
    )  # Leader 2 to 3, epoch 2 to 3.


def test_controller_change_is_recorded_after_a_gap_without_a_leader() -> None:
    snapshot = next_snapshot(None, 1000, cluster())
    quorum = cluster().quorum
    assert quorum is not None
    for at_ms in (1500, 2000):
        snapshot = next_snapshot(snapshot, at_ms, replace(cluster(), quorum=None))
        assert (snapshot.cluster.quorum, snapshot.recent_changes) == (None, ())
    # The change is controller 1 to 3, and epoch 1 to 2.
    after_election = replace(cluster(), quorum=replace(quorum, leader=3, epoch=2))
    assert next_snapshot(snapshot, 2500, after_election).recent_changes == (TimedChange(2500, ControllerChanged(1, 3, 1, 2)),)
    # After a longer gap, the time of the election is unknown, so no change is recorded.
    after_long_gap = next_snapshot(snapshot, 2001 + GAP_MS, replace(cluster(), quorum=None))
    assert next_snapshot(after_long_gap, 2002 + GAP_MS, after_election).recent_changes == ()


def test_replicas_that_return_one_after_another_are_counted_together() -> None:
    degraded_cluster = cluster(alive=(1, 3))
    snapshot = next_snapshot(None, 1000, cluster(alive=(1, 3)))
    # In each snapshot, broker 2 is back in the ISR of one more partition. The keys are (topic, index).
    for number in range(3):
        in_sync = {
            key: replace(partition, isr=(1, 2, 3)) for key, partition in degraded_cluster.partitions.items() if key[1] <= number
        }
        snapshot = next_snapshot(
            snapshot, 2000 + number, replace(degraded_cluster, partitions={**degraded_cluster.partitions, **in_sync})
        )
    # No broker left the ISR, and broker 2 joined it in three partitions.
    assert snapshot.recent_changes == (TimedChange(2000, IsrChanged("orders", 0, (), (2,)), 3),)


def test_change_during_a_gap_between_snapshots_is_not_recorded() -> None:
    before = next_snapshot(None, 1000, cluster())
    assert next_snapshot(before, 1001 + GAP_MS, cluster(alive=(1, 3))).recent_changes == ()


def test_recent_changes_expire() -> None:
    snapshot = next_snapshot(next_snapshot(None, 1000, cluster()), 1500, cluster(alive=(1, 3)))
    for now_ms in range(1500, 1501 + CHANGES_MS, GAP_MS):
        snapshot = next_snapshot(snapshot, now_ms, cluster(alive=(1, 3)))
    assert snapshot.recent_changes
    assert next_snapshot(snapshot, 1501 + CHANGES_MS, cluster(alive=(1, 3))).recent_changes == ()


def test_groups_are_kept_while_their_coordinator_is_unavailable() -> None:
    """`groups_complete=False` means that a coordinator did not respond. Only a complete answer removes a group."""
    before = next_snapshot(None, 1000, cluster(lag=3))
    without_coordinator = next_snapshot(before, 1500, replace(cluster(), groups={}, groups_complete=False))
    # The group keeps its committed offset and its lag history, but its present lag is unknown.
    (position,) = without_coordinator.cluster.groups["readers"].positions
    assert (position.committed, position.lag, without_coordinator.lags) == (7, None, before.lags)
    assert next_snapshot(without_coordinator, 2000, replace(cluster(), groups={})).cluster.groups == {}


def test_last_state_is_kept_when_no_broker_answers() -> None:
    before = next_snapshot(None, 1000, cluster())
    after = next_snapshot(before, 1500, None)
    # `seen_ms` is when a broker last confirmed the state.
    assert (after.seen_ms, after.cluster.alive, after.cluster.partitions) == (1000, (), before.cluster.partitions)
    assert before.is_current and not after.is_current
    assert next_snapshot(None, 1000, None).cluster == Cluster()


def test_growing_offsets_and_ages_do_not_count_as_a_change() -> None:
    before = next_snapshot(None, 1000, cluster())
    assert not has_changed(before, next_snapshot(before, 1500, cluster(log_end=52)))
    group = cluster().groups["readers"]
    aged_group = replace(group, positions=(replace(group.positions[0], seconds_behind=7.5),))
    assert not has_changed(before, next_snapshot(before, 1500, replace(cluster(), groups={"readers": aged_group})))
    assert has_changed(before, next_snapshot(before, 1500, cluster(lag=1)))
    assert has_changed(before, next_snapshot(before, 1500, cluster(alive=(1, 3))))


def test_lag_history_keeps_the_maximum_of_each_interval() -> None:
    """`lags` has each group's history: one value for each interval of LAG_SECONDS, and at most LAGS_MAX values."""
    interval_ms = LAG_SECONDS * 1000
    snapshot = next_snapshot(None, interval_ms, cluster(lag=1))
    for at_ms, lag in ((interval_ms + 1, 7), (interval_ms + 2, 2), (2 * interval_ms, 3), (5 * interval_ms, 4)):
        snapshot = next_snapshot(snapshot, at_ms, cluster(lag=lag))
    assert snapshot.lags == {"readers": (7, 3, None, None, 4)}  # None is an interval without a sample.
    assert len(next_snapshot(snapshot, interval_ms * 10_000, cluster()).lags["readers"]) == LAGS_MAX


def test_lag_history_has_a_gap_while_no_broker_or_no_leader_responds() -> None:
    interval_ms = LAG_SECONDS * 1000
    leaderless = replace(
        cluster(), groups={"readers": Group("readers", "Stable", 1, (), (Position("readers", "a", 0, 7, None),))}
    )
    snapshot = next_snapshot(next_snapshot(None, interval_ms, cluster()), 2 * interval_ms, None)
    assert next_snapshot(snapshot, 3 * interval_ms, leaderless).lags == {"readers": (0, None, None)}


def test_group_keeps_its_lag_history_while_its_coordinator_moves() -> None:
    interval_ms = LAG_SECONDS * 1000
    lagging_cluster = cluster(lag=2)
    snapshot = next_snapshot(None, interval_ms, lagging_cluster)
    for at_ms in (interval_ms + 1, 2 * interval_ms):
        snapshot = next_snapshot(snapshot, at_ms, replace(lagging_cluster, groups={}, groups_complete=False))
    assert next_snapshot(snapshot, 3 * interval_ms, lagging_cluster).lags == {"readers": (2, None, 2)}
    assert next_snapshot(snapshot, 3 * interval_ms, replace(lagging_cluster, groups={})).lags == {}


def test_snapshot_survives_encoding_and_decoding() -> None:
    snapshot: Snapshot = next_snapshot(next_snapshot(None, 1000, cluster(lag=3)), 1500, cluster(alive=(1, 3)))
    assert decode(encode(snapshot)) == snapshot


def test_replica_that_leaves_the_isr_twice_is_recorded_twice() -> None:
    snapshot = next_snapshot(None, 1000, cluster())
    for at_ms, alive in ((1500, (1, 2)), (2000, (1, 2, 3)), (2500, (1, 2))):
        snapshot = next_snapshot(snapshot, at_ms, cluster(alive))
    isr_changes = [(timed.change.left, timed.count) for timed in snapshot.recent_changes if isinstance(timed.change, IsrChanged)]
    assert isr_changes == [((3,), 9), ((), 9), ((3,), 9)]


def test_resumed_broker_is_shown_as_hanging_until_it_is_unfenced() -> None:
    """A broker that has hung answers again before the controller unfences it. A broker that dies no longer hangs."""

    def with_broker(**state: bool) -> Cluster:
        return replace(cluster(), brokers={**cluster().brokers, 3: Broker(3, "localhost", 9003, **state)})

    hung = next_snapshot(None, 1000, with_broker(fenced=True, hangs=True))
    resumed = next_snapshot(hung, 1500, with_broker(fenced=True, answers=True))
    assert resumed.cluster.brokers[3].hangs
    assert not next_snapshot(resumed, 2000, cluster()).cluster.brokers[3].hangs
    assert not next_snapshot(hung, 1500, with_broker(fenced=True)).cluster.brokers[3].hangs


def test_new_transaction_counts_as_a_change() -> None:
    before = next_snapshot(None, 1000, cluster())
    # Id, state, coordinator, producer id, producer epoch, start in ms, timeout in ms.
    with_transaction = replace(cluster(), transactions={"writer": Transaction("writer", "Ongoing", 1, 7, 0, 1200, 60_000)})
    after = next_snapshot(before, 1500, with_transaction)
    assert has_changed(before, after) and not has_changed(after, next_snapshot(after, 2000, with_transaction))
