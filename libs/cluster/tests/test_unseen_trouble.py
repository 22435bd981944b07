"""A group is not called healthy, or shown reading, on the strength of what cannot be seen."""

import json
from dataclasses import replace

import pytest
from incident_histories import progresses
from tinykraft_cluster.encoding import cluster_of, plain
from tinykraft_cluster.progress import Cause, Status, assess
from tinykraft_cluster.values import Cluster, Group, Member, Position
from tinykraft_cluster.wording import plain_text


def history(seconds, group_at):
    """Return the progress at each second."""
    return [progress for _, progress in progresses((second, group_at(second)) for second in range(seconds))]


def findings(progress_list):
    return {(progress.status, progress.cause) for progress in progress_list}


def is_healthy(progress):
    return not progress.is_in_trouble and not progress.is_undecided


def shop(second, members, *, read_until=60, written_until=10_000):
    """A record a second arrives in two topics. `a` reads `orders`, and `b` reads `payments` until that second."""
    committed, end = min(second // 5 * 5, read_until, written_until), min(second, written_until)
    owner = "b" if second <= read_until else None
    positions = Position("g", "orders", 0, second, second, "a"), Position("g", "payments", 0, committed, end, owner)
    topics = ("orders", "payments") if owner else ("orders",)
    return Group("g", "Stable", 1, tuple(Member(name, "c", "h") for name in members), positions, subscribed_topics=topics)


def reader(committed, end, state="Stable", **fields):
    members = () if state == "Empty" else (Member("m", "c", "h"),)
    position = Position("g", "t", 0, committed, end, "m" if state == "Stable" else None, **fields)
    return Group("g", state, 1, members, (position,), subscribed_topics=("t",) if state == "Stable" else None)


@pytest.mark.parametrize("later_members", ["a", "ac"], ids=["alone", "another joins much later"])
def test_busy_topic_whose_only_consumer_has_died_is_stuck(later_members):
    def group_at(second):
        return shop(second, "ab" if second <= 60 else "a" if second < 200 else later_members)

    found = history(800, group_at)
    assert not any(map(is_healthy, found[61:]))
    assert findings(found[80:]) == {(Status.STUCK, "consumer_left")}
    assert (found[-1].lag, found[-1].consumed_per_second) == (739, 1)
    assert "the last consumer of payments has left the group, and the record at payments-0" in plain_text(
        group_at(799), found[-1]
    )


def test_consumer_that_does_not_return_from_a_deployment_is_missed():
    def group_at(second):
        return shop(second, "ab" if second < 55 else "b" if second <= 60 else "a")

    assert findings(history(100, group_at)[80:]) == {(Status.STUCK, "consumer_left")}


@pytest.mark.parametrize("gap", [0, 30])
def test_topic_is_retired_if_its_consumer_is_replaced_also_when_the_group_shrinks_later(gap):
    def group_at(second):
        return shop(second, "ab" if second <= 60 else "ac" if 60 + gap < second < 200 else "a")

    assert all(map(is_healthy, history(300, group_at)[61 + gap :]))


def test_quiet_topic_needs_no_consumer():
    assert all(map(is_healthy, history(200, lambda second: shop(second, "ab" if second <= 60 else "a", written_until=50))[61:]))


def test_busy_topic_that_was_left_before_the_first_sample_is_undecided():
    progress = history(30, lambda second: shop(second + 100, "a"))[-1]
    assert (progress.status, progress.cause, progress.is_undecided) == (Status.UNKNOWN, Cause.UNSUBSCRIBED, True)
    assert "records arrive in payments-0, but no member subscribes" in plain_text(shop(129, "a"), progress)


def test_missing_topic_is_trouble_also_while_the_group_catches_up():
    found = history(60, lambda second: replace(reader(10 * second, 5000), missing_topics=("hidden",)))
    assert findings(found) == {(Status.UNKNOWN, Cause.TOPIC_MISSING)}


def test_group_with_a_hidden_topic_does_not_recover_by_losing_its_members():
    def group_at(second):
        if second < 10:
            return replace(reader(5, 5), missing_topics=("hidden",))
        return reader(5, 5, "Empty" if second < 700 else "Stable")

    found = history(710, group_at)
    assert {(progress.cause, progress.is_undecided) for progress in found[10:700]} == {("offsets_unseen", True)}
    assert is_healthy(found[-1])


def test_group_without_members_or_visible_offsets_is_undecided():
    assert assess(Group("g", "Empty", 1), []).is_undecided


def test_blind_spot_survives_json():
    group = replace(reader(5, 5), blind_spot="hidden_topic")
    loaded = cluster_of(json.loads(json.dumps(Cluster(groups={"g": group}), default=plain))).groups["g"]
    progress = assess(loaded, [])
    assert (progress.cause, progress.is_in_trouble, progress.trouble_at) == (Cause.TOPIC_MISSING, True, None)
    assert plain_text(loaded, progress) == "the group reads a topic that this user may not see, and Kafka does not name it."


@pytest.mark.parametrize(
    "later",
    [
        lambda second: reader(30, second, "PreparingRebalance"),
        lambda second: reader(30, None if second < 90 else second),
        lambda second: reader(30, second, last_stable=30 if second < 90 else second),
        lambda second: reader(30, second, log_start=second),
    ],
    ids=["a rebalance hangs", "the leader is away", "a transaction ends", "the records are deleted"],
)
def test_rate_is_zero_while_the_offset_stands(later):
    found = history(120, lambda second: reader(second // 5 * 5, second) if second <= 31 else later(second))
    assert found[30].consumed_per_second == 1
    assert {progress.consumed_per_second or 0 for progress in found[45:]} == {0}


def test_trouble_of_the_whole_group_names_the_partition_with_the_largest_lag():
    group = Group("g", "Empty", 1, (), tuple(Position("g", "t", index, 0, end) for index, end in enumerate((5, 90, 0))))
    assert plain_text(group, assess(group, [])).endswith("The worst partition is t-1.")
