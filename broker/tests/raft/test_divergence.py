"""Tests of finding where a follower's log diverges from the leader's, and where the follower must truncate.

The leader calls `compare(epochs, log start, log end, snapshots, follower's end)`. It returns (the end of the last epoch that may
be shared, the snapshot to load), or (None, None) if the follower can simply go on. The follower then calls
`truncation_offset(epochs, log end, that epoch's end)`. `LeaderEpochs` lists (epoch, first offset), and an `EpochEnd` is (epoch,
end offset).
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tinykraft.log.leader_epochs import LeaderEpochs
from tinykraft.raft.divergence import compare, truncation_offset
from tinykraft.raft.messages import EpochEnd


@st.composite
def two_logs(draw: st.DrawFn) -> tuple[list[int], list[int]]:
    """Generate two logs of one quorum as lists of record epochs. Each leader extends a prefix of an earlier log."""
    written: list[list[int]] = [[]]
    for epoch in range(1, draw(st.integers(1, 6)) + 1):
        before = draw(st.sampled_from(written))
        kept = before[: draw(st.integers(0, len(before)))]
        written.append(kept + [epoch] * draw(st.integers(1, 4)))
    first, other = draw(st.sampled_from(written)), draw(st.sampled_from(written))
    return first[: draw(st.integers(0, len(first)))], other[: draw(st.integers(0, len(other)))]


def epochs_of(log: list[int]) -> LeaderEpochs:
    found = LeaderEpochs()
    for offset, epoch in enumerate(log):
        found.assign(epoch, offset)
    return found


def agreeing(first: list[int], other: list[int]) -> int:
    """Return the length of the common prefix. In Raft, records with the same offset and epoch are identical."""
    count = 0
    while count < min(len(first), len(other)) and first[count] == other[count]:
        count += 1
    return count


@pytest.mark.ci
@given(two_logs())
def test_repeated_truncation_leaves_a_prefix_of_the_leaders_log(both: tuple[list[int], list[int]]) -> None:
    leader, follower = both
    same = agreeing(leader, follower)
    for _ in range(20):
        last = follower[-1] if follower else 0
        diverging, snapshot = compare(epochs_of(leader), 0, len(leader), [], EpochEnd(last, len(follower)))
        assert snapshot is None
        if diverging is None:
            break
        offset = truncation_offset(epochs_of(follower), len(follower), diverging)
        assert offset < len(follower), "each round must shorten the follower's log"
        assert offset >= same, "the common prefix must be kept"
        del follower[offset:]
    assert follower == leader[: len(follower)]


def test_compare_returns_the_diverging_epoch_and_its_end() -> None:
    epochs = LeaderEpochs([(1, 0), (3, 10), (5, 20)])
    assert compare(epochs, 0, 30, [], EpochEnd(5, 25)) == (None, None)
    assert compare(epochs, 0, 30, [], EpochEnd(5, 31)) == (EpochEnd(5, 30), None)
    assert compare(epochs, 0, 30, [], EpochEnd(3, 22)) == (EpochEnd(3, 20), None)
    assert compare(epochs, 0, 30, [], EpochEnd(4, 22)) == (EpochEnd(3, 20), None)
    assert compare(epochs, 0, 30, [], EpochEnd(9, 22)) == (EpochEnd(5, 30), None)
    assert compare(epochs, 0, 30, [], EpochEnd(0, 0)) == (None, None)


def test_follower_behind_the_log_start_gets_the_newest_snapshot() -> None:
    epochs = LeaderEpochs([(3, 10), (5, 20)])
    snapshots = [EpochEnd(3, 10), EpochEnd(5, 25)]
    for other in (EpochEnd(3, 9), EpochEnd(2, 15), EpochEnd(2, 10), EpochEnd(0, 0)):
        assert compare(epochs, 10, 30, snapshots, other) == (None, EpochEnd(5, 25)), other
    assert compare(epochs, 10, 30, snapshots, EpochEnd(3, 10)) == (None, None)
    assert compare(epochs, 10, 30, snapshots, EpochEnd(3, 20)) == (None, None)


def test_follower_truncates_to_the_smaller_end_of_the_diverging_epoch() -> None:
    epochs = LeaderEpochs([(1, 0), (3, 10), (5, 20)])
    assert truncation_offset(epochs, 30, EpochEnd(3, 15)) == 15
    assert truncation_offset(epochs, 30, EpochEnd(3, 25)) == 20
    assert truncation_offset(epochs, 30, EpochEnd(4, 25)) == 20
    assert truncation_offset(epochs, 30, EpochEnd(0, 0)) == 0
