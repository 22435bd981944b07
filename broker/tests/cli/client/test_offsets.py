"""Tests looking up offsets by timestamp against a real broker, and grouping partitions by leader."""

import pytest
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.offsets import EARLIEST, LATEST, MAX_TIMESTAMP, by_leader, list_offsets
from tinykraft_wire.protocol.errors import KafkaError

from ..conftest import MakeTopic, Run


def test_offsets_are_listed_for_latest_earliest_and_a_timestamp(cluster: Cluster, run: Run, make_topic: MakeTopic) -> None:
    topic = make_topic(2)
    # All three records have the same key, so the other partition stays empty.
    run("console-producer", "--topic", topic, "--property", "parse.key=true", stdin=b"k\t1\nk\t2\nk\t3\n")
    partitions = [(topic, 0), (topic, 1)]
    assert sorted(list_offsets(cluster, partitions, LATEST).values()) == [0, 3]
    assert set(list_offsets(cluster, partitions, EARLIEST).values()) == {0}
    assert sorted(list_offsets(cluster, partitions, 0).values()) == [-1, 0]  # -1: no record at or after that time.
    assert set(list_offsets(cluster, partitions, 2**62).values()) == {-1}
    assert max(list_offsets(cluster, partitions, MAX_TIMESTAMP).values()) in (0, 1, 2)


def test_empty_partition_list_sends_no_request() -> None:
    with Cluster("127.0.0.1:1", "tests") as unreachable:
        assert list_offsets(unreachable, [], LATEST) == {}


def test_unknown_partition_and_topic_are_named_in_the_error(cluster: Cluster, make_topic: MakeTopic) -> None:
    topic = make_topic(2)
    with pytest.raises(KafkaError, match=f"topic '{topic}' has no partition 5, only 2 partitions from 0"):
        list_offsets(cluster, [(topic, 5)], LATEST)
    with pytest.raises(KafkaError, match="topic 'nowhere' does not exist"):
        list_offsets(cluster, [("nowhere", 0)], LATEST)


def test_partitions_are_grouped_by_leader() -> None:
    leaders = {"a": {0: 1, 1: 2}, "b": {0: 1, 1: -1}}  # By topic and partition; -1 means no leader.
    assert by_leader([("a", 0), ("a", 1), ("b", 0)], leaders) == {1: {"a": [0], "b": [0]}, 2: {"a": [1]}}
    with pytest.raises(KafkaError, match="b-1 has no leader"):
        by_leader([("b", 1)], leaders)
