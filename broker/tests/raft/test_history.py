"""Tests of `CommittedHistory`: the committed offset survives a restart, and no leader may make a node truncate below it.

`advance(offset)` records that the log is committed up to that offset. `check_change(leader_id, change)` raises if a truncation,
or loading the snapshot `EpochEnd(epoch, end offset)`, would remove committed records.
"""

import pytest
from tinykraft.raft.core import RaftError
from tinykraft.raft.history import FILE, FILE_BYTES_MAX, CommittedHistory
from tinykraft.raft.messages import EpochEnd, LoadSnapshot, Truncate

from .quorum import DIRECTORY, Voter

END = 150


@pytest.fixture
def voter() -> Voter:
    """A voter whose log is durable up to END, and whose history says that it is committed up to END - 1."""
    made = Voter()
    made.lead()
    for _ in range(END - 1):
        made.append("a")
    made.settle()
    history = CommittedHistory(made.storage, made.driver.quorum_log)
    for offset in range(END):
        history.advance(offset)
    return made


def test_committed_records_are_neither_cut_nor_replaced_after_a_restart(voter: Voter) -> None:
    voter.crash()
    history = CommittedHistory(voter.storage, voter.driver.quorum_log)
    history.check_change(2, Truncate(END - 1))
    history.check_change(2, LoadSnapshot(2, 5, EpochEnd(5, END - 1)))
    for change in (Truncate(END - 2), LoadSnapshot(2, 5, EpochEnd(5, END - 2))):
        with pytest.raises(RaftError, match=f"offset {END - 2}, but it is committed up to {END - 1}"):
            history.check_change(2, change)
    assert voter.storage.size(f"{DIRECTORY}/{FILE}") <= FILE_BYTES_MAX


def test_only_durable_records_are_recorded_as_committed(voter: Voter) -> None:
    history = CommittedHistory(voter.storage, voter.driver.quorum_log)
    voter.append("not fsynced")
    history.advance(END + 1)
    assert history.end_offset == END
