"""Tests of the console's cluster map: a table with a row for each partition and a tile for each replica.

Topics without room for their rows are folded (collapsed) into a summary, `Folded(topic, partitions, under-replicated
partitions)`. `draw` builds the map. `matching` returns the topics that a filter finds, and `listed` returns the summaries that
are shown.
"""

from dataclasses import replace

import pytest
from board_web.kafka.console.maps import FOUND_PARTITIONS_MAX, PARTITIONS_MAX, Folded, draw, matching
from board_web.kafka.console.templatetags.console import FOLDED_MAX, listed
from tinykraft_cluster.values import Broker, Cluster, Group, Partition, Position


def cluster(topics: dict[str, int], groups: int = 0) -> Cluster:
    """`topics` maps names to partition counts. Broker 1 leads, 2 hangs, 3 is down, 4 has no replica, and 5 is out of sync."""
    brokers = {
        1: Broker(1, "localhost", 1, fenced=False, answers=True),
        2: Broker(2, "localhost", 2, fenced=False, hangs=True),
        3: Broker(3, "localhost", 3, fenced=True),
        4: Broker(4, "localhost", 4, fenced=False, answers=True),
        5: Broker(5, "localhost", 5, fenced=False, answers=True),
    }
    keys = [(topic, index) for topic, count in topics.items() for index in range(count)]
    partitions = {key: Partition(*key, 1, 1, (1, 2, 3, 5), (1,), (), 0, 7) for key in keys}
    group_names = [f"group-{number:03}" for number in range(groups)]
    groups_by_name = {
        name: Group(name, "Stable", 1, (), tuple(Position(name, *key, 5, 7) for key in keys)) for name in group_names
    }
    return Cluster("id", brokers, None, partitions, groups_by_name, groups_complete=True)


def test_each_replica_gets_a_tile_with_its_state() -> None:
    (row,) = draw(cluster({"orders": 1}, groups=1)).rows
    states = [None if tile is None else (tile.state, tile.end) for tile in row.tiles]
    # A hanging broker is "silent", and a stopped one "off".
    assert states == [("leader", 7), ("silent", None), ("off", None), None, ("behind", None)]  # One for each broker.
    # A row's readers are the consumer groups' positions in that partition.
    assert [(reader.committed, reader.lag) for reader in row.readers if reader] == [(5, 2)]


@pytest.mark.ci
def test_a_thousand_partitions_and_a_hundred_groups_are_folded() -> None:
    other_topics = {f"topic-{number:03}": 10 for number in range(95)}
    large_cluster = cluster({"article-topic": 3, "__consumer_offsets": 50, **other_topics}, groups=100)
    # Without a filter, only the site's own topic gets rows, and only six groups get columns.
    cluster_map = draw(large_cluster)
    assert {row.topic for row in cluster_map.rows} == {"article-topic"}
    assert (cluster_map.folded_partitions, cluster_map.folded_under_replicated, len(cluster_map.groups)) == (1000, 1000, 6)
    # Rows are also limited in a cluster without the site's topics, and with a filter, which ignores case.
    assert len(draw(cluster(other_topics, groups=1)).rows) <= PARTITIONS_MAX
    assert len(matching(large_cluster, "TOPIC-00")) == 10
    assert len(draw(large_cluster, matching(large_cluster, "topic")).rows) <= FOUND_PARTITIONS_MAX


def test_a_fifth_group_gets_a_column_and_widens_the_map() -> None:
    maps = [draw(cluster({"article-topic": 1}, groups=count)) for count in (4, 5)]
    of_three_brokers = [replace(drawn, columns=drawn.columns[:3]) for drawn in maps]
    assert [(len(drawn.groups), drawn.is_wide) for drawn in of_three_brokers] == [(4, False), (5, True)]


def test_filter_that_matches_nothing_gives_no_rows() -> None:
    small_cluster = cluster({"orders": 1})
    assert draw(small_cluster, matching(small_cluster, "payments")).rows == ()


def test_matching_topic_with_too_many_partitions_is_folded() -> None:
    large_cluster = cluster({"orders": 1000, "orders-late": 2, "payments": 1})
    cluster_map = draw(large_cluster, matching(large_cluster, "orders"))
    assert (len(cluster_map.rows), [summary.topic for summary in cluster_map.folded]) == (2, ["orders"])
    assert draw(large_cluster, ["orders"]).rows == ()


def test_folded_topics_keep_their_order_and_troubled_ones_are_always_listed() -> None:
    names = [f"topic-{number:03}" for number in range(FOLDED_MAX + 1)]
    # There is one topic too many. Only the last has an under-replicated partition, so it displaces the one before it.
    folded = [Folded(name, 3, int(name == names[-1])) for name in names]
    assert [summary.topic for summary in listed(folded)] == [*names[:-2], names[-1]]
