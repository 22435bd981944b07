"""Tests `LazyTimer`, a timeout that reuses the event loop's timer, on a simulated clock."""

import pytest
from tinykraft.clock.lazy_timer import LazyTimer
from tinykraft.clock.simulated import SimulatedClock


@pytest.mark.parametrize("deadlines", [[100], [100, 300], [300, 100], [100, 100], [100, 300, 200]])
def test_only_the_last_timeout_fires_and_on_time(deadlines: list[int]) -> None:
    clock, fired = SimulatedClock(), []
    timer = LazyTimer(clock)
    for number, deadline_ms in enumerate(deadlines, start=1):
        timer.set(deadline_ms, lambda number=number: fired.append((number, clock.now_ms)))
    clock.run_until(1000)
    assert fired == [(len(deadlines), deadlines[-1])]


def test_a_cancelled_timeout_leaves_its_timer_for_the_next() -> None:
    clock, fired = SimulatedClock(), []
    timer = LazyTimer(clock)
    timer.set(100, pytest.fail)
    timer.cancel()
    timer.set(150, lambda: fired.append(clock.now_ms))
    assert clock.next_ms() == 100
    clock.run_until(1000)
    assert fired == [150]


def test_a_cancelled_timeout_never_fires_and_the_timer_can_be_set_again() -> None:
    clock, fired = SimulatedClock(), []
    timer = LazyTimer(clock)
    timer.set(100, pytest.fail)
    timer.cancel()
    clock.run_until(200)
    assert clock.next_ms() is None
    timer.set(300, lambda: fired.append(clock.now_ms))
    clock.run_until(1000)
    assert fired == [300]


def test_closing_cancels_the_timer_of_the_loop() -> None:
    clock = SimulatedClock()
    timer = LazyTimer(clock)
    timer.set(100, pytest.fail)
    timer.close()
    assert clock.next_ms() is None
