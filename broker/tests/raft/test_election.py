"""Tests of `Tally`, which counts the votes of a Raft election."""

from tinykraft.raft.election import Tally


def test_a_majority_wins_and_every_voter_counts_once() -> None:
    tally = Tally((1, 2, 3, 4, 5))
    for voter in (1, 1, 2, 9):  # 1 votes twice, and 9 is not a voter
        tally.record(voter, granted=True)
    assert not tally.won
    tally.record(5, granted=True)
    assert tally.won
    assert tally.granting == (1, 2, 5)


def test_granted_vote_is_final_but_a_rejection_may_change() -> None:
    tally = Tally((1, 2, 3))
    tally.record(2, granted=True)
    tally.record(2, granted=False)
    assert tally.granted_by(2)
    tally.record(3, granted=False)
    assert tally.has_responded(3) and not tally.granted_by(3)
    tally.record(3, granted=True)
    assert tally.granted_by(3)


def test_election_is_lost_when_a_majority_is_out_of_reach() -> None:
    tally = Tally((1, 2, 3))
    tally.record(1, granted=True)
    tally.record(2, granted=False)
    assert not tally.lost()
    assert tally.lost({3: None})  # voter 3 is presumed dead, so its vote is not expected
    tally.record(3, granted=False)
    assert tally.lost()
