"""The status of a consumer group, from offsets that are sampled once a second. A log is (committed offset, end offset)."""

import pytest
from group_histories import History, score, statuses, total_score
from repeats import soak_after
from tinykraft_cluster.progress import Cause, Status, assess
from tinykraft_cluster.samples import sample_of
from tinykraft_cluster.values import Cluster, Group, Member, Partition, Position


def progress_after(seconds, logs_at, *, state_at=lambda second: "Stable", ages=(None, None), every=1, **offsets):
    samples = []
    for second in range(0, seconds + 1, every):
        logs, state = list(enumerate(logs_at(second))), state_at(second)
        positions = tuple(Position("g", "t", index, *log, member="m", seconds_behind=ages[index]) for index, log in logs)
        group = Group("g", state, 1, () if state == "Empty" else (Member("m", "c", "h"),), positions)
        partitions = {("t", index): Partition("t", index, 1, 0, (1,), (1,), log_end=end, **offsets) for index, (_, end) in logs}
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
        (lambda second: [(min(second, 15), min(second, 16))], Status.STUCK),
        (lambda second: [(min(second, 15), second)], Status.STUCK),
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


@pytest.mark.parametrize("logs_at", [lambda second: [(7, 8)], lambda second: [(7, 8 + second)]])
@pytest.mark.parametrize(("age", "seconds"), [(30.0, 135), (3600.0, 30)])
def test_consumer_that_was_blocked_before_the_first_sample_becomes_stuck(logs_at, age, seconds):
    before = progress_after(seconds - 1, logs_at, ages=[age])
    assert (before.status, before.cause, before.stuck_in_seconds) == (Status.UNKNOWN, Cause.AWAITING_COMMIT, 1)
    assert progress_after(seconds, logs_at, ages=[age]).status == Status.STUCK


@pytest.mark.parametrize(("state", "commits"), [("Stable", 2), ("Empty", 3)])
@pytest.mark.parametrize("seconds_after", [0, 15, 29])
def test_rare_commits_give_a_steady_rate_also_without_members(state, commits, seconds_after):
    seconds = 30 * commits + seconds_after
    progress = progress_after(seconds, lambda second: [(second // 30 * 300, second * 10)], state_at=lambda second: state)
    assert (progress.status, progress.consumed_per_second) == (Status.CAUGHT_UP, 10)


@pytest.mark.parametrize(
    ("logs_at", "offsets", "status", "cause"),
    [
        (lambda second: [(None, 100), (5, 5)], {}, Status.UNKNOWN, Cause.NO_COMMIT),
        (lambda second: [(None, second), (second, second)], {}, Status.STUCK, Cause.NO_COMMIT),
        (lambda second: [(100, 1000)], {"log_start": 1000}, Status.CAUGHT_UP, Cause.RECORDS_DELETED),
        (lambda second: [(1_000_000, 512)], {}, Status.UNKNOWN, Cause.OFFSET_PAST_END),
        (lambda second: [(min(second, 9), second)], {"last_stable": 9}, Status.UNKNOWN, Cause.OPEN_TRANSACTION),
        (lambda second: [(min(second, 8), second)], {"last_stable": 9}, Status.STUCK, Cause.BLOCKED),
        (lambda second: [(7, 9), (50 * second, 50 * second + 3)], {}, Status.STUCK, Cause.BLOCKED),
    ],
)
def test_cause_is_named_with_its_partition(logs_at, offsets, status, cause):
    progress = progress_after(30, logs_at, ages=[3600.0, 3600.0], **offsets)
    assert (progress.status, progress.cause, progress.cause_at.partition) == (status, cause, 0)
    # A healthy group may have an idle partition without a commit, or wait for a transaction.
    may_be_healthy = status == Status.UNKNOWN and cause in (Cause.NO_COMMIT, Cause.OPEN_TRANSACTION)
    assert (progress.is_in_trouble, progress.is_undecided) == (not may_be_healthy, may_be_healthy)


def test_deleted_records_do_not_hide_the_backlog_of_another_partition():
    progress = progress_after(30, lambda second: [(10, 100), (100 + 50 * second, 9000)], log_start=100)
    assert (progress.status, progress.deleted_unread) == (Status.CATCHING_UP, 90)


def test_commit_that_overtakes_the_sampled_end_is_no_fault():
    progress = progress_after(30, lambda second: [(100 * second + 2, 100 * second)])
    assert (progress.status, progress.cause) == (Status.CAUGHT_UP, None)


def test_summary_gives_the_same_statuses_as_all_samples():
    samples = []
    for (now, group), (_, status) in zip(History(221).snapshots(), statuses(History(221)), strict=True):
        samples.append(sample_of(Cluster(), round(now * 1000), [group]))
        assert assess(group, samples).status == status


@pytest.mark.parametrize("seed", [1033, 1130], ids=["commits during bursts", "one long wait among few"])
def test_rare_commits_with_uneven_traffic_raise_no_alarm(seed):
    assert score(seed)["healthy, but alarm"] == 0


def test_burst_in_another_partition_does_not_hide_a_blocked_one():
    counts = score(221)
    assert (counts["blocks"], counts["blocks found late"], counts["blocks that flicker"]) == (1, 0, 0)


@pytest.mark.parametrize("seeds", soak_after(1, [range(10, 20), range(2000, 2300)]))
def test_statuses_agree_with_generated_histories(seeds):
    counts = total_score(seeds)
    assert counts["healthy, but alarm"] < 0.01 * counts["healthy"]
    assert counts["healthy, but unknown"] < 0.2 * counts["healthy"]
    assert counts["blocks that flicker"] == 0
    # With little traffic, a consumer may be blocked before its commits have shown their rhythm.
    assert counts["blocks found late"] < 0.15 * counts["blocks"]
    assert counts["crashed, and found"] == counts["crashed"] > 0
    assert counts["slow, steady, and found"] >= 0.9 * counts["slow, steady"]
