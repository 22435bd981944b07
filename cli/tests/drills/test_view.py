"""Tests of `ClusterView`, with which drills poll the cluster, on scripted snapshots: reported changes, waits and lag.

A `Cluster` is one snapshot, and an empty one means that no broker responded. `report_changes` takes a snapshot and reports how it
differs from the previous one. Timeouts are in seconds. `popular` is one of the services' consumer groups (BUILT_IN_GROUPS).
"""

from collections.abc import Iterator
from dataclasses import replace

import pytest
from board_cli.drills import view
from board_cli.drills.view import ClusterView
from board_cli.errors import CliError
from board_cli.services import BUILT_IN_GROUPS
from board_lessons.text import Text
from tinykraft_cluster.snapshots import OFFSETS_TOPIC, NoResponse
from tinykraft_cluster.values import Broker, Cluster, Group, Member, Partition, Position, Quorum

ALL = (1, 2, 3)
PARTITION = ("article-topic", 0)
State = tuple[int | None, tuple[int, ...]]
# Leader and ISR.
IN_SYNC: State = (1, ALL)
FAILED_OVER: State = (2, (2, 3))
SILENT = Cluster()


def seen(alive: tuple[int, ...], states: dict[tuple[str, int], State]) -> Cluster:
    """Return a snapshot in which the brokers `alive` respond, and each partition has this leader and ISR."""
    return Cluster(
        brokers={node: Broker(node, "127.0.0.1", 9091 + node, fenced=False, answers=node in alive) for node in ALL},
        partitions={key: Partition(*key, leader, 0, ALL, isr) for key, (leader, isr) in states.items()},
    )


@pytest.fixture
def reported() -> list[str]:
    return []


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch, reported: list[str]) -> ClusterView:
    monkeypatch.setattr(view, "POLL_SECONDS", 0.0)

    def report(text: Text, **values: object) -> None:
        reported.append(text.of("en", **values))

    # Never connected: the snapshots are given.
    return ClusterView("127.0.0.1:1", report, "article-topic")


def show(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, *snapshots: Cluster) -> None:
    """Make the view return these snapshots in order, and then repeat the last one."""
    left: Iterator[Cluster] = iter(snapshots)
    monkeypatch.setattr(cluster, "_whole_snapshot", lambda: next(left, snapshots[-1]))


def test_only_changes_between_snapshots_are_reported(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, reported: list[str]
) -> None:
    other = ("article-topic", 1)
    whole = seen((1, 2, 3), {PARTITION: IN_SYNC, other: IN_SYNC})
    show(cluster, monkeypatch, whole, whole, seen((2, 3), {PARTITION: FAILED_OVER, other: FAILED_OVER}), whole)
    cluster.report_changes()
    cluster.report_changes()
    assert reported == []
    cluster.expect_failure(1)
    cluster.report_changes()
    assert reported == [
        "broker 1 does not answer",
        "broker 2 takes over from broker 1 as the leader of article-topic-0, article-topic-1",
        "broker 1 left the ISR (partitions: 2)",
    ]
    reported.clear()
    cluster.report_changes()
    assert reported[0] == "broker 1 answers again"
    assert reported[-1] == "broker 1 is back in the ISR (partitions: 2)"


UP, MISSED = seen(ALL, {PARTITION: IN_SYNC}), seen((2, 3), {PARTITION: IN_SYNC})
AWAY_AND_BACK = ["broker 1 does not answer", "broker 1 answers again"]


@pytest.mark.parametrize(
    ("snapshots", "is_touched", "expected"),
    [
        ((UP, MISSED, UP, MISSED, UP), False, []),
        ((MISSED, UP), False, []),
        ((UP, SILENT, UP), False, []),
        ((UP, MISSED, MISSED, MISSED, UP), False, AWAY_AND_BACK),
        ((UP, MISSED, UP, MISSED, UP), True, AWAY_AND_BACK),  # After its return it counts as untouched again.
    ],
)
def test_untouched_broker_is_reported_only_after_two_misses_in_a_row(
    cluster: ClusterView,
    monkeypatch: pytest.MonkeyPatch,
    reported: list[str],
    snapshots: tuple[Cluster, ...],
    is_touched: bool,
    expected: list[str],
) -> None:
    show(cluster, monkeypatch, *snapshots)
    if is_touched:
        cluster.expect_failure(1)
    for _ in snapshots:
        cluster.report_changes()
    assert reported == expected


def test_leader_changes_of_other_topics_are_not_reported(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, reported: list[str]
) -> None:
    before, after = (seen(ALL, {(OFFSETS_TOPIC, number): state for number in range(50)}) for state in (IN_SYNC, FAILED_OVER))
    show(cluster, monkeypatch, before, after)
    cluster.report_changes()
    cluster.report_changes()
    assert reported == ["broker 1 left the ISR (partitions: 50)"]


def test_unreachable_cluster_is_reported_once_and_changes_follow_its_return(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, reported: list[str]
) -> None:
    show(cluster, monkeypatch, seen(ALL, {PARTITION: IN_SYNC}), SILENT, SILENT, seen(ALL, {PARTITION: (None, ALL)}))
    for _ in range(4):
        cluster.report_changes()
    assert reported == ["no broker answers", "a broker answers again", "no broker leads article-topic-0"]


def test_new_controller_is_reported_after_a_period_without_one(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, reported: list[str]
) -> None:
    # A Quorum is (active controller, epoch, voters).
    snapshots = [replace(seen(ALL, {PARTITION: IN_SYNC}), quorum=quorum) for quorum in (Quorum(1, 4, ()), None, Quorum(3, 5, ()))]
    show(cluster, monkeypatch, *snapshots)
    cluster.report_changes()
    assert cluster.report_changes().quorum is None
    cluster.report_changes()
    assert reported == ["controller 3 takes over from controller 1 (epoch 5)"]


@pytest.mark.parametrize(
    ("snapshot", "in_sync"),
    [
        (seen((1, 2, 3), {PARTITION: IN_SYNC}), True),
        (seen((1, 2, 3), {PARTITION: IN_SYNC, ("comment-topic", 0): FAILED_OVER}), False),
        (seen((1, 2, 3), {PARTITION: (None, ALL)}), False),
        (seen((1, 2, 3), {}), False),
        (SILENT, False),
    ],
)
def test_in_sync_needs_a_leader_and_a_full_isr_in_every_partition(snapshot: Cluster, in_sync: bool) -> None:
    assert snapshot.in_sync is in_sync


def test_watch_returns_when_the_condition_holds(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    show(cluster, monkeypatch, SILENT, seen((1,), {PARTITION: FAILED_OVER}), seen((1,), {PARTITION: IN_SYNC}))
    cluster.watch(lambda snapshot: snapshot.in_sync, 30, "every replica is in the ISR")


def test_watch_raises_at_its_timeout(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    show(cluster, monkeypatch, seen((1,), {PARTITION: FAILED_OVER}))
    with pytest.raises(CliError, match=r"after 0 s it is not so that every replica is in the ISR; see ./board status"):
        cluster.watch(lambda snapshot: snapshot.in_sync, 0, "every replica is in the ISR")


def script_snapshots(monkeypatch: pytest.MonkeyPatch, *found: Cluster | None) -> None:
    """Make `take_snapshot` return these results in order, and then repeat the last. None means that no broker responds."""
    left = iter(found)

    async def snapshot(bootstrap_servers: str, *, with_seconds: bool, security: object) -> Cluster:
        now = next(left, found[-1])
        if now is None:
            raise NoResponse("nobody")
        return now

    monkeypatch.setattr(view, "take_snapshot", snapshot)


def test_snapshot_has_only_the_boards_and_the_internal_topics(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    ours = {PARTITION: FAILED_OVER, (OFFSETS_TOPIC, 0): IN_SYNC}
    script_snapshots(monkeypatch, seen(ALL, {**ours, ("of-somebody-else", 0): IN_SYNC}))
    assert cluster.snapshot() == seen(ALL, ours)


def test_isr_changes_count_the_partitions_of_all_topics_as_the_console_does(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, reported: list[str]
) -> None:
    keys = PARTITION, ("article-topic.popular.dlt", 0), ("of-somebody-else", 0)
    script_snapshots(monkeypatch, seen(ALL, dict.fromkeys(keys, IN_SYNC)), seen(ALL, dict.fromkeys(keys, (1, (1, 3)))))
    cluster.report_changes()
    assert cluster.report_changes().partitions.keys() == {PARTITION}
    assert reported == ["broker 2 left the ISR (partitions: 3)"]


def test_a_group_that_was_reset_past_a_record_has_not_read_it(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    reset = Group("popular", "Empty", 1, (), (Position("popular", *PARTITION, 10, 10),))
    script_snapshots(monkeypatch, Cluster(groups={"popular": reset}))
    assert cluster.readers_of(PARTITION, 9) == set()


def test_snapshot_is_empty_if_no_broker_responds(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    script_snapshots(monkeypatch, None)
    assert cluster.snapshot() == SILENT


def behind(lag: int, committed: int = 10) -> Cluster:
    """Return a snapshot in which only `popular` lags. One of its partitions is empty and has no committed offset."""
    positions = (
        Position("popular", "article-topic", 0, committed, committed + lag),
        Position("popular", "article-topic", 1, None, 0),
    )
    groups = {name: Group(name, "Stable", 1) for name in BUILT_IN_GROUPS} | {
        "popular": Group("popular", "Stable", 1, (Member("worker-1", "worker", "/127.0.0.1"),), positions)
    }
    partitions = {PARTITION: Partition(*PARTITION, 1, 0, ALL, ALL, log_end=committed + lag)}
    return Cluster(partitions=partitions, groups=groups, groups_complete=True)


def test_lag_is_reported_at_each_change_until_it_is_zero(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, reported: list[str]
) -> None:
    """Only the records that existed at the start count, although more are written meanwhile."""
    script_snapshots(monkeypatch, behind(20), behind(20), None, behind(25), behind(9, committed=23), behind(6, committed=31))
    cluster.watch_lag(30)
    # The log ended at 30 at the start, so 7 records are left at offset 23, and none at 31.
    assert reported == [f"records that the groups have not committed yet: {lag}" for lag in (20, 7)]


@pytest.mark.parametrize("found", [behind(3), None])
def test_lag_that_remains_raises_at_the_timeout(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, found: Cluster | None
) -> None:
    script_snapshots(monkeypatch, behind(3), found)
    with pytest.raises(CliError, match="the lag of the groups has not fallen for 0 s"):
        cluster.watch_lag(0)


def test_lag_is_waited_for_while_it_falls(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, clock: list[float]) -> None:
    monkeypatch.setattr("board_cli.drills.view.POLL_SECONDS", 1.0)
    script_snapshots(monkeypatch, behind(20), *(behind(20 - done, committed=10 + done) for done in range(21)))
    cluster.watch_lag(2)
    assert sum(clock) == 20


def test_offset_queries_retry_until_the_value_is_known(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    script_snapshots(monkeypatch, None, behind(4))
    assert cluster.ends("article-topic") == {PARTITION: 14}
    assert cluster.known_lag("popular") == 4
    assert cluster.committed("popular", PARTITION) == 10
    # Who has read an offset.
    assert (cluster.readers_of(PARTITION, 9), cluster.readers_of(PARTITION, 10)) == ({"popular"}, set())
    monkeypatch.setattr(view, "KNOWN_SECONDS", 0.0)
    with pytest.raises(CliError, match=r"the offset of popular in article-topic-2 cannot be read; see ./board status"):
        cluster.committed("popular", ("article-topic", 2))


def test_all_brokers_agree_is_false_while_one_has_stale_metadata(monkeypatch: pytest.MonkeyPatch) -> None:
    views = {"a:1": seen(ALL, {PARTITION: IN_SYNC}), "b:1": seen(ALL, {PARTITION: FAILED_OVER}), "c:1": None}

    async def snapshot(servers: str, **options: object) -> Cluster:
        if views[servers] is None:
            raise NoResponse("down")
        return views[servers]

    monkeypatch.setattr(view, "take_snapshot", snapshot)
    cluster = ClusterView(",".join(views), print, "article-topic")
    assert not cluster.all_brokers_agree(lambda seen_by_broker: seen_by_broker.in_sync)
    views["b:1"] = views["a:1"]
    assert cluster.all_brokers_agree(lambda seen_by_broker: seen_by_broker.in_sync)
