"""Tests of `CommittedHistory`: the committed offset survives a restart, and no leader may make a node truncate below it.

`advance(offset)` records that the log is committed up to that offset. `check_change(leader_id, change)` raises if a truncation,
or loading the snapshot `EpochEnd(epoch, end offset)`, would remove committed records.
"""

from dataclasses import replace

import pytest
from tinykraft.raft.core import RaftError
from tinykraft.raft.history import FILE, FILE_BYTES_MAX, CommittedHistory
from tinykraft.raft.messages import EpochEnd, FetchResponse, LoadSnapshot, Truncate
from tinykraft_wire.protocol.errors import ErrorCode

from .quorum import DIRECTORY, Quorum, Voter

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


def test_a_refused_probe_does_not_count_as_a_comparison_of_the_histories(monkeypatch: pytest.MonkeyPatch) -> None:
    """Before it follows a leader, a node fetches its own last committed batch from it. That fetch is the probe."""
    quorum = Quorum(3)
    quorum.start()
    quorum.settle(5000)
    quorum.leader.append("a")
    quorum.settle(1000)
    follower, refused, compared = quorum.followers()[0], [], []
    follower.crash()
    parse = follower.driver._parse_response

    def refuse_first_probe(*arguments):
        response = parse(*arguments)
        if isinstance(response, FetchResponse) and response.records and not refused:
            refused.append(response)
            return replace(response, error=ErrorCode.UNKNOWN_SERVER_ERROR, records=b"")
        return response

    check_probe = CommittedHistory.check_probe
    monkeypatch.setattr(follower.driver, "_parse_response", refuse_first_probe)
    monkeypatch.setattr(CommittedHistory, "check_probe", lambda *call: (compared.append(call[-1].records), check_probe(*call)))
    quorum.settle(5000)
    assert compared == [refused[0].records]
