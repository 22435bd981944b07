"""Tests of group commit with flush.messages=1: a leader briefly holds appends back so that they share one fsync.

It waits for as many appends as shared the previous fsync, for `LINGER_MS` at most.

A partition's `writers` is that number of appends, and `held_from` is the first offset that it holds back, or `NEVER`.
"""

import pytest
from tinykraft.replication.group_commit import LINGER_BYTES, LINGER_MS
from tinykraft.replication.partition import ALL_REPLICAS, NEVER, FollowerFetch
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.metadata_records import PartitionRecord, TopicRecord
from tinykraft_wire.record.builder import build_batch

from .cluster import Cluster
from .node import topic_id


class Producers:
    """Producers that write to broker 1, which the followers replicate."""

    def __init__(self, followers: tuple[int, ...] = (2,)) -> None:
        self.followers = followers
        node_ids = [1, *followers]
        self.cluster = Cluster(tuple(node_ids))
        for node_id in node_ids:
            self.cluster[node_id].storage.fsync_delay_ms = 0
        roles = {"replicas": node_ids, "isr": list(node_ids), "leader": 1, "leader_epoch": 0, "partition_epoch": 0}
        topic = TopicRecord(name="t", topic_id=topic_id(1))
        self.cluster.agree(topic, PartitionRecord(partition_id=0, topic_id=topic_id(1), **roles))
        self.cluster.tick(100)
        self._let_followers_fetch()
        self.partition = self.cluster[1].partition("t", 0)
        self.partition.limits.flush_messages = 1
        self.acknowledged: list[ErrorCode] = []

    def write(self, count: int, size: int = 1) -> int:
        """Append `count` batches with acks=all, and let the follower fetch, without time passing.

        Return how many batches have been acknowledged so far in total.
        """
        replicas = self.cluster[1].replicas
        for _ in range(count):
            info = replicas.append(self.partition, build_batch([(None, bytes(size))], 0), ALL_REPLICAS)
            replicas.when_committed(self.partition, info, 30_000, self.acknowledged.append)
        for _ in range(3):
            self._let_followers_fetch()
            self.cluster.tick(0)
        return self.acknowledged.count(ErrorCode.NONE)

    def _let_followers_fetch(self) -> None:
        for node_id in self.followers:
            self.cluster.fetch(node_id)


@pytest.fixture
def four() -> Producers:
    """Four producers whose last writes shared one fsync and were acknowledged."""
    producers = Producers()
    producers.write(4)
    producers.cluster.tick(LINGER_MS)
    assert producers.write(0) == 4
    producers.acknowledged.clear()
    return producers


def test_a_lone_producer_is_never_held() -> None:
    producers = Producers()
    assert [producers.write(1) for _ in range(3)] == [1, 2, 3]


def test_producers_that_shared_an_fsync_share_the_next_ones(four: Producers) -> None:
    assert [four.write(1) for _ in range(8)] == [0, 0, 0, 4, 4, 4, 4, 8]


def test_held_records_reach_neither_disk_nor_follower(four: Producers) -> None:
    four.write(3)
    assert four.partition.log.persisted_end_offset == four.cluster[2].partition("t", 0).log.log_end_offset == 4


def test_leader_waits_only_once_for_producers_that_have_left(four: Producers) -> None:
    assert four.write(1) == 0
    four.cluster.tick(LINGER_MS)
    assert [four.write(0), four.write(1)] == [1, 2]


def test_a_large_batch_is_not_held(four: Producers) -> None:
    assert four.write(1, LINGER_BYTES) == 1


def test_held_records_are_released_when_flush_messages_is_raised(four: Producers) -> None:
    four.write(1)
    four.partition.limits.flush_messages = 1000
    four.write(1)
    four.cluster.tick(LINGER_MS)
    assert four.write(0) == 2


@pytest.mark.parametrize("acks", [1, ALL_REPLICAS])
def test_a_held_record_is_acknowledged_although_another_fsync_has_covered_it(acks: int) -> None:
    """The periodic flush, a rolled segment and the share coordinator fsync a log too. No follower's fetch helps one replica."""
    producers = Producers(followers=())
    cluster, partition = producers.cluster, producers.partition
    replicas = cluster[1].replicas
    partition.writers = 2
    acknowledged: list[ErrorCode] = []

    info = replicas.append(partition, build_batch([(None, b"held")], 0), acks)
    wait = replicas.when_committed if acks == ALL_REPLICAS else replicas.when_flushed
    wait(partition, info, 30_000, acknowledged.append)
    partition.log.flush_soon(lambda error: None)
    cluster.tick(1)
    assert (partition.held_from, partition.log.persisted_end_offset) == (0, 1)

    cluster.tick(LINGER_MS)
    assert (acknowledged, partition.high_watermark) == ([ErrorCode.NONE], 1)


def test_follower_that_lacks_only_held_records_is_caught_up(four: Producers) -> None:
    follower = four.partition.leader.followers[2]
    four.write(1)
    four.cluster.tick(1)
    now_ms = four.cluster.clock.monotonic_ms()
    # 4 is the fetch offset.
    four.cluster[1].replicas.observe_follower(four.partition, FollowerFetch(2, follower.broker_epoch, 4, 0, 0))
    assert (follower.leader_end_at_fetch, follower.caught_up_ms) == (4, now_ms)


def test_duplicate_batch_holds_nothing_back(four: Producers) -> None:
    batch = build_batch([(None, b"once")], 0, producer_id=7, producer_epoch=0, base_sequence=0)
    four.cluster[1].replicas.append(four.partition, batch, ALL_REPLICAS)
    four.cluster.tick(LINGER_MS)
    four.write(1)
    four.partition.writers = 4
    assert four.cluster[1].replicas.append(four.partition, batch, ALL_REPLICAS).duplicate
    assert four.partition.held_from == NEVER
