"""Tests of `GracePeriod`, which suspends a periodic expiry after a long pause."""

import pytest
from tinykraft.clock.grace_period import GRACE_MS, PAUSE_MS, GracePeriod
from tinykraft.clock.simulated import NodeClock, SimulatedClock


@pytest.mark.parametrize(
    ("interval_ms", "frozen_ms", "wall_jump_ms", "skipped"),
    [
        (GRACE_MS // 3, 30 * PAUSE_MS, 0, 3),
        (GRACE_MS // 3, 0, 30 * PAUSE_MS, 3),
        (2 * GRACE_MS, 0, PAUSE_MS + 1, 1),
        (GRACE_MS, 0, PAUSE_MS, 0),
        (GRACE_MS, 0, -30 * PAUSE_MS, 0),
        (30 * PAUSE_MS, 0, 0, 0),
    ],
)
def test_only_the_runs_just_after_a_long_pause_are_skipped(
    interval_ms: int, frozen_ms: int, wall_jump_ms: int, skipped: int
) -> None:
    clock = SimulatedClock()
    node = NodeClock(clock)
    grace_period = GracePeriod(node)
    clock.now_ms += frozen_ms
    node.wall_offset_ms += wall_jump_ms
    for run in range(5):
        clock.now_ms += interval_ms
        assert grace_period.applies(interval_ms) == (run < skipped)
