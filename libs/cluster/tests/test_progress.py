"""The status of a consumer group, from offsets that are sampled once a second. A log is (committed offset, end offset)."""

import pytest
from tinykraft_cluster.progress import Status, assess
from tinykraft_cluster.samples import sample_of
from tinykraft_cluster.values import Cluster, Group, Member, Partition, Position


def progress_after(seconds, logs_at, *, state_at=lambda second: "Stable", ages=(30.0, 30.0), every=1):
    samples = []
    for second in range(0, seconds + 1, every):
        logs, state = list(enumerate(logs_at(second))), state_at(second)
        positions = tuple(Position("g", "t", index, *log, member="m", seconds_behind=ages[index]) for index, log in logs)
        group = Group("g", state, 1, () if state == "Empty" else (Member("m", "c", "h"),), positions)
        partitions = {("t", index): Partition("t", index, 1, 0, (1,), (1,), log_end=end) for index, (_, end) in logs}
        samples.append(sample_of(Cluster(partitions=partitions), second * 1000, [group]))
    return assess(group, samples)


@pytest.mark.parametrize("every", [1, 5])
@pytest.mark.parametrize(
    ("logs_at", "status"),
    [
        (lambda second: [(7, 7)], Status.CAUGHT_UP),
        (lambda second: [(None, 0)], Status.CAUGHT_UP),
        (lambda second: [(None, 5)], Status.UNKNOWN),
        (lambda second: [(7, 7), (7, None)], Status.UNKNOWN),
        (lambda second: [(100 * second, 5000)], Status.CATCHING_UP),
        (lambda second: [(10 * second, 50 * second)], Status.FALLING_BEHIND),
        (lambda second: [(7, 7), (None, 100 * second)], Status.UNKNOWN),
        (lambda second: [(10 * second, None if second == 20 else 50 * second)], Status.FALLING_BEHIND),
        (lambda second: [(7, 8)], Status.STUCK),
        (lambda second: [(7, 8 + second)], Status.STUCK),
    ],
)
def test_status(logs_at, status, every):
    assert progress_after(30, logs_at, every=every).status == status


@pytest.mark.parametrize("seconds", range(20, 25))
def test_consumer_that_commits_every_five_seconds_is_always_caught_up(seconds):
    assert progress_after(seconds, lambda second: [(second // 5 * 500, second * 100 + 50)]).status == Status.CAUGHT_UP


@pytest.mark.parametrize(("count", "age"), [(1, None), (50, 4.0)])
def test_new_records_are_no_backlog(count, age):
    assert progress_after(30, lambda second: [(7, 7 + count if second == 30 else 7)], ages=[age]).status == Status.CAUGHT_UP


def test_time_left_counts_the_records_that_still_arrive():
    progress = progress_after(10, lambda second: [(100 * second, 2400 + 20 * second)])
    assert (progress.lag, progress.produced_per_second, progress.consumed_per_second) == (1600, 20, 100)
    assert progress.seconds_left == 20


def test_one_partition_is_stuck_while_another_keeps_up():
    progress = progress_after(30, lambda second: [(50 * second, 50 * second + 3), (7, 9)], ages=[0.1, 30.0])
    assert (progress.status, progress.stuck_at.partition, progress.stuck_at.committed) == (Status.STUCK, 1, 7)


def test_partition_that_waits_for_the_backlog_of_another_is_not_stuck():
    assert progress_after(30, lambda second: [(50 * second, 9000), (0, 9000)]).status == Status.CATCHING_UP


def test_group_that_has_just_restarted_is_not_stuck():
    progress = progress_after(30, lambda second: [(7, 500)], state_at=lambda second: "Empty" if second < 28 else "Stable")
    assert progress.status == Status.UNKNOWN


def test_reset_offsets_give_no_negative_rate():
    assert progress_after(30, lambda second: [(500 if second < 28 else 0, 500)]).consumed_per_second == 0


@pytest.mark.parametrize(
    ("state", "status"),
    [("Empty", Status.NO_MEMBERS), ("PreparingRebalance", Status.REBALANCING), ("Reconciling", Status.REBALANCING)],
)
def test_state_of_the_group_explains_its_lag_first(state, status):
    assert progress_after(30, lambda second: [(7, 500)], state_at=lambda second: state).status == status
