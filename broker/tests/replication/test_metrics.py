"""Tests of `PartitionMetrics`, the counters of records, bytes, elections and ISR changes of a node's partitions.

`appended` takes an `AppendInfo(first offset, last offset, append time)` and the size in bytes. `led(before, after)` counts the
changes between two states (`PartitionImage(replicas, ISR, ...)`) of a partition that this node leads.
"""

from dataclasses import replace

from tinykraft.log.partition_log import AppendInfo
from tinykraft.metadata.image import PartitionImage
from tinykraft.replication.metrics import PartitionMetrics


def test_a_duplicate_is_not_counted_again() -> None:
    metrics = PartitionMetrics()
    metrics.appended(AppendInfo(10, 12, -1), 100)
    metrics.appended(AppendInfo(10, 12, -1, duplicate=True), 100)
    assert (metrics.messages_in, metrics.bytes_in) == (3, 100)


def test_consumers_and_followers_are_counted_apart() -> None:
    metrics = PartitionMetrics()
    metrics.served(10, to_follower=False)
    metrics.served(7, to_follower=True)
    assert (metrics.bytes_out, metrics.replication_bytes_out) == (10, 7)


def test_elections_and_isr_changes_are_counted() -> None:
    metrics = PartitionMetrics()
    before = PartitionImage((1, 2, 3), (1, 2, 3), leader=1, leader_epoch=4, partition_epoch=7)
    after = replace(before, isr=(2, 3), leader=2)
    metrics.led(before, after)
    assert (metrics.elections, metrics.isr_shrinks, metrics.isr_expands) == (1, 1, 0)
    metrics.led(after, replace(after, isr=(2, 3, 1)))
    metrics.led(after, replace(after, partition_epoch=9))
    assert (metrics.elections, metrics.isr_shrinks, metrics.isr_expands) == (1, 1, 1)
