"""Tests of `Partition`, mostly as the leader: appending, reading, checks of the leader epoch, and the high watermark.

`Partition.append` takes (batch, acks, monotonic time, wall time), where `ALL_REPLICAS` is acks=all; `append_own` is for batches
that the broker builds itself. `read` takes (offset, max bytes). `batch(n)` has n records. A partition's `image` is its state in
the metadata, which `lead` and `follow` apply.
"""

from collections.abc import Callable
from dataclasses import replace

import pytest
from tinykraft.clock.simulated import WALL_START_MS as NOW
from tinykraft.replication.partition import ALL_REPLICAS, FollowerFetch, Partition
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.metadata_records import PartitionChangeRecord

from ..sent import content
from .node import Node, batch, topic_id


@pytest.fixture
def node() -> Node:
    node = Node()
    node.create(leader_epoch=5)
    return node


@pytest.fixture
def partition(node: Node) -> Partition:
    return node.replicas.find("t", 0)


def code(call: Callable[[], object]) -> ErrorCode:
    """Return the error code with which the call fails."""
    with pytest.raises(KafkaError) as caught:
        call()
    return caught.value.code


def change(node: Node, **what: object) -> None:
    """Commit a change of the partition's leader or ISR."""
    node.agree(PartitionChangeRecord(partition_id=0, topic_id=topic_id(1), **what))


def test_the_high_watermark_moves_with_the_log(partition: Partition) -> None:
    assert partition.high_watermark == 0
    partition.append(batch(3), ALL_REPLICAS, 0, NOW)
    assert partition.high_watermark == partition.log.log_end_offset == 3
    partition.append_own(batch(2), ALL_REPLICAS, 0, NOW)
    assert partition.high_watermark == 5


def test_a_larger_isr_holds_the_high_watermark_back() -> None:
    node = Node()
    node.create(replicas=[1, 2], isr=[1, 2])
    partition = node.replicas.find("t", 0)
    partition.append(batch(3), 1, 0, NOW)
    assert partition.high_watermark == 0
    assert partition.read(0, 1000, at_least_one=True) is None
    change(node, isr=[1])
    assert partition.high_watermark == 3


@pytest.mark.parametrize("method", ["append", "append_own"])
@pytest.mark.parametrize(("now_ms", "high_watermark"), [(1, 0), (3_600_000, 3)])
def test_an_append_waits_for_a_follower_outside_the_isr_only_while_it_is_caught_up(
    method: str, now_ms: int, high_watermark: int
) -> None:
    node = Node()
    node.create(replicas=[1, 2], isr=[1])
    partition = node.replicas.find("t", 0)
    leader = partition.leading()
    leader.eligible = lambda broker, epoch: True
    leader.followers[2].observe_fetch(0, 0, 5, 0, 0)  # At time 0, broker 2 has the whole empty log.
    getattr(partition, method)(batch(3), 1, now_ms, NOW)
    assert partition.high_watermark == high_watermark


def test_the_high_watermark_never_goes_back(node: Node, partition: Partition) -> None:
    partition.append(batch(3), 1, 0, NOW)
    assert partition.image is not None
    partition.lead(replace(partition.image, partition_epoch=9), 0)
    assert partition.high_watermark == 3


def test_checkpointed_high_watermark_is_capped_at_the_log_end() -> None:
    node = Node()
    node.logs.high_watermarks = {("t", 0): 17}
    node.create(replicas=[1, 2], isr=[1, 2])
    assert node.replicas.find("t", 0).high_watermark == 0


def test_read_outside_the_log_is_out_of_range(partition: Partition) -> None:
    partition.append(batch(3), 1, 0, NOW)
    buffer = content(partition.read(1, 1000, at_least_one=True))
    assert len(buffer) > 0
    assert partition.read(3, 1000, at_least_one=True) is None
    for offset in (-1, 4):
        assert code(lambda offset=offset: partition.read(offset, 1000, at_least_one=True)) is ErrorCode.OFFSET_OUT_OF_RANGE  # type: ignore[misc]


def test_read_of_a_deleted_offset_is_out_of_range(node: Node, partition: Partition) -> None:
    partition.append(batch(3), 1, 0, NOW)
    node.set("retention.ms", "1")
    node.settle(10_000)
    node.replicas.apply_retention()
    assert code(lambda: partition.read(0, 1000, at_least_one=True)) is ErrorCode.OFFSET_OUT_OF_RANGE
    assert partition.read(3, 1000, at_least_one=True) is None


@pytest.mark.parametrize(
    ("claimed", "expected"),
    [(-1, None), (5, None), (4, ErrorCode.FENCED_LEADER_EPOCH), (6, ErrorCode.UNKNOWN_LEADER_EPOCH)],
)
def test_requests_leader_epoch_must_match_or_be_unset(partition: Partition, claimed: int, expected: ErrorCode | None) -> None:
    if expected is None:
        partition.leading(claimed)
    else:
        assert code(lambda: partition.leading(claimed)) is expected


def test_non_leader_rejects_appends(node: Node, partition: Partition) -> None:
    change(node, leader=-1)
    assert not partition.is_leader
    refused = [
        code(lambda: partition.append(batch(), 1, 0, NOW)),
        code(lambda: partition.append_own(batch(), ALL_REPLICAS, 0, NOW)),
        code(lambda: partition.leading(-1)),
    ]
    assert refused == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 3


def test_isr_below_the_minimum_rejects_only_acks_all() -> None:
    node = Node(min_insync_replicas="2")
    node.create(replicas=[1, 2], isr=[1])
    partition = node.replicas.find("t", 0)
    with pytest.raises(KafkaError, match=r"the ISR \[1\] is smaller than min\.insync\.replicas=2") as caught:
        partition.append(batch(), ALL_REPLICAS, 0, NOW)
    assert caught.value.code is ErrorCode.NOT_ENOUGH_REPLICAS
    assert partition.log.log_end_offset == 0
    assert partition.append(batch(), 1, 0, NOW).first_offset == 0
    assert partition.append(batch(), 0, 0, NOW).first_offset == 1
    assert partition.high_watermark == 0, "nothing may be committed while the ISR is below the minimum"


def test_the_topics_min_insync_replicas_counts() -> None:
    node = Node()
    node.create(replicas=[1, 2], isr=[1])
    partition = node.replicas.find("t", 0)
    node.replicas.append(partition, batch(), ALL_REPLICAS)
    node.set("min.insync.replicas", "2")
    assert code(lambda: node.replicas.append(partition, batch(), ALL_REPLICAS)) is ErrorCode.NOT_ENOUGH_REPLICAS


def test_min_insync_replicas_is_capped_at_the_replica_count(node: Node, partition: Partition) -> None:
    """As in Kafka's ``Partition.effectiveMinIsr``."""
    node.set("min.insync.replicas", "2")
    assert node.replicas.append(partition, batch(), ALL_REPLICAS).first_offset == 0
    assert partition.high_watermark == 1


def test_batches_carry_the_leader_epoch(node: Node, partition: Partition) -> None:
    partition.append(batch(), 1, 0, NOW)
    change(node, leader=1)
    partition.append(batch(), 1, 0, NOW)
    assert partition.log.epochs.entries == [(5, 0), (6, 1)]  # (epoch, first offset)


def test_duplicate_batch_does_not_move_the_high_watermark(partition: Partition) -> None:
    first = partition.append(batch(2, producer_id=1, producer_epoch=0, base_sequence=0), 1, 0, NOW)
    again = partition.append(batch(2, producer_id=1, producer_epoch=0, base_sequence=0), 1, 0, NOW)
    assert (again.first_offset, again.duplicate) == (first.first_offset, True)
    assert partition.high_watermark == 2


def test_follower_with_an_epoch_newer_than_the_leaders_log_gets_out_of_range(partition: Partition) -> None:
    with pytest.raises(KafkaError) as refusal:
        partition.read_as_follower(FollowerFetch(2, 1, 0, last_fetched_epoch=6, log_start_offset=0), 100, at_least_one=True)
    assert (refusal.value.code, refusal.value.message) == (
        ErrorCode.OFFSET_OUT_OF_RANGE,
        "epoch 6 of t-0 is newer than all in its log",
    )


def test_a_follower_knows_how_many_committed_records_it_lacks(partition: Partition) -> None:
    """`continues_older_copy` means that it has records of an earlier leader epoch, and has not caught up in this one."""
    first = replace(partition.image, leader=2, leader_epoch=6)
    partition.follow(first)
    partition.take_from_leader(batch(3, leader_epoch=6), high_watermark=10, log_start_offset=0)
    assert (partition.lag, partition.high_watermark, partition.continues_older_copy) == (7, 3, False)
    partition.follow(replace(first, leader_epoch=7))
    assert (partition.lag, partition.continues_older_copy) == (0, True)
    partition.take_from_leader(b"", high_watermark=4, log_start_offset=0)
    assert (partition.lag, partition.continues_older_copy) == (1, True)
    partition.take_from_leader(batch(2, base_offset=3, leader_epoch=7), high_watermark=4, log_start_offset=0)
    assert (partition.lag, partition.high_watermark, partition.continues_older_copy) == (0, 4, False)
