"""Tests of `PartitionLeader`: how a leader derives the in-sync replicas (ISR) and the high watermark from followers' fetches.

The leader is broker 1. The methods under test are `next_high_watermark(current, log end, min.insync.replicas, now_ms)`,
`expanded_isr(replica, high watermark)` and `shrunk_isr(log end, now_ms)`; the last two return the ISR to propose, or None.
`pending_isr` is a proposal that the controller has not decided yet, and `settle` adopts the controller's new state.
"""

from dataclasses import replace

from tinykraft.metadata.image import PartitionImage
from tinykraft.replication.leader_state import PartitionLeader

LAG_MAX_MS = 10_000


def state(isr: tuple[int, ...] = (1, 2, 3), *, replicas: tuple[int, ...] = (1, 2, 3), eligible: bool = True) -> PartitionLeader:
    """Return a new leader's state. `eligible` says whether the followers may join the ISR."""
    image = PartitionImage(replicas, isr, leader=1, leader_epoch=4, partition_epoch=7)
    return PartitionLeader.elected(1, image, 0, LAG_MAX_MS, lambda broker, epoch: eligible, now_ms=0)


def fetched(leader: PartitionLeader, replica: int, offset: int, leader_end: int, now_ms: int = 1) -> None:
    """Record a follower's fetch from `offset`, at a time when the leader's log ends at `leader_end`."""
    leader.followers[replica].observe_fetch(offset, 0, 5, leader_end, now_ms)


def settled(leader: PartitionLeader, isr: tuple[int, ...]) -> PartitionImage:
    """Return the partition's next state, with this ISR, as the controller would commit it."""
    before = leader.image
    return PartitionImage(before.replicas, isr, before.leader, before.leader_epoch, before.partition_epoch + 1)


def test_high_watermark_is_the_lowest_offset_in_the_isr() -> None:
    leader = state()
    assert leader.next_high_watermark(0, 10, 2, 1) == 0
    fetched(leader, 2, 10, 10)
    assert leader.next_high_watermark(0, 10, 2, 1) == 0
    fetched(leader, 3, 6, 10)
    assert leader.next_high_watermark(0, 10, 2, 1) == 6


def test_a_follower_has_no_lag_until_the_leaders_log_grows() -> None:
    leader = state()
    fetched(leader, 2, 10, 10, now_ms=100)
    assert [leader.followers[2].lag_ms(leader_end, 700) for leader_end in (10, 11)] == [0, 600]


def test_the_high_watermark_never_goes_back() -> None:
    leader = state()
    fetched(leader, 2, 3, 10)
    fetched(leader, 3, 3, 10)
    assert leader.next_high_watermark(8, 10, 2, 1) == 8


def test_high_watermark_does_not_advance_below_min_isr() -> None:
    """KIP-966: what is acknowledged with acks=1 is not committed by one replica alone."""
    leader = state((1,))
    assert leader.next_high_watermark(4, 10, 2, LAG_MAX_MS * 9) == 4
    assert leader.next_high_watermark(4, 10, 1, LAG_MAX_MS * 9) == 10


def test_a_topic_with_fewer_replicas_than_the_minimum_needs_all_of_them() -> None:
    leader = state((1,), replicas=(1,))
    assert not leader.is_under_minimum(2)
    assert leader.next_high_watermark(0, 10, 2, 1) == 10


def test_replica_pending_to_join_the_isr_holds_the_high_watermark() -> None:
    leader = state((1, 2))
    fetched(leader, 2, 10, 10)
    fetched(leader, 3, 8, 10)
    leader.pending_isr = leader.expanded_isr(3, 8)
    assert leader.pending_isr == (1, 2, 3)
    assert leader.maximal_isr == (1, 2, 3)
    assert leader.next_high_watermark(8, 10, 2, LAG_MAX_MS * 9) == 8


def test_replica_pending_to_leave_the_isr_still_holds_the_high_watermark() -> None:
    leader = state()
    late = LAG_MAX_MS + 2
    fetched(leader, 2, 10, 10, late)
    leader.pending_isr = leader.shrunk_isr(10, late)
    assert leader.pending_isr == (1, 2)
    assert leader.next_high_watermark(0, 10, 2, late) == 0
    assert leader.settle(settled(leader, (1, 2)))
    assert leader.pending_isr is None
    assert leader.next_high_watermark(0, 10, 2, late) == 10


def test_a_replica_about_to_join_is_waited_for() -> None:
    """It is caught up and eligible, but outside the ISR: committing past it would keep it outside for ever."""
    leader = state((1, 2))
    fetched(leader, 2, 10, 10)
    fetched(leader, 3, 9, 9)
    assert leader.next_high_watermark(9, 10, 2, 2) == 9


def test_ineligible_replica_neither_joins_nor_holds_the_high_watermark() -> None:
    leader = state((1, 2), eligible=False)
    fetched(leader, 2, 10, 10)
    fetched(leader, 3, 9, 9)
    assert leader.next_high_watermark(9, 10, 2, 2) == 10
    assert leader.expanded_isr(3, 9) is None


def test_a_replica_joins_only_with_all_that_is_committed_and_the_start_of_the_epoch() -> None:
    leader = state((1, 2))
    fetched(leader, 3, 7, 10)
    assert leader.expanded_isr(3, 8) is None
    assert leader.expanded_isr(3, 7) == (1, 2, 3)
    leader.epoch_start_offset = 9
    assert leader.expanded_isr(3, 7) is None


def test_no_isr_change_is_proposed_while_one_is_pending() -> None:
    leader = state((1, 2))
    fetched(leader, 3, 10, 10)
    leader.pending_isr = (1, 2, 3)
    assert leader.expanded_isr(3, 10) is None
    assert leader.shrunk_isr(10, LAG_MAX_MS * 9) is None
    leader.withdraw()
    assert leader.expanded_isr(3, 10) == (1, 2, 3)


def test_follower_that_keeps_up_under_load_stays_in_the_isr() -> None:
    """Each fetch asks for what the leader had at the fetch before: that is as caught up as one can be under load."""
    leader = state((1, 2))
    end = 0
    for now_ms in range(0, LAG_MAX_MS * 5, 1000):
        fetched(leader, 2, end, end + 100, now_ms)
        end += 100
    assert leader.shrunk_isr(end + 100, LAG_MAX_MS * 5) is None


def test_a_follower_that_stands_still_falls_behind() -> None:
    leader = state((1, 2))
    for now_ms in range(0, LAG_MAX_MS * 3, 1000):
        fetched(leader, 2, 50, 100 + now_ms, now_ms)
    assert leader.shrunk_isr(LAG_MAX_MS * 3, LAG_MAX_MS * 3) == (1,)


def test_stale_partition_state_is_ignored() -> None:
    leader = state()
    newer = settled(leader, (1, 2))
    assert leader.settle(newer)
    assert not leader.settle(newer)
    assert leader.isr == (1, 2)


def test_tracked_followers_follow_the_replica_assignment() -> None:
    leader = state()
    image = PartitionImage((1, 3, 4), (1, 3), 1, 4, 8)  # replicas, ISR, leader, leader epoch, partition epoch
    assert leader.settle(image)
    assert sorted(leader.followers) == [3, 4]


def test_the_high_watermark_never_passes_a_member_of_the_elr_during_a_move() -> None:
    """The eligible leader replicas (ELR, KIP-966) must have every committed record.

    In a reassignment, Apache Kafka's controller counts the new replicas for the minimum ISR, and so may put one of them into the
    ELR.
    """
    leader = state((1,))
    leader.image = replace(leader.image, adding=(2, 3), removing=(1,))
    assert not leader.is_under_minimum(2)
    leader.settle(replace(leader.image, elr=(2,)))
    assert leader.is_under_minimum(2)


def test_a_new_replica_joins_the_isr_only_without_the_deleted_records() -> None:
    leader = state((1,), replicas=(1, 2))
    leader.image = replace(leader.image, adding=(2,))
    fetched(leader, 2, 10, 10)
    assert (leader.low_watermark(4), leader.expanded_isr(2, 10, deleted_before=4)) == (4, None)
    leader.followers[2].log_start_offset = 4
    assert leader.expanded_isr(2, 10, deleted_before=4) == (1, 2)
