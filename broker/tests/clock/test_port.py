"""Tests `next_tick_ms`, the deadline with which periodic timers fire together."""

import pytest
from tinykraft.clock.port import next_tick_ms
from tinykraft.clock.simulated import SimulatedClock


@pytest.mark.parametrize(("now_ms", "due_ms"), [(3000, 4000), (2999, 4000), (3020, 4000), (3700, 5000)])
def test_a_timer_that_fires_early_or_late_returns_to_the_multiples_of_its_interval(now_ms: int, due_ms: int) -> None:
    clock = SimulatedClock()
    clock.run_until(now_ms)
    assert next_tick_ms(clock, 1000) == due_ms
