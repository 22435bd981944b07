"""Tests that the simulation detects bugs in separate roles, reassignments ("moves"), racks and dynamic voters.

Each function monkeypatches ("plants") the bug that it is named after. The test then runs a fault script that triggers the bug,
and expects one of the simulation's general invariants to fail.

"Roles" are broker and controller. Voters are the members of the KRaft quorum, and observers only fetch its log.
"""

from dataclasses import replace
from typing import Any

import pytest
from tinykraft.controller.assignment import Assignment
from tinykraft.controller.elections import PartitionChange
from tinykraft.log.log_manager import LogManager
from tinykraft.metadata.image import BrokerImage
from tinykraft.node.failure_detector import FailureDetector
from tinykraft.raft.core import RaftCore
from tinykraft.raft.leader_state import QuorumLeader
from tinykraft.raft.voter_history import VoterHistory
from tinykraft.raft.voter_set import VoterSet
from tinykraft.replication.partition import Partition
from tinykraft.replication.replica_selector import preferred_read_replica
from tinykraft.replication.throttle import Throttle

from .biting import Plant, assert_found, with_seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")

# Roles.


def only_voters_are_probed(patch: pytest.MonkeyPatch) -> None:
    """The death of a broker that is not a voter is detected only when its session times out."""
    patch.setattr(FailureDetector, "has_reached", lambda self, node_id: False)


def observers_count_for_the_majority(patch: pytest.MonkeyPatch) -> None:
    """The quorum's high watermark is computed from the logs of voters and observers, instead of voters alone."""

    def committed(self: QuorumLeader, high_watermark: int) -> int:
        ends = sorted(replica.end_offset for replica in (*self.voters.values(), *self.observers.values()))
        majority_offset = ends[-self.majority]
        return max(high_watermark, majority_offset) if majority_offset > self.epoch_start_offset else high_watermark

    patch.setattr(QuorumLeader, "committed", committed)


# Reassignment.


def moves_do_not_wait_for_new_replicas(patch: pytest.MonkeyPatch) -> None:
    """A move completes as soon as any one of its target replicas is in the ISR."""
    patch.setattr(Assignment, "can_complete", lambda self, isr: bool(set(isr) & set(self.target)))


def dropping_a_replica_keeps_the_leader_epoch(patch: pytest.MonkeyPatch) -> None:
    """The change that drops a replica does not set the leader field, so the leader epoch is not raised."""
    note = PartitionChange._note_assignment

    def note_without_leader(self: PartitionChange, change_record: Any) -> None:
        leader = change_record.leader
        note(self, change_record)
        change_record.leader = leader

    patch.setattr(PartitionChange, "_note_assignment", note_without_leader)


def logs_that_moved_meanwhile_are_kept(patch: pytest.MonkeyPatch) -> None:
    """A broker keeps the logs of replicas that were moved away while it was down."""
    patch.setattr(LogManager, "delete_reassigned", lambda *arguments: None)


def throttles_count_half_of_the_bytes(patch: pytest.MonkeyPatch) -> None:
    record = Throttle.record
    patch.setattr(Throttle, "record", lambda self, broker_id, size: record(self, broker_id, size // 2))


# Racks.


def placement_takes_rack_after_rack(patch: pytest.MonkeyPatch) -> None:
    """Replica placement uses up one rack's brokers before the next, instead of alternating between racks."""
    # The real code interleaves the racks' lists of brokers with `zip_longest`.
    patch.setattr("tinykraft.controller.placement.zip_longest", lambda *racks: racks)


def cordons_are_ignored(patch: pytest.MonkeyPatch) -> None:
    """New replicas are placed on a cordoned broker, which should get none."""
    patch.setattr(BrokerImage, "is_cordoned", False)


def followers_serve_their_whole_log(patch: pytest.MonkeyPatch) -> None:
    """A follower lets consumers read records that are not committed yet."""
    take = Partition.take_from_leader

    def take_and_commit_all(self: Partition, *arguments: Any) -> None:
        take(self, *arguments)
        self.high_watermark = self.log.log_end_offset

    patch.setattr(Partition, "take_from_leader", take_and_commit_all)


def consumers_are_sent_outside_the_isr(patch: pytest.MonkeyPatch) -> None:
    """The leader may name a lagging follower as the preferred read replica."""

    def any_replica(leader: Any, *arguments: Any) -> int:
        # Call the real function as if all replicas were in the ISR.
        return preferred_read_replica(replace(leader, image=replace(leader.image, isr=leader.image.replicas)), *arguments)

    patch.setattr("tinykraft.server.fetching.fetch_readers.preferred_read_replica", any_replica)


# Voters.


def a_removed_leader_counts_itself(patch: pytest.MonkeyPatch) -> None:
    """A quorum leader that has removed itself from the voters still counts towards the majority."""
    set_voters = QuorumLeader.set_voters
    # Ignore a new set of voters if the leader is not in it.
    patch.setattr(QuorumLeader, "set_voters", lambda self, voters: self.node_id in voters.ids and set_voters(self, voters))


def an_empty_disk_votes(patch: pytest.MonkeyPatch) -> None:
    """A voter whose disk was replaced answers vote requests that are meant for its old directory id."""
    patch.setattr(RaftCore, "_is_for_this_directory", lambda self, request: True)


def a_new_voter_replaces_the_others(patch: pytest.MonkeyPatch) -> None:
    """Adding a voter gives a set with only that voter, although one change may alter only one voter."""
    patch.setattr(VoterSet, "with_voter", lambda self, voter: VoterSet.of([voter]))


def truncation_keeps_the_voters(patch: pytest.MonkeyPatch) -> None:
    """A change of the voters stays in effect although its record was truncated from the log."""
    follow_log = VoterHistory.follow_log

    def follow_without_dropping(self: VoterHistory, appended: Any = b"") -> None:
        earlier_sets = self._sets
        follow_log(self, appended)
        # `_sets` is the history of voter sets, which a truncation shortens. Keep the longer list.
        self._sets = max(self._sets, earlier_sets, key=len)

    patch.setattr(VoterHistory, "follow_log", follow_without_dropping)


# Each bug, the fault script that triggers it, and a pattern for the expected violation.
BUGS = [
    (only_voters_are_probed, "only-controller-dies-and-then-a-leader", "which does not vote, took"),
    (observers_count_for_the_majority, "controller-is-left-with-observers", "committed without a majority"),
    (moves_do_not_wait_for_new_replicas, "move-waits-for-a-dead-broker", r"completed without broker \d in the ISR"),
    (dropping_a_replica_keeps_the_leader_epoch, "move-waits-for-a-dead-broker", "was dropped within leader epoch"),
    (logs_that_moved_meanwhile_are_kept, "replicas-are-removed-while-one-is-down", "still has the removed log"),
    (throttles_count_half_of_the_bytes, "moves-are-throttled", r"bytes a second let \d+ pass"),
    (placement_takes_rack_after_rack, "topics-are-created-around-a-cordon", "in 2 of 3 racks"),
    (cordons_are_ignored, "topics-are-created-around-a-cordon", "which is cordoned"),
    (followers_serve_their_whole_log, "consumers-are-near-followers-that-lag", "of the ISR has b'nothing' there"),
    (consumers_are_sent_outside_the_isr, "consumers-are-near-followers-that-lag", "which is not in the ISR"),
    (a_removed_leader_counts_itself, "leader-removes-itself-while-a-voter-is-away", "committed without a majority"),
    (an_empty_disk_votes, "voter-returns-with-an-empty-disk", "has voted with a disk that never was a voter's"),
    (a_new_voter_replaces_the_others, "only-voter-is-replaced", "differ by more than one"),
    (truncation_keeps_the_voters, "change-of-voters-is-truncated", r"the snapshot of node \d at \d+ has voters"),
]


@pytest.mark.parametrize(("plant", "script", "invariant", "seed"), with_seeds(BUGS))
def test_planted_reconfiguration_bug_violates_an_invariant(
    monkeypatch: pytest.MonkeyPatch, plant: Plant, script: str, invariant: str, seed: int
) -> None:
    plant(monkeypatch)
    assert_found(script, seed, invariant)
