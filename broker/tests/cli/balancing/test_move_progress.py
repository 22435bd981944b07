"""Tests, with a scripted cluster, when a reassignment counts as stalled and which reason is reported.

`Progress(cluster, moves).wait(seconds)` polls until the moves are complete, and raises `Failure` after that many seconds without
progress. The mocked clock advances by one second whenever it is read. Each test moves one partition from broker 1 to 2.
"""

import contextlib
import itertools
from unittest.mock import Mock

import pytest
from tinykraft.cli.balancing import move_progress
from tinykraft.cli.client.reassignments import Move
from tinykraft.cli.failures import Failure

KEY = "t", 0


@pytest.mark.parametrize(("copied", "stalls"), [([90, *range(0, 100, 10)], False), ([90, *[0] * 10], True)])
def test_restarted_copy_stalls_only_if_it_makes_no_progress(monkeypatch, copied, stalls):
    """`copied` is the size of the new replica at each poll, out of 100 bytes. It falls from 90 to 0 when the copy restarts."""
    cluster = Mock(clock=Mock(monotonic=itertools.count().__next__))
    progress, sizes = move_progress.Progress(cluster, {KEY: Move.between((1,), (2,))}), list(copied)

    def poll():
        progress._sizes = {1: {KEY: 100}, 2: {KEY: sizes.pop(0)}}
        if not sizes:
            progress._pending.clear()  # The move is complete.

    monkeypatch.setattr(progress, "_poll", poll)
    with pytest.raises(Failure, match="no progress") if stalls else contextlib.nullcontext():
        progress.wait(10)
    assert bool(sizes) == stalls  # A stall ends the polling early.


@pytest.mark.parametrize(
    ("free", "is_throttled", "reason"),
    [
        ({1: 4096, 2: 10**9}, True, r"waits for broker 1, whose disk is full \(4.1 kB free\)"),
        ({1: 10**9, 2: 0}, False, r"waits for broker 2, whose disk is full \(0 B free\)"),
        ({1: 10**9, 2: 10**9}, True, "is the throttle below the rate of writes"),
        ({1: -1, 2: -1}, False, r"does not catch up on broker 2 \(see its log"),  # -1: the free space is unknown.
    ],
)
def test_a_stall_names_a_full_disk_and_only_a_throttle_that_is_set(monkeypatch, free, is_throttled, reason):
    moves = {KEY: Move.between((1,), (2,))}
    cluster = Mock(clock=Mock(monotonic=itertools.count().__next__), node_ids=lambda: [1, 2])
    monkeypatch.setattr(move_progress, "list_moves", lambda node: moves)
    monkeypatch.setattr(move_progress, "partition_states", lambda *_: {KEY: Mock(leader_id=1, isr_nodes=[1])})
    monkeypatch.setattr(move_progress, "log_directories", lambda _, broker: [Mock(topics=[], usable_bytes=free[broker])])
    monkeypatch.setattr(move_progress, "is_throttled", lambda *_: is_throttled)
    with pytest.raises(Failure, match=reason):
        move_progress.Progress(cluster, moves).wait(3)
