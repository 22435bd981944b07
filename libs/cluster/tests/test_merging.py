"""Tests how contradictory reports of two Kafka brokers are merged into one snapshot."""

from tinykraft_cluster.merging import OFFSETS_TOPIC, Report, with_groups, with_offsets
from tinykraft_cluster.queries import NO_NAMES, Coordinated, Overview
from tinykraft_cluster.values import Partition


def test_stale_report_of_a_former_leader_does_not_override_the_current_leader() -> None:
    key = OFFSETS_TOPIC, 0
    seen = Overview("id", {}, {key: Partition(*key, 1, 2, (1, 2), (1,))})
    reports = [
        Report(node_id, {key: 0}, {key: end}, NO_NAMES, (Coordinated("readers", "Stable", (), {key: end}),))
        for node_id, end in ((1, 90), (2, 40))
    ]
    partitions = with_offsets(seen, *reports)
    assert partitions[key].log_end == 90
    group = with_groups(partitions, {}, *reports)["readers"]
    assert (group.coordinator, group.positions[0].committed) == (1, 90)
