"""Tests of `QuorumLog`, the metadata log with its snapshots: reconciling the two at startup, and deleting old data.

A snapshot is identified by its `EpochEnd(epoch, end offset)`. `clean(now_ms, retention_bytes, retention_ms)` applies retention,
where -1 means no limit. `compare(offset, epoch)` checks a follower's log end, and returns (where it diverges, the snapshot that
it must load).
"""

import pytest
from tinykraft.log.properties import DirectoryError
from tinykraft.raft.messages import EpochEnd
from tinykraft.raft.quorum_log import QuorumLog
from tinykraft.raft.snapshots import SnapshotStore
from tinykraft_wire.record.builder import build_batch

from .quorum import DIRECTORY, Voter


def snapshot(voter: Voter, epoch: int, end_offset: int) -> EpochEnd:
    """Write a snapshot file with dummy content, and return its id."""
    store, made = SnapshotStore(voter.storage, DIRECTORY), EpochEnd(epoch, end_offset)
    file = store.begin(made)
    file.append([b"x" * 100])
    store.finish(made, file, lambda error: None)
    voter.settle()
    return made


def append_records(voter: Voter, count: int, epoch: int) -> None:
    for _ in range(count):
        voter.log.append_own(build_batch([(None, b"x" * 100)], 1000), epoch, voter.clock.wall_ms())


def opened(voter: Voter) -> QuorumLog:
    """Open the voter's log and snapshots, as a starting node does."""
    return QuorumLog(voter.log, SnapshotStore(voter.storage, DIRECTORY))


def test_empty_log_has_offset_and_epoch_zero() -> None:
    log = opened(Voter())
    assert (log.start_offset, log.end_offset, log.last_epoch, log.newest) == (0, 0, 0, EpochEnd(0, 0))


def test_log_that_ends_before_its_snapshot_restarts_at_the_snapshot() -> None:
    voter = Voter()
    append_records(voter, 5, 1)
    snapshot(voter, 3, 50)
    log = opened(voter)
    assert (log.start_offset, log.end_offset, log.last_epoch) == (50, 50, 3)


def test_log_that_contradicts_its_snapshot_restarts_at_the_snapshot() -> None:
    """The node loaded a leader's snapshot, and died before it dropped its own log, which is from an earlier epoch."""
    voter = Voter()
    append_records(voter, 60, 2)
    snapshot(voter, 3, 50)
    assert opened(voter).start_offset == 50


def test_log_that_continues_after_its_snapshot_is_kept() -> None:
    voter = Voter()
    append_records(voter, 60, 3)
    snapshot(voter, 3, 50)
    log = opened(voter)
    assert (log.start_offset, log.end_offset, log.last_epoch) == (0, 60, 3)


def test_the_epoch_of_an_empty_log_behind_a_snapshot_is_known_after_a_restart() -> None:
    voter = Voter()
    append_records(voter, 5, 1)
    snapshot(voter, 3, 50)
    opened(voter)
    voter.settle()
    for mode in ("process", "torn"):
        voter.crash(1, mode)
        assert (voter.driver.quorum_log.end_offset, voter.driver.quorum_log.last_epoch) == (50, 3)


def test_log_truncated_to_its_snapshot_keeps_the_snapshots_epoch() -> None:
    """For a fetch without an epoch the leader would send a snapshot, perhaps older than what is committed here."""
    voter = Voter()
    append_records(voter, 60, 3)
    made = snapshot(voter, 3, 50)
    log = opened(voter)
    snapshot(voter, 3, 40)
    log = opened(voter)
    log.clean(voter.clock.wall_ms(), 0, -1)
    assert (log.start_offset, log.newest) == (50, made)
    log.truncate_to(55)
    assert (log.end_offset, log.last_epoch) == (55, 3)
    log.truncate_to(50)
    assert (log.start_offset, log.end_offset, log.last_epoch) == (50, 50, 3)


def test_log_that_restarts_at_a_snapshot_deletes_older_snapshots() -> None:
    """Otherwise a leader would send its newest snapshot again and again to followers that have just loaded it."""
    voter = Voter()
    append_records(voter, 60, 2)
    snapshot(voter, 2, 40)
    log = opened(voter)
    newest = snapshot(voter, 3, 80)
    log = opened(voter)
    assert log.snapshots.ids == [newest]
    voter.settle()
    snapshot(voter, 4, 120)
    log = opened(voter)
    assert (log.start_offset, log.snapshots.ids) == (120, [EpochEnd(4, 120)])
    append_records(voter, 5, 5)
    assert log.compare(120, 4) == (None, None)


def test_older_snapshot_left_by_a_crash_is_deleted() -> None:
    voter = Voter()
    voter.log.truncate_fully(80, 3)  # an empty log that starts at offset 80, in epoch 3
    snapshot(voter, 2, 40)
    newest = snapshot(voter, 3, 80)
    log = opened(voter)
    assert log.snapshots.ids == [newest]
    append_records(voter, 5, 4)
    assert log.compare(80, 3) == (None, None)


def test_a_log_without_its_beginning_needs_a_snapshot() -> None:
    voter = Voter()
    voter.log.truncate_fully(50, 3)
    with pytest.raises(DirectoryError, match="begins at offset 50, and no snapshot holds what was before"):
        opened(voter)


def test_retention_deletes_the_log_up_to_the_next_snapshot() -> None:
    voter = Voter()
    append_records(voter, 60, 3)
    oldest, middle, newest = snapshot(voter, 3, 20), snapshot(voter, 3, 40), snapshot(voter, 3, 50)
    log = opened(voter)
    log.clean(voter.clock.wall_ms(), -1, -1)
    log.clean(voter.clock.wall_ms(), 100_000, 10_000)
    assert log.snapshots.ids == [oldest, middle, newest]
    voter.settle(5000)
    log.clean(voter.clock.wall_ms(), 100_000, 5250)
    assert log.snapshots.ids == [middle, newest]
    assert log.start_offset == 40
    log.clean(voter.clock.wall_ms(), 0, -1)
    assert log.snapshots.ids == [newest]
    assert log.start_offset == 50
    assert log.compare(45, 3) == (None, newest)
    assert log.compare(55, 3) == (None, None)
