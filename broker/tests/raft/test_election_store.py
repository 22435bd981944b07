"""Tests of the `quorum-state` file, which stores a node's epoch and vote: Kafka's format, durability and damaged files.

An `ElectionState` is (epoch, voted for, leader), where -1 means nobody.
"""

import json
import random

import pytest
from tinykraft.raft.election_store import ElectionState, ElectionStateError, ElectionStore

from .quorum import DIRECTORY, Voter

PATH = f"{DIRECTORY}/quorum-state"


def store() -> tuple[Voter, ElectionStore]:
    voter = Voter()
    return voter, ElectionStore(voter.storage, DIRECTORY, (1, 2))


def write(voter: Voter, election_store: ElectionStore, state: ElectionState) -> None:
    """Write, and wait until it is durable."""
    written: list[OSError | None] = []
    election_store.write_soon(state, written.append)
    voter.settle()
    assert written == [None]


def test_missing_file_means_epoch_zero_and_no_vote() -> None:
    assert store()[1].read() == ElectionState(0, -1, -1)


def test_state_survives_a_round_trip() -> None:
    voter, election_store = store()
    write(voter, election_store, ElectionState(7, 1, 2))
    assert election_store.read() == ElectionState(7, 1, 2)


def test_file_has_kafkas_format() -> None:
    """`QuorumStateData` version 0, as `FileQuorumStateStore` writes it."""
    voter, election_store = store()
    write(voter, election_store, ElectionState(7, 1, 2))
    assert json.loads(voter.storage.read(PATH)) == {
        "clusterId": "",
        "leaderId": 2,
        "leaderEpoch": 7,
        "votedId": 1,
        "appliedOffset": 0,
        "currentVoters": [{"voterId": 1}, {"voterId": 2}],
        "data_version": 0,
    }


def test_file_of_kafkas_dynamic_quorum_is_parsed() -> None:
    voter, election_store = store()
    text = '{"leaderId":-1,"leaderEpoch":2,"votedId":1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}'
    voter.storage.open(PATH).append([text.encode()])
    assert election_store.read() == ElectionState(2, 1, -1)


def test_written_state_survives_a_power_cut() -> None:
    for seed in range(20):
        voter, election_store = store()
        write(voter, election_store, ElectionState(7, 1, 2))
        voter.storage.crash(random.Random(seed), "torn")
        assert ElectionStore(voter.storage, DIRECTORY, (1,)).read() == ElectionState(7, 1, 2)


@pytest.mark.parametrize("content", [b"", b"{", b"[]", b"{}", b'{"leaderEpoch":"x","votedId":1,"leaderId":1}', b"\xff"])
def test_damaged_file_is_rejected_with_its_path(content: bytes) -> None:
    voter, election_store = store()
    voter.storage.open(PATH).append([content])
    with pytest.raises(ElectionStateError, match=rf"{PATH} is damaged .*could vote twice in one epoch"):
        election_store.read()


def test_interrupted_write_leaves_the_old_or_the_new_state() -> None:
    for seed in range(20):
        voter, election_store = store()
        write(voter, election_store, ElectionState(7, 1, 2))
        election_store.write_soon(ElectionState(8, 2, -1), lambda error: None)
        voter.settle(seed % 4)
        voter.storage.crash(random.Random(seed), "torn")
        assert ElectionStore(voter.storage, DIRECTORY, (1,)).read() in (ElectionState(7, 1, 2), ElectionState(8, 2, -1))


@pytest.mark.parametrize("fault", ["full", "fsync"])
def test_write_error_is_passed_to_the_callback(fault: str) -> None:
    voter, election_store = store()
    if fault == "full":
        voter.storage.capacity_bytes = voter.storage.used_bytes
    else:
        voter.storage.fail_fsync = True
    written: list[OSError | None] = []
    election_store.write_soon(ElectionState(7, 1, 2), written.append)
    voter.settle()
    assert [type(error) for error in written] == [OSError]
