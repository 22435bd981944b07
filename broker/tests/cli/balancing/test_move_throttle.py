"""Tests that the throttle of `rebalance` and `decommission` leaves the throttles that others have set unchanged.

Kafka throttles a replica if its broker has a rate and its topic lists it as `partition:broker`. The commands mark their own list
entries with a zero before the broker id ("0:01"). Beside each rate they store a marker setting, whose name records the previous
rate. `rate_changes(settings, rate)` returns the changes that set a rate, or with None restore the previous one. `list_changes`
removes the commands' own entries for partitions that are no longer `moving`, and adds the `needed` ones. In a change, the value
None deletes the setting.
"""

import pytest
from tinykraft.cli.balancing.move_throttle import list_changes, rate_changes
from tinykraft.cli.client import throttles
from tinykraft.cli.client.throttles import APPEND, FOLLOWERS, LEADERS, RATES, SUBTRACT, ListEdit
from waiting import wait_until

SENDS, FETCHES = RATES  # The names of the leader's and the follower's rate settings.


def after(settings, rate):
    """Return the settings after applying `rate`, as DescribeConfigs shows them: without the values of unknown names."""
    changes = rate_changes(settings, rate)
    kept = {name: value for name, value in settings.items() if name not in changes}
    return kept | {name: value if name in RATES else None for name, value in changes.items() if value is not None}


# `by_hand` is what an operator had set. `rates` has the rate of each run that was interrupted before its cleanup.
@pytest.mark.parametrize("by_hand", [{}, {SENDS: "7"}, {SENDS: "100", FETCHES: "200"}, {"log.retention.ms": "5"}])
@pytest.mark.parametrize("rates", [[], [100], [100, 100], [100, 200], [200, 7, 100]])
def test_original_rates_are_restored_after_any_number_of_interrupted_runs(by_hand, rates):
    settings = by_hand
    for rate in rates:
        settings = after(settings, rate)
        assert [settings[name] for name in RATES] == [str(rate)] * 2
        assert not rate_changes(settings, rate)
    assert after(settings, None) == by_hand


def test_rate_that_somebody_else_changed_or_removed_is_left_alone():
    settings = after({SENDS: "7", FETCHES: "8"}, 100) | {SENDS: "9"}
    del settings[FETCHES]
    assert after(settings, None) == after(after(settings, 100), None) == {SENDS: "9"}


@pytest.mark.parametrize(
    ("present", "needed", "moving", "change"),
    [
        ("0:1", ["0:01"], [0], {LEADERS: ListEdit(APPEND, ["0:01"])}),
        ("*", ["0:01"], [0], None),
        ("0:1,0:01,1:01,2:0", [], [1], {LEADERS: ListEdit(SUBTRACT, ["0:01"])}),
        ("0:01,0:00", [], [], {LEADERS: None}),
        ("0:1,2:10", [], [], None),
    ],
)
def test_only_own_entries_of_a_list_are_added_and_removed(present, needed, moving, change):
    changes = list_changes({("t", LEADERS): present}, {("t", LEADERS): needed}, [("t", index) for index in moving])
    assert changes.get("t") == change


def test_a_replica_is_throttled_only_if_it_is_listed_and_its_broker_has_a_rate(cluster, make_topic):
    topic = make_topic(2)
    throttles.alter_topics(cluster.any(), {topic: {FOLLOWERS: "0:01"}})
    wait_until(lambda: (topic, FOLLOWERS) in throttles.topic_values(cluster), "the list")
    # The arguments are the partition, its leader and its followers.
    assert not throttles.is_throttled(cluster, (topic, 0), 1, [1])
    throttles.alter_brokers(cluster, [1], {FETCHES: "100"})
    try:
        wait_until(lambda: throttles.is_throttled(cluster, (topic, 0), 1, [1]), "the rate")
        assert not throttles.is_throttled(cluster, (topic, 1), 1, [1])
    finally:
        throttles.alter_brokers(cluster, [1], {FETCHES: None})
