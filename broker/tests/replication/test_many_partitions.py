"""Tests that changes of many partitions reach a follower over several responses, since it handles a response in one turn.

One response has changes of at most `FILLED_PER_TURN` partitions, so that the follower's event loop is not blocked for long.
"""

from itertools import pairwise

import pytest
from tinykraft.server.handlers.fetch import FILLED_PER_TURN
from tinykraft_wire.protocol.messages.metadata_records import PartitionRecord, TopicRecord

from .cluster import Cluster
from .node import batch, topic_id

MANY = 2 * FILLED_PER_TURN + 50


@pytest.fixture
def cluster() -> Cluster:
    return with_partitions(MANY)


def with_partitions(count: int) -> Cluster:
    """Return a cluster in which broker 1 leads `count` partitions, each with one record that broker 2 lacks."""
    made = Cluster((1, 2))
    roles = {"replicas": [1, 2], "isr": [1, 2], "leader": 1, "leader_epoch": 0, "partition_epoch": 0}
    partitions = [PartitionRecord(partition_id=index, topic_id=topic_id(1), **roles) for index in range(count)]
    made.agree(TopicRecord(name="t", topic_id=topic_id(1)), *partitions)
    for _ in range(10):
        made.tick(100)
        made.fetch(2)
    for index in range(count):
        made[1].replicas.append(made[1].partition("t", index), batch(), 1)
    return made


def after_each_fetch(cluster: Cluster, node_id: int, has) -> list[int]:
    """Let broker 2 fetch four times, and after each fetch count the partitions on `node_id` for which `has` is true."""
    counts = []
    for _ in range(4):
        cluster.fetch(2)
        counts.append(sum(has(cluster[node_id].partition("t", index)) for index in range(MANY)))
    return counts


@pytest.mark.ci
def test_each_part_is_acknowledged_by_the_next_fetch(cluster: Cluster) -> None:
    committed = after_each_fetch(cluster, 1, lambda partition: partition.high_watermark == 1)
    assert committed == [0, FILLED_PER_TURN, 2 * FILLED_PER_TURN, MANY]


@pytest.mark.ci
def test_new_log_start_offsets_come_in_parts(cluster: Cluster) -> None:
    cluster.catch_up(2)
    for index in range(MANY):
        cluster[1].replicas.delete_before(cluster[1].partition("t", index), 1)
    deleted = after_each_fetch(cluster, 2, lambda partition: partition.log.log_start_offset == 1)
    assert deleted == [FILLED_PER_TURN, 2 * FILLED_PER_TURN, MANY, MANY]


@pytest.mark.full
def test_new_high_watermarks_come_in_parts() -> None:
    count, learned = 4 * FILLED_PER_TURN, [0]
    cluster = with_partitions(count)
    while learned[-1] < count and len(learned) < 20:
        cluster.fetch(2)
        learned.append(sum(cluster[2].partition("t", index).high_watermark for index in range(count)))
    assert learned[-1] == count
    assert max(after - before for before, after in pairwise(learned)) == FILLED_PER_TURN
