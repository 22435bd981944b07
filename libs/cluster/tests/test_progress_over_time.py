"""How a group's status develops through hangs, bursts and restarts. A log is (committed offset, end offset)."""

from collections import deque

import pytest
from tinykraft_cluster.progress import Cause, Status, assess
from tinykraft_cluster.samples import sample_of, with_evidence
from tinykraft_cluster.values import Cluster, Group, Member, Position

BLOCKED = Status.STUCK, Cause.BLOCKED
CRASH_LOOP = Status.STUCK, Cause.CRASH_LOOP


def findings(seconds, logs_at, member_at=lambda second: "m", last_stable_at=lambda second: None):
    """Return the status and the cause at each second."""
    samples, found = deque(maxlen=12), []
    for second in range(seconds):
        member = member_at(second)
        positions = tuple(
            Position("g", "t", index, committed, end, member, last_stable=last_stable_at(second))
            for index, (committed, end) in enumerate(logs_at(second))
            if member or committed is not None
        )
        group = Group("g", "Stable" if member else "Empty", 1, (Member(member, "c", "h"),) if member else (), positions)
        sample = sample_of(Cluster(), 10**9 + second * 1000, [group])
        samples.append(with_evidence(sample, samples[-1] if samples else None))
        progress = assess(group, samples)
        found.append((progress.status, progress.cause))
    return found


def last_commit(second, interval=5):
    return second // interval * interval


def blocked_after_a_minute(second):
    return [(10 * min(last_commit(second), 60), 10 * second)]


def test_one_long_hang_is_no_rhythm():
    found = findings(750, lambda second: [(0 if second < 600 else 6000, 10 * second + 1)])
    assert set(found[610:735]) == {(Status.UNKNOWN, Cause.AWAITING_COMMIT)}
    assert set(found[735:]) == {BLOCKED}


@pytest.mark.parametrize("hangs_at", [105, 115, 150])
def test_early_hang_does_not_delay_finding_the_next(hangs_at):
    found = findings(200, lambda second: [(0 if second < 100 else 10 * min(last_commit(second), hangs_at), 10 * second + 1)])
    assert set(found[hangs_at + 15 :]) == {BLOCKED}


def test_backlog_does_not_excuse_a_partition_that_kept_up_beside_it():
    found = findings(100, lambda second: [*blocked_after_a_minute(second), (5 * last_commit(second), 10 * second)])
    assert set(found[75:]) == {BLOCKED}


def test_member_that_reads_two_backlogs_in_turn_is_not_stuck():
    found = findings(120, lambda second: [(50 * min(second, 60), 9000), (50 * max(0, second - 60), 9000)])
    assert BLOCKED not in found


def test_consumer_that_is_too_slow_for_bursts_falls_behind_until_it_is_faster():
    def logs_at(second):
        committed = 5 * last_commit(second) + 10 * max(0, last_commit(second) - 300)
        return [(committed, (second // 30 + 1) * 300)]

    found = findings(400, logs_at)
    assert set(found[60:300]) == {(Status.FALLING_BEHIND, None)}
    assert set(found[310:]) == {(Status.CATCHING_UP, None)}


def test_slow_consumer_catches_up_when_the_bursts_end():
    found = findings(200, lambda second: [(5 * last_commit(second), (min(second, 120) // 30 + 1) * 300)])
    assert set(found[180:]) == {(Status.CATCHING_UP, None)}


@pytest.mark.parametrize(("delay", "status"), [(9, Status.CAUGHT_UP), (60, Status.FALLING_BEHIND)])
def test_commits_may_trail_by_a_few_seconds(delay, status):
    found = findings(60, lambda second: [(10 * last_commit(second), 10 * (second + delay))])
    assert set(found[15:]) == {(status, None)}


def test_only_a_transaction_that_outlasts_the_default_timeout_makes_a_group_stuck():
    def last_stable_at(second):
        return 10 * min(last_commit(max(0, second), 30), 210)

    found = findings(300, lambda second: [(last_stable_at(last_commit(second) - 1), 10 * second)], last_stable_at=last_stable_at)
    assert Status.STUCK not in {status for status, _ in found[:280]}
    assert set(found[280:]) == {(Status.STUCK, Cause.OPEN_TRANSACTION)}


@pytest.mark.parametrize("lifetime", [4, 20])
def test_crash_loop_stays_stuck(lifetime):
    found = findings(150, blocked_after_a_minute, lambda second: f"m{max(second, 59) // lifetime}")
    assert set(found[80:125]) == {BLOCKED}
    assert set(found[130:]) == {CRASH_LOOP}


def test_crash_loop_outlasts_a_pause_but_a_consumer_that_returns_much_later_gets_time_to_commit():
    found = findings(830, blocked_after_a_minute, lambda second: None if 120 <= second < 810 else f"m{max(second, 59) // 10}")
    assert set(found[130:720]) == {CRASH_LOOP}
    assert set(found[725:810]) == {(Status.NO_MEMBERS, None)}
    assert set(found[810:820]) == {(Status.UNKNOWN, Cause.AWAITING_COMMIT)}


@pytest.mark.parametrize("downtime", [0, 5])
def test_partition_without_a_commit_stays_stuck_through_a_restart(downtime):
    members = ["first"] * (60 - downtime) + [None] * downtime + ["second"] * 20
    found = findings(80, lambda second: [(None, min(second, 30)), (last_commit(second), second)], lambda second: members[second])
    assert {found[50], *found[60:]} == {(Status.STUCK, Cause.NO_COMMIT)}


def test_two_skips_are_no_consumer():
    found = findings(100, lambda second: [(10 + (second > 10) + (second > 25), 100)], lambda second: None)
    assert set(found) == {(Status.NO_MEMBERS, None), (Status.NO_MEMBERS, Cause.OFFSETS_MOVED)}


def test_stopped_consumer_that_never_joined_is_forgotten():
    found = findings(670, blocked_after_a_minute, lambda second: None)
    assert (found[100], found[-1]) == ((Status.NO_MEMBERS, Cause.COMMITS_STOPPED), (Status.NO_MEMBERS, None))
