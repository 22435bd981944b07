"""What a group's history adds to its status: restarts, rebalances, jumps of the offset, subscriptions and delays."""

import json
from collections import Counter
from dataclasses import replace

import pytest
from incident_histories import INCIDENTS, SCENARIOS, Incident, incident_score, progresses
from repeats import soak_after
from tinykraft_cluster.evidence_json import evidence_from_flat_json, evidence_from_json
from tinykraft_cluster.progress import Cause, Status, assess
from tinykraft_cluster.samples import Sample, sample_of, with_evidence
from tinykraft_cluster.values import Cluster, Group, Member, Position
from tinykraft_cluster.wording import plain_text

# Release 1.3.0 wrote this after 90 seconds. Partition 0 has been blocked for 30, and the consumer has restarted meanwhile.
EVIDENCE_OF_1_3_0 = """[{
"t-0":[90000,[600,900,300,1908338681,0,false],[],[3000,3000,3000,3000,3000,3000,3000,3000],[],80000,null,60000,5000,18000,0],
"t-1":[90000,[450,900,450,1908338681,0,false],[[80000,400,800],[85000,425,850],[90000,450,900]],
[4000,4000,4000,4000,4000,4000,4000,4000],[[5000,25,50]],90000,5001,90000,5000,null,0]},null]"""
# Release 1.4.0 wrote this after 171 seconds. Partition 0 is in a crash loop, 1 is read again and again, and 2 has lost records.
EVIDENCE_OF_1_4_0 = """[{
"t-0":[171000,[900,1710,810,3112746891,0,false,null,true,false],[],[3000,3000,3000,3000,3000,3000,3000,3000],[],160000,null,90000,
5000,50000,0,16000,3000,[160000,8,true],null,null,[],0],
"t-1":[171000,[350,5000,4650,3112746891,0,false,null,true,false],[[160000,250,5000],[165000,300,5000],[170000,350,5000]],
[4000,4000,4000,4000,4000,4000,4000,4000],[],170000,156000,170000,5000,null,0,0,0,null,[135000,3,1200,400,45000],null,[],0],
"t-2":[171000,[910,2210,1300,3112746891,500,false,171000,true,false],[[160000,880,2100],[165000,895,2150],[170000,910,2200]],
[4000,4000,4000,4000,4000,4000,4000,4000],[],170000,156000,170000,5000,null,0,0,0,null,null,[60000,1,335,165,0],
[[15000,15000,595],[170000,170000,1280],[170000,170000,1280]],0]},null,[1,2603586801,171000,null,false]]"""


def at(committed, end, index=0, *, member="m", topic="t", **fields):
    return Position("g", topic, index, committed, end, member, **fields)


def group_of(*positions, members=("m",), state=None, **fields):
    """Return a group in which only these members own partitions. A classic group that rebalances shows no owners."""
    owners = () if state == "PreparingRebalance" else members
    owned = tuple(row if row.member in owners else replace(row, member=None) for row in positions)
    described = tuple(Member(member, "c", "h") for member in members)
    return Group("g", state or ("Stable" if members else "Empty"), 1, described, owned, **fields)


def history(seconds, group_at):
    """Return the progress at each second."""
    return [progress for _, progress in progresses((second, group_at(second)) for second in range(seconds))]


def findings(progress_list):
    return {(progress.status, progress.cause) for progress in progress_list}


def last_commit(second):
    return second // 5 * 5


def blocked(second, member="m"):
    """Ten records arrive a second, and the group gets no further than it was after a minute."""
    return at(10 * min(last_commit(second), 60), 10 * second, member=member)


def test_rebalance_that_outlasts_a_session_timeout_is_stuck():
    def group_at(second):
        return group_of(blocked(second), members=("m", "n")[: 1 + (second > 62)], state="PreparingRebalance" * (second > 62))

    found = history(200, group_at)
    assert findings(found[63:125]) == {(Status.REBALANCING, None)}
    assert findings(found[130:]) == {(Status.STUCK, Cause.REBALANCE_STALLED)}
    assert "has not ended for at least 2 min, and the record at t-0, offset 600 waits" in plain_text(group_at(199), found[199])


def test_member_that_keeps_rejoining_a_hung_rebalance_is_no_crash_loop():
    def group_at(second):
        members = ("m", f"n{second // 45}") if second > 62 else ("m",)
        return group_of(blocked(second), members=members, state="PreparingRebalance" * (second > 62))

    assert findings(history(400, group_at)[130:]) == {(Status.STUCK, Cause.REBALANCE_STALLED)}


def test_rebalance_does_not_clear_a_block():
    found = history(130, lambda second: group_of(blocked(second), state="PreparingRebalance" * (100 < second < 120)))
    assert findings(found[80:]) == {(Status.STUCK, Cause.BLOCKED)}


@pytest.mark.parametrize("pause", [10, 300])
def test_crash_loop_is_stuck_also_while_it_has_no_members(pause):
    def group_at(second):
        run, age = divmod(second - 62, pause)
        member = "m" if second <= 62 else f"m{run}"
        return group_of(blocked(second, member), members=(member,) if second <= 62 or age == 0 else ())

    found = history(700, group_at)
    assert findings(found[130 + pause :]) == {(Status.STUCK, Cause.CRASH_LOOP)}
    assert (found[-1].restarts, found[-1].waited_seconds, found[-1].stuck_at.committed) == (637 // pause + 1, 638, 600)
    assert not found[-1].is_abandoned


def test_consumers_that_each_get_a_little_further_fall_behind_in_a_crash_loop():
    def group_at(second):
        member = f"m{second // 20}"
        committed = second // 20 * 30
        return group_of(at(committed, 10 * second, member=member, seconds_behind=second - committed / 10), members=(member,))

    found = history(300, group_at)
    assert findings(found[120:]) == {(Status.FALLING_BEHIND, Cause.CRASH_LOOP)}
    assert "at a record after t-0, offset 420" in plain_text(group_at(299), found[299])


def test_epoch_shows_members_that_no_poll_has_seen():
    found = history(150, lambda second: group_of(at(7, 90), members=(), epoch=second // 10 * 2))
    assert findings(found[65:]) == {(Status.STUCK, Cause.CRASH_LOOP)}


def test_short_job_is_no_crash_loop_although_its_generation_is_seen_after_its_commit():
    def group_at(second):
        committed = second // 120 * 120
        return group_of(at(committed, second + 5), members=(), unseen_generation=(second - 1) // 120 * 2 + 1)

    assert Cause.CRASH_LOOP not in {progress.cause for progress in history(800, group_at)}


def test_commits_in_another_partition_show_members_that_no_poll_has_seen():
    def group_at(second):
        return group_of(blocked(second), at(second // 20 * 20, second, 1), members=("m",) if second < 62 else ())

    assert findings(history(300, group_at)[130:]) == {(Status.STUCK, Cause.CRASH_LOOP)}


def test_crash_loop_before_the_first_commit_is_found():
    def group_at(second):
        member = f"m{second}"
        return group_of(at(None, second, member=member), members=(member,)) if second % 10 == 1 else group_of(members=())

    found = history(150, group_at)
    assert findings(found[80:]) == {(Status.STUCK, Cause.CRASH_LOOP)}
    assert found[-1].stuck_at.next_offset == 0
    assert all(progress.is_undecided or progress.is_in_trouble for progress in found[22:])


def test_consumers_that_stop_and_start_one_by_one_are_no_crash_loop():
    def group_at(second):
        members = ("m", "n", "o")[: max(0, 65 - second)] + ("p", "q", "r")[: max(0, second - 200)]
        return group_of(blocked(second, "m" if second < 100 else "p"), members=members)

    assert Status.STUCK not in {progress.status for progress in history(210, group_at)}


def test_loss_is_remembered_for_ten_minutes_and_is_no_reading():
    def group_at(second):
        committed = 4 * last_commit(second) + (1000 if second >= 105 else 0)
        return group_of(at(committed, 1500 + 4 * second, log_start=1400 if second >= 102 else 0))

    found = history(720, group_at)
    assert {(progress.cause, progress.lost, progress.is_in_trouble) for progress in found[105:705]} == {
        (Cause.RECORDS_DELETED, 1000, True)
    }
    assert {progress.consumed_per_second for progress in found[90:130]} == {4}
    assert found[-1].lost == 0


@pytest.mark.parametrize("trail", [0, 10], ids=["deleted after the commit", "deleted after the fetch"])
def test_deletion_of_records_that_were_read_is_no_loss(trail):
    found = history(100, lambda second: group_of(at(40 * last_commit(second), 9000, log_start=second // 30 * (1200 + trail))))
    assert {progress.lost for progress in found} == {0}


def test_stale_offset_beside_a_purge_is_no_loss():
    def group_at(second):
        purged, committed = second // 30 * 30, (second - (second == 120)) // 30 * 30
        start, offset, end = (10 * moment + 2000 * (moment >= 100) for moment in (purged, committed, second))
        return group_of(at(offset, end, log_start=start))

    assert not any(progress.is_in_trouble for progress in history(200, group_at)[121:])


def test_deleted_marker_of_a_transaction_is_no_trouble():
    assert not assess(group_of(at(100, 101, log_start=101)), []).is_in_trouble


def test_partition_without_a_leader_does_not_hide_a_dead_consumer():
    assert assess(group_of(at(100, 1000), at(100, None, 1), members=()), []).is_in_trouble


def test_consumer_that_keeps_returning_to_the_start_is_stuck_until_it_stops():
    found = history(300, lambda second: group_of(at(10 * last_commit(second % 30 if second < 150 else second - 120), 5000)))
    assert findings(found[60:180]) == {(Status.STUCK, Cause.REPLAY)}
    assert (found[-1].status, found[-1].rewinds, found[-1].replayed) == (Status.CATCHING_UP, 4, 1000)


def test_resets_by_an_operator_are_named_but_no_loop():
    def group_at(second):
        return group_of(at(10 * last_commit(second % 40), 5000), members=() if second % 40 in (39, 0) else ("m",))

    found = history(100, group_at)
    assert Status.STUCK not in {progress.status for progress in found}
    assert (found[-1].status, found[-1].cause, found[-1].is_in_trouble) == (Status.CATCHING_UP, Cause.REPLAY, False)


def test_topic_that_was_created_again_is_no_replay():
    found = history(60, lambda second: group_of(at(900, 900) if second < 30 else at(second - 30, second - 30)))
    assert {progress.rewinds for progress in found} == {0}


def test_new_partition_with_records_is_stuck_until_it_has_an_owner():
    found = history(150, lambda second: group_of(at(second, second), at(None, 50, 1, member="m" if second >= 100 else None)))
    assert findings(found[20:100]) == {(Status.STUCK, Cause.UNASSIGNED)}
    assert not any(progress.is_in_trouble for progress in found[100:])


def test_topic_that_the_group_has_left_does_not_count_also_during_restarts():
    def group_at(second):
        member, is_rebalancing = f"m{second // 20}", second % 20 == 19
        positions = at(second, second, member=member), at(5, 10 * second + 6, topic="old", member=None)
        if is_rebalancing:
            return group_of(*positions, members=(member,), state="PreparingRebalance")
        return group_of(*positions, members=(member,), subscribed_topics=("t",))

    found = history(200, group_at)
    assert {(progress.lag, progress.is_in_trouble, progress.partitions[1].cause) for progress in found} == {
        (0, False, Cause.UNSUBSCRIBED)
    }


def trailing(second, speed=1.0, stops_at=10_000):
    """Ten records arrive a second. The consumer begins a minute behind, and reads at this fraction of that rate."""
    committed = int(10 * speed * last_commit(min(second, stops_at)))
    return group_of(at(committed, 10 * (second + 60), seconds_behind=second + 60 - committed / 10))


def test_steady_delay_is_no_trouble_but_hides_no_block():
    found = history(200, lambda second: trailing(second, stops_at=150))
    assert findings(found[30:155]) == {(Status.CAUGHT_UP, Cause.STEADY_DELAY)}
    assert found[100].delay_seconds == 65
    assert findings(found[170:]) == {(Status.STUCK, Cause.BLOCKED)}


@pytest.mark.parametrize(
    ("speed", "seconds", "status"),
    [(0.5, 20, Status.FALLING_BEHIND), (0.9, 220, Status.FALLING_BEHIND), (1.1, 220, Status.CATCHING_UP)],
)
def test_delay_that_drifts_is_not_steady(speed, seconds, status):
    assert findings(history(400, lambda second: trailing(second, speed))[seconds:]) == {(status, None)}


def test_delay_that_grows_slowly_from_nothing_is_never_steady():
    def group_at(second):
        committed = 9 * last_commit(second)
        return group_of(at(committed, 10 * second, seconds_behind=second - committed / 10))

    assert findings(history(900, group_at)[160:]) == {(Status.FALLING_BEHIND, None)}


def test_slow_drift_is_no_success_before_it_is_found():
    found = history(200, lambda second: trailing(second, 0.9))
    assert all(progress.is_undecided or progress.is_in_trouble for progress in found)


def test_slow_drift_stays_trouble_once_it_is_found():
    found = progresses((second, trailing(second, 0.95)) for second in range(0, 2400, 4))
    assert findings(progress for second, progress in found if second > 500) == {(Status.FALLING_BEHIND, None)}


def test_slow_consumer_falls_behind_through_restarts():
    def group_at(second):
        member, committed = f"m{second // 20}", 3 * last_commit(second)
        position = at(committed, 10 * second, member=member, seconds_behind=second - committed / 10)
        return group_of(position, members=(member,), state="PreparingRebalance" * (second % 20 < 4))

    assert findings(history(300, group_at)[60:]) == {(Status.FALLING_BEHIND, None)}


def test_burst_whose_records_grow_old_while_they_are_read_is_no_trouble():
    found = history(300, lambda second: group_of(at(10 * last_commit(second), 5000, seconds_behind=second)))
    assert findings(found[20:]) == {(Status.CATCHING_UP, None)}


@pytest.mark.parametrize(("other_rate", "cause"), [(10, Cause.OVERLOADED_PARTITION), (50, None)])
def test_partition_is_overloaded_only_if_the_others_keep_up(other_rate, cause):
    found = history(60, lambda second: group_of(at(10 * second, 50 * second), at(10 * second, other_rate * second, 1)))
    assert findings(found[20:]) == {(Status.FALLING_BEHIND, cause)}


def test_abandoned_group_ranks_below_all_other_trouble():
    stopped = history(700, lambda second: group_of(blocked(second), members=("m",) if second < 62 else ()))
    never_seen = assess(group_of(at(7, 90), members=()), [])
    without_leader = assess(group_of(at(7, None)), [])
    assert (stopped[600].is_abandoned, stopped[-1].is_abandoned, never_seen.is_abandoned) == (False, True, True)
    assert without_leader.rank > stopped[600].rank > never_seen.rank > stopped[30].rank


def test_evidence_of_release_1_3_0_is_continued():
    stored = Sample(90_000, {}, {}, evidence={"g": evidence_from_flat_json(json.loads(EVIDENCE_OF_1_3_0))})
    group = group_of(at(600, 910, member="b"), at(450, 910, 1, member="b"), members=("b",))
    progress = assess(group, [with_evidence(sample_of(Cluster(), 91_000, [group]), stored)])
    assert [verdict.status for verdict in progress.partitions] == [Status.STUCK, Status.FALLING_BEHIND]
    assert (progress.waited_seconds, progress.commit_seconds) == (29, 4)


def test_evidence_of_release_1_4_0_gives_the_verdicts_of_that_release():
    stored = Sample(171_000, {}, {}, evidence={"g": evidence_from_flat_json(json.loads(EVIDENCE_OF_1_4_0))})
    losing = at(910, 2220, 2, member="m8", log_start=500, seconds_behind=172)
    group = group_of(at(900, 1720, member="m8"), at(350, 5000, 1, member="m8"), losing, members=("m8",))
    progress = assess(group, [with_evidence(sample_of(Cluster(), 172_000, [group]), stored)])
    assert [(row.status, row.cause, row.waited_seconds, row.consumed_per_second) for row in progress.partitions] == [
        (Status.STUCK, Cause.CRASH_LOOP, 81, None),
        (Status.STUCK, Cause.REPLAY, 2, 10),
        (Status.FALLING_BEHIND, Cause.RECORDS_DELETED, 2, 3),
    ]
    assert (progress.restarts, progress.rewinds, progress.replayed, progress.lost, progress.commit_seconds) == (
        4,
        3,
        1200,
        335,
        4,
    )


@pytest.mark.parametrize("scenario", ["crash loop", "loss to retention", "replay", "steady delay"])
def test_evidence_survives_json(scenario):
    sample = None
    for now, group in Incident(SCENARIOS.index(scenario)).snapshots():
        sample = with_evidence(sample_of(Cluster(), round(now * 1000), [group]), sample)
    loaded = evidence_from_json(json.loads(json.dumps(sample.evidence["g"])))
    assert repr(loaded) == repr(sample.evidence["g"])  # Equality would not tell a named tuple from a plain one.


@pytest.mark.parametrize("seeds", soak_after(1, [range(len(SCENARIOS)), range(2000, 2280)]))
def test_causes_agree_with_generated_incidents(seeds):
    counts = sum(map(incident_score, seeds), Counter())
    assert counts["healthy, but alarm"] < 0.01 * counts["healthy"]
    for scenario in (*INCIDENTS, "left topic", "steady delay"):
        assert counts[f"{scenario}, and right"] >= 0.9 * counts[scenario] > 0, scenario
