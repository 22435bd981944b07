"""Tests that the simulation detects bugs in `tinykraft rebalance`, `tinykraft decommission` and their reassignments ("moves").

Each function monkeypatches ("plants") the bug that it is named after. The test then runs a fault script that triggers the bug,
and expects one of the simulation's general invariants to fail.

`rebalance` spreads replicas evenly over the brokers, and `decommission` moves all replicas off one broker. Both throttle
replication while they run, and must restore the operator's own throttle settings afterwards.
"""

import contextlib
import re
from typing import Any

import pytest
from tinykraft.cli.balancing import move_throttle, mover
from tinykraft.cli.client.reassignments import list_moves, reassign
from tinykraft.controller.elections import PartitionChange
from tinykraft.replication.partition import Partition

from .biting import Plant, assert_found, with_seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")


def moves_to_a_leaving_broker_are_cancelled(patch: pytest.MonkeyPatch) -> None:
    """A move in progress is cancelled instead of given a new target, which can drop the only in-sync replica."""

    def cancel_running_moves(node: Any, targets: Any, **options: Any) -> list[str]:
        running_moves = list_moves(node)
        # A target of None cancels the partition's move.
        return reassign(node, {key: None if key in running_moves else target for key, target in targets.items()}, **options)

    patch.setattr(mover, "reassign", cancel_running_moves)


def hidden_topics_are_taken_for_absent(patch: pytest.MonkeyPatch) -> None:
    """`decommission` calls a broker empty although ACLs may hide some of its topics from the command."""
    patch.setattr("tinykraft.cli.commands.replicas.decommission.may_hide_topics", lambda cluster: False)


def every_throttled_replica_is_removed(patch: pytest.MonkeyPatch) -> None:
    """The clean-up removes every entry from the lists of throttled replicas, including the operator's own entries."""
    # The real pattern matches only `partition:broker` entries with a leading zero (3:02), by which the commands mark theirs.
    patch.setattr(move_throttle, "OWN_ENTRY", re.compile(r"([0-9]+):[0-9]+"))


def overwritten_rates_are_forgotten(patch: pytest.MonkeyPatch) -> None:
    """The command notes a throttle rate that it overwrites as "was unset", and so cannot restore it."""
    changes = move_throttle.rate_changes

    def changes_without_old_rate(settings: Any, rate: int | None) -> Any:
        # The old rate is stored in the name of a marker setting, which ends in ".was.<rate>".
        return {re.sub(r"was\.[0-9]+", "was.unset", name): value for name, value in changes(settings, rate).items()}

    patch.setattr(move_throttle, "rate_changes", changes_without_old_rate)


def new_replicas_join_without_an_fsync(patch: pytest.MonkeyPatch) -> None:
    """A new replica completes a move before its copy is on disk."""
    follow = Partition.follow

    def follow_without_final_fsync(self: Partition, image: Any) -> None:
        follow(self, image)
        self._may_complete_move = False  # If true, the follower fsyncs as soon as it has caught up.

    patch.setattr(Partition, "follow", follow_without_final_fsync)


def half_copied_replicas_are_elected(patch: pytest.MonkeyPatch) -> None:
    """An unclean election may choose a new replica that is still copying the log."""
    unclean_choice = PartitionChange._unclean_choice

    def choose_among_all_replicas(self: PartitionChange) -> int:
        self._is_requested = True  # Only an election that the operator requested may choose a new replica.
        return unclean_choice(self)

    patch.setattr(PartitionChange, "_unclean_choice", choose_among_all_replicas)


def full_disks_have_no_reserve(patch: pytest.MonkeyPatch) -> None:
    """Without reserved disk space, a full broker cannot store the metadata that tells it of the move."""
    patch.setattr("tinykraft.log.disk_reserve.DiskReserve.lend", lambda *arguments, **options: contextlib.nullcontext())


# Each bug, the fault script that triggers it, and a pattern for the expected violation.
BUGS = [
    (moves_to_a_leaving_broker_are_cancelled, "broker-leaves-while-a-new-replica-leads", r"all of the ISR \[2\] was dropped"),
    (hidden_topics_are_taken_for_absent, "stopped-broker-has-a-hidden-topic", "was called empty, and has a replica of orders-0"),
    (every_throttled_replica_is_removed, "commands-meet-a-throttle-set-by-hand", "has changed the cluster.*is not registered"),
    (overwritten_rates_are_forgotten, "commands-meet-a-throttle-set-by-hand", "has not left the settings.*throttled.rate"),
    (new_replicas_join_without_an_fsync, "power-fails-after-a-decommission", "a power cut would now lose it"),
    (full_disks_have_no_reserve, "broker-with-a-full-disk-is-decommissioned", "ended by a signal|has deleted its replica"),
    (half_copied_replicas_are_elected, "only-old-replica-restarts-during-a-move", "of the ISR has b'nothing' there"),
]


@pytest.mark.parametrize(("plant", "script", "invariant", "seed"), with_seeds(BUGS))
def test_planted_command_bug_violates_an_invariant(
    monkeypatch: pytest.MonkeyPatch, plant: Plant, script: str, invariant: str, seed: int
) -> None:
    plant(monkeypatch)
    assert_found(script, seed, invariant)
