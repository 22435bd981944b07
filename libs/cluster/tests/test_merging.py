"""Tests how contradictory reports of two Kafka brokers are merged into one snapshot.

An `Overview` is the cluster's metadata. A `Report` is what one broker knows beyond that: (node id, log start offsets, end
offsets, names, the groups that it coordinates). `Coordinated` is a group's id, state, members and committed offsets.
"""

from tinykraft_cluster.merging import OFFSETS_TOPIC, Report, with_groups, with_offsets
from tinykraft_cluster.queries import NO_NAMES, Coordinated, Overview
from tinykraft_cluster.values import Member, Partition


def test_stale_report_of_a_former_leader_does_not_override_the_current_leader() -> None:
    """Broker 1 leads the offsets partition, and so coordinates the group. Broker 2 led it before, and still reports offset 40."""
    key = OFFSETS_TOPIC, 0
    # Leader 1 in epoch 2, with the replicas 1 and 2 and the ISR 1.
    seen = Overview("id", {}, {key: Partition(*key, 1, 2, (1, 2), (1,))})
    reports = [
        Report(node_id, {key: 0}, {key: end}, NO_NAMES, (Coordinated("readers", "Stable", (), {key: end}),))
        for node_id, end in ((1, 90), (2, 40))
    ]
    partitions = with_offsets(seen, *reports)
    assert partitions[key].log_end == 90
    group = with_groups(partitions, {}, *reports)["readers"]
    assert (group.coordinator, group.positions[0].committed) == (1, 90)


def test_partition_of_a_subscribed_topic_has_a_position_before_it_is_assigned() -> None:
    partitions = {("orders", index): Partition("orders", index, 1, 0, (1,), (1,), log_start=0, log_end=7) for index in range(2)}
    member = Member("reader-1", "reader", "/127.0.0.1", (("orders", 0),))
    readers = Coordinated("readers", "Stable", (member,), {}, subscribed=frozenset({"orders"}), is_subscription_known=True)
    group = with_groups(partitions, {}, Report(1, {}, {}, NO_NAMES, (readers,)))["readers"]
    assert group.subscribed_topics == ("orders",)
    assert [(position.member, position.log_end) for position in group.positions] == [("reader-1", 7), (None, 7)]


def test_streams_task_has_no_position_in_an_input_topic_that_lacks_its_partition() -> None:
    keys = ("narrow", 0), ("wide", 0), ("wide", 1)
    partitions = {key: Partition(*key, 1, 0, (1,), (1,), log_start=0, log_end=0) for key in keys}
    member = Member("thread-1", "app", "/127.0.0.1", (*keys, ("narrow", 1)))
    report = Report(1, {}, {}, NO_NAMES, (Coordinated("app", "Stable", (member,), {}, "streams"),))
    positions = with_groups(partitions, {}, report)["app"].positions
    assert tuple((position.topic, position.partition) for position in positions) == keys
