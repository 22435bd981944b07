"""A move counts as stalled only while its copy gets no nearer to the end."""

import contextlib
import itertools
from unittest.mock import Mock

import pytest
from tinykraft.cli import move_progress
from tinykraft.cli.failures import Failure
from tinykraft.cli.reassignments import Move

KEY = "t", 0


@pytest.mark.parametrize(("copied", "stalls"), [([90, *range(0, 100, 10)], False), ([90, *[0] * 10], True)])
def test_a_copy_that_begins_again(monkeypatch, copied, stalls):
    progress, sizes = move_progress.Progress(Mock(), {KEY: Move.between((1,), (2,))}), list(copied)

    def poll():
        progress._sizes = {1: {KEY: 100}, 2: {KEY: sizes.pop(0)}}
        if not sizes:
            progress._pending.clear()

    monkeypatch.setattr(progress, "_poll", poll)
    monkeypatch.setattr(move_progress, "time", Mock(monotonic=itertools.count().__next__))
    with pytest.raises(Failure, match="no progress") if stalls else contextlib.nullcontext():
        progress.wait(10)
    assert bool(sizes) == stalls
