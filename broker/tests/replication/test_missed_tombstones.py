"""Tests of when a follower must fetch a compacted log from the start, because the leader may have removed tombstones it lacks.

`may_have_missed_tombstones(partition, records, now_ms)` decides that for a follower that resumes an older copy of the log, and
has just fetched `records`. A gap in their offsets shows that the leader has compacted.
"""

from dataclasses import replace

import pytest
from tinykraft.clock.simulated import WALL_START_MS
from tinykraft.replication.missed_tombstones import may_have_missed_tombstones
from tinykraft.replication.partition import Partition

from .node import Node, batch

RETENTION_MS = 1000
EXPIRED_MS = WALL_START_MS + RETENTION_MS
GAP = batch(base_offset=2)  # the copy ends at offset 1, so offset 1 is missing


def copy_with_one_record(topic: str = "t", policy: str = "compact") -> Partition:
    node = Node()
    node.create(topic)
    node.set("cleanup.policy", policy, topic)
    node.set("delete.retention.ms", str(RETENTION_MS), topic)
    partition = node.replicas.find(topic, 0)
    node.replicas.append(partition, batch(), 1)
    return partition


@pytest.mark.parametrize(
    ("records", "expected"),
    [(GAP, True), (batch(2, base_offset=1) + batch(base_offset=3), False), (batch(base_offset=1) + batch(base_offset=3), True)],
    ids=["a gap at once", "no gap", "a later gap"],
)
def test_only_a_gap_shows_that_the_leader_has_dropped_something(records: bytes, expected: bool) -> None:
    assert may_have_missed_tombstones(copy_with_one_record(), records, EXPIRED_MS) == expected


def test_no_tombstone_is_missed_within_its_retention_or_without_compaction() -> None:
    assert not may_have_missed_tombstones(copy_with_one_record(), GAP, EXPIRED_MS - 1)
    assert not may_have_missed_tombstones(copy_with_one_record(policy="delete"), GAP, EXPIRED_MS)


def test_internal_topics_new_replicas_and_copies_of_unknown_age_are_always_refetched() -> None:
    added, unreadable = copy_with_one_record(), copy_with_one_record()
    added.image = replace(added.image, adding=(1,))  # a reassignment is adding this replica
    # Without its segment file, the age of the copy cannot be read.
    unreadable.log.active.log.close()
    unreadable.log.active.log.storage.remove(unreadable.log.active.log.path)
    for partition in (copy_with_one_record("__consumer_offsets"), added, unreadable):
        assert may_have_missed_tombstones(partition, GAP, WALL_START_MS)
