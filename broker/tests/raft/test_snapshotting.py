"""Tests of when a voter writes a metadata snapshot, and of what it does if its disk is full or fails.

A snapshot is due `snapshot_interval_ms` after the first record that no snapshot covers, or after `snapshot_bytes` of such
records. Offset 0 holds the leader's own first record, so after one append the log ends at 2.

`failures` has the disk errors that would stop the node.
"""

import errno
import logging

import pytest
from tinykraft.raft.settings import QuorumSettings

from .quorum import Quorum, Voter

INTERVAL_MS = 10_000


def voter_with_a_record(**settings: int) -> Voter:
    (voter,) = Quorum(1, settings=QuorumSettings(**{"snapshot_interval_ms": INTERVAL_MS} | settings)).nodes.values()
    voter.lead()
    voter.append("a" * 1000)
    voter.settle()
    return voter


def snapshot_offsets(voter: Voter) -> list[int]:
    return [snapshot.end_offset for snapshot in voter.driver.quorum_log.snapshots.ids]


def test_a_snapshot_follows_one_interval_after_the_first_record_that_none_covers(caplog: pytest.LogCaptureFixture) -> None:
    voter = voter_with_a_record()
    caplog.set_level(logging.INFO, "tinykraft.raft")
    voter.settle(INTERVAL_MS - 300)
    assert snapshot_offsets(voter) == []
    voter.settle(300)
    assert caplog.messages == ["wrote a metadata snapshot at offset 2, epoch 1"]
    voter.settle(3 * INTERVAL_MS)
    voter.append("b")
    voter.settle(INTERVAL_MS - 100)
    assert snapshot_offsets(voter) == [2]
    voter.settle(200)
    assert snapshot_offsets(voter) == [2, 3]


def test_without_an_interval_only_the_bytes_since_the_last_snapshot_count() -> None:
    voter = voter_with_a_record(snapshot_interval_ms=0, snapshot_bytes=2000)
    for expected in ([3], [3], [3, 5]):
        voter.append("b" * 1000)
        voter.settle(3 * INTERVAL_MS)
        assert snapshot_offsets(voter) == expected


@pytest.mark.parametrize("free_bytes", [0, 500], ids=["the header", "the records"])
def test_a_snapshot_that_does_not_fit_leaves_nothing_behind_and_is_written_later(
    free_bytes: int, caplog: pytest.LogCaptureFixture
) -> None:
    voter = voter_with_a_record()
    voter.storage.capacity_bytes = voter.storage.used_bytes + free_bytes
    descriptors = voter.storage.descriptors
    voter.settle(INTERVAL_MS)
    (line,) = caplog.messages
    assert line.startswith(f"failed to write a metadata snapshot, will retry: [Errno {errno.ENOSPC}]")
    assert (voter.unfinished_snapshots(), voter.storage.descriptors, voter.failures) == ([], descriptors, [])
    voter.storage.capacity_bytes = None
    voter.append("b")
    voter.settle(INTERVAL_MS + 100)
    assert snapshot_offsets(voter) == [3]


@pytest.mark.parametrize("fault", ["fail_writes", "fail_fsync"])
def test_a_disk_that_fails_during_a_snapshot_stops_the_node(fault: str) -> None:
    voter = voter_with_a_record()
    setattr(voter.storage, fault, True)
    voter.settle(INTERVAL_MS)
    assert ([failure.errno for failure in voter.failures], snapshot_offsets(voter)) == ([errno.EIO], [])


def test_a_snapshot_whose_fsync_finds_the_disk_full_gives_its_space_back() -> None:
    voter = voter_with_a_record()
    voter.storage.fail_fsync, voter.storage.fsync_errno = True, errno.ENOSPC
    used_bytes = voter.storage.used_bytes
    voter.settle(INTERVAL_MS)
    assert (voter.unfinished_snapshots(), voter.storage.used_bytes, voter.failures) == ([], used_bytes, [])


def test_a_snapshot_that_is_due_before_the_quorums_next_timeout_is_not_delayed() -> None:
    quorum = Quorum(3, settings=QuorumSettings(snapshot_interval_ms=50))
    quorum.start()
    quorum.settle(1000)
    end_offset = quorum.leader.append("a") + 1
    quorum.settle(150)
    assert [snapshot_offsets(voter)[-1] for voter in quorum.up] == [end_offset] * 3
