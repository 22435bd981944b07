"""Tests of merging the stored offset ranges of a share partition, compared with a model that tracks every offset separately.

A `StoredBatch` is (first offset, last offset, state, delivery count), with the states 0 available, 2 acknowledged and 4 archived.
`merge(batches, start)` resolves overlaps, and drops the offsets before `start`.
"""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tinykraft.share.ports import StoredBatch
from tinykraft.share.state_batches import merge

OFFSETS = st.integers(0, 30)
BATCHES = st.lists(st.builds(StoredBatch, OFFSETS, OFFSETS, st.sampled_from((0, 2, 4)), st.integers(1, 3)), max_size=12)


def by_offset(batches: list[StoredBatch], start: int) -> dict[int, tuple[int, int]]:
    """The model: map each offset to its (state, count).

    A finished state wins over available, then the higher count, then state.
    """
    ranked = sorted(batches, key=lambda batch: (batch.delivery_state != 0, batch.delivery_count, batch.delivery_state))
    return {offset: batch[2:] for batch in ranked for offset in range(max(batch.first_offset, start), batch.last_offset + 1)}


@pytest.mark.ci
@given(BATCHES, st.integers(-1, 30))
def test_each_offset_has_its_highest_count_and_state_in_the_fewest_batches(batches: list[StoredBatch], start: int) -> None:
    merged = merge(batches, start)
    assert by_offset(merged, -1) == by_offset(batches, start)
    assert all(batch.first_offset <= batch.last_offset for batch in merged)
    for left, right in pairwise(merged):
        # Ranges do not overlap, and two with the same state and count do not even touch, or they would have been joined.
        assert right.first_offset > left.last_offset + (left[2:] == right[2:])


def test_a_late_release_with_a_higher_count_does_not_bring_back_what_was_accepted() -> None:
    accepted, released = StoredBatch(5, 5, 2, 1), StoredBatch(4, 5, 0, 2)
    assert merge([accepted, released], 0) == [(4, 4, 0, 2), accepted]


def test_a_batch_costs_the_same_however_many_offsets_it_has() -> None:
    wide, inner = StoredBatch(0, 2**62, 0, 1), StoredBatch(5, 5, 2, 1)
    assert merge([wide, inner], 2) == [(2, 4, 0, 1), inner, (6, 2**62, 0, 1)]
