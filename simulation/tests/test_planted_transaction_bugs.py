"""Tests that the simulation detects bugs in the broker's transactions.

Each function monkeypatches ("plants") the bug that it is named after. The test then runs a fault script that triggers the bug,
and expects one of the simulation's general invariants to fail.

A marker is the control record that commits or aborts a transaction in a partition.
"""

from typing import Any

import pytest
from tinykraft.group.shard import Shard
from tinykraft.log.aborted_checkpoint import AbortedCheckpoint
from tinykraft.log.durability import Durability
from tinykraft.log.transactions import Transactions
from tinykraft.log.verification import Verifications
from tinykraft.raft.freshness import Freshness
from tinykraft.transaction import decisions
from tinykraft.transaction.markers import MarkerDelivery
from tinykraft.transaction.metadata import State, TransactionMetadata
from tinykraft.transaction.shard import TransactionShard

from .biting import Plant, assert_found, with_seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")


def the_last_stable_offset_passes_an_unreplicated_marker(patch: pytest.MonkeyPatch) -> None:
    """The last stable offset advances as soon as the leader has a marker, before the followers have it."""
    patch.setattr(Transactions, "hold_until_replicated", lambda self, first_offset, marker_offset: None)


def a_write_follows_its_marker(patch: pytest.MonkeyPatch) -> None:
    """A write that the coordinator has verified is appended, even if its transaction has ended since."""
    patch.setattr(Verifications, "check_guard", lambda self, producer_id, guard: None)


def a_delayed_end_ends_the_next_transaction(patch: pytest.MonkeyPatch) -> None:
    """An EndTxn with the previous epoch is accepted during the next transaction, because it looks like a retry."""
    # Version 2 of the transaction protocol (KIP-890) raises the producer's epoch at the end of every transaction.
    end = decisions.end_in_version_2

    def end_with_current_epoch(situation: Any, producer: Any, *, commit: bool) -> Any:
        transaction = situation.known()
        if transaction.state is State.ONGOING and decisions.is_retry(transaction, producer):
            producer = producer._replace(epoch=transaction.producer_epoch)
        return end(situation, producer, commit=commit)

    patch.setattr(decisions, "end_in_version_2", end_with_current_epoch)


def aborted_offsets_are_loaded_as_committed(patch: pytest.MonkeyPatch) -> None:
    """While a group coordinator loads its log, it takes every marker for a commit."""
    replay = Shard.replay_marker

    def replay_as_commit(self: Shard, producer_id: int, *, committed: bool) -> None:
        replay(self, producer_id, committed=committed or not self._is_loaded)

    patch.setattr(Shard, "replay_marker", replay_as_commit)


def the_index_is_lost_by_a_power_cut(patch: pytest.MonkeyPatch) -> None:
    """The index of aborted transactions is not fsynced. Its checksum is ignored too, or the next start would rebuild it."""
    patch.setattr(Durability, "_written_aborted", lambda self, segments: {})
    patch.setattr(AbortedCheckpoint, "differing", lambda self, segments: [])


def a_new_coordinator_writes_no_markers(patch: pytest.MonkeyPatch) -> None:
    """A new coordinator treats a prepared transaction as complete."""
    load = TransactionShard.on_loaded

    def load_without_markers(self: TransactionShard) -> Any:
        with pytest.MonkeyPatch.context() as inner:
            # Report the markers as written without sending them. The load is a generator, so run it all while this patch is
            # active.
            inner.setattr(MarkerDelivery, "start", lambda delivery: delivery._on_written())
            steps = list(load(self))
        yield from steps

    patch.setattr(TransactionShard, "on_loaded", load_without_markers)


def transactions_never_time_out(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(TransactionMetadata, "has_timed_out", lambda self, now_ms: False)


def stale_metadata_is_trusted(patch: pytest.MonkeyPatch) -> None:
    """Compaction removes markers because outdated metadata shows a complete ISR, although a replica may still lack them."""
    patch.setattr(Freshness, "has_lasted", lambda self, duration_ms, now_ms: True)
    # A follower that copies the compacted log again would hide the loss.
    patch.setattr("tinykraft.replication.fetcher.may_have_missed_tombstones", lambda partition, records, wall_ms: False)


# Each bug, the fault script that triggers it, and a pattern for the expected violation.
BUGS = [
    (
        stale_metadata_is_trusted,
        "replica-with-stale-metadata-compacts-and-leads",
        "__consumer_offsets-.* is committed on broker ., and was aborted before",
    ),
    (
        the_last_stable_offset_passes_an_unreplicated_marker,
        "leader-dies-with-an-unreplicated-marker",
        "was stable at high watermark",
    ),
    (
        a_write_follows_its_marker,
        "marker-overtakes-a-write",
        "is committed for .*, and aborted for|the last stable offset .* to reach",
    ),
    (a_delayed_end_ends_the_next_transaction, "commit-arrives-again-in-the-next-transaction", "has not asked for a commit"),
    (aborted_offsets_are_loaded_as_committed, "group-coordinator-dies-after-an-abort", "is committed for the offsets of group"),
    (the_index_is_lost_by_a_power_cut, "power-fails-after-an-abort", "the index of aborted transactions lacks|and aborted for"),
    (
        a_new_coordinator_writes_no_markers,
        "coordinator-dies-before-the-markers",
        "has no committed output; the workers wait for .*'stable offsets'",
    ),
    (
        transactions_never_time_out,
        "workers-die-in-their-transactions",
        "waited in vain .* until the readers have read everything",
    ),
]


@pytest.mark.parametrize(("plant", "script", "invariant", "seed"), with_seeds(BUGS))
def test_planted_transaction_bug_violates_an_invariant(
    plant: Plant, script: str, invariant: str, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    plant(monkeypatch)
    assert_found(script, seed, invariant)
