"""Tests of `Freezer`, which calls `gc.freeze` on a large heap to keep collections short, and unfreezes it now and then.

`Freezer` is a callback for `gc.callbacks`. Frozen objects are skipped by later collections, so their garbage is only found after
a thaw (`gc.unfreeze`). The heap is measured in allocated blocks: freezing starts at `FREEZE_BLOCKS_MIN`, and thawing at
`THAW_BLOCKS_MIN`. Generation 2 is a full collection. `stored_blocks` estimates how much of the heap is live data of the broker.
"""

from types import SimpleNamespace

import pytest
from tinykraft.node import garbage
from tinykraft.node.garbage import FREEZE_BLOCKS_MIN, THAW_BLOCKS_MIN, Freezer


@pytest.fixture
def freezer():
    return Freezer()


@pytest.fixture
def collect(monkeypatch, freezer):
    """Simulate a collection that starts and ends with these numbers of allocated blocks; returns the freezer's calls."""

    def collect(before, after, generation=2):
        done = []
        monkeypatch.setattr(
            garbage, "gc", SimpleNamespace(freeze=lambda: done.append("freeze"), unfreeze=lambda: done.append("thaw"))
        )
        for phase, blocks in (("start", before), ("stop", after)):
            monkeypatch.setattr(garbage, "sys", SimpleNamespace(getallocatedblocks=lambda blocks=blocks: blocks))
            freezer(phase, {"generation": generation})
        return done

    return collect


def test_only_a_full_collection_of_a_large_heap_freezes_it(collect):
    assert collect(FREEZE_BLOCKS_MIN, FREEZE_BLOCKS_MIN - 1) == []
    assert collect(THAW_BLOCKS_MIN, THAW_BLOCKS_MIN, generation=1) == []
    assert collect(FREEZE_BLOCKS_MIN, FREEZE_BLOCKS_MIN) == ["freeze"]


def test_everything_is_collected_whenever_the_heap_has_doubled(collect):
    assert collect(THAW_BLOCKS_MIN, THAW_BLOCKS_MIN) == ["thaw", "freeze"]
    assert collect(2 * THAW_BLOCKS_MIN - 1, THAW_BLOCKS_MIN) == ["freeze"]
    assert collect(2 * THAW_BLOCKS_MIN, FREEZE_BLOCKS_MIN) == ["thaw", "freeze"]
    assert collect(THAW_BLOCKS_MIN, THAW_BLOCKS_MIN) == ["thaw", "freeze"]


def test_growth_that_stored_data_explains_causes_no_collection_of_everything(collect, freezer):
    freezer.stored_blocks = lambda: 4 * THAW_BLOCKS_MIN
    assert collect(4 * THAW_BLOCKS_MIN, 4 * THAW_BLOCKS_MIN) == ["freeze"]
    freezer.stored_blocks = lambda: 0
    assert collect(4 * THAW_BLOCKS_MIN, 4 * THAW_BLOCKS_MIN) == ["freeze"], (
        "data that was just dropped does not count as growth yet"
    )
    assert collect(5 * THAW_BLOCKS_MIN, FREEZE_BLOCKS_MIN) == ["thaw", "freeze"]
    assert collect(THAW_BLOCKS_MIN, FREEZE_BLOCKS_MIN) == ["thaw", "freeze"]
