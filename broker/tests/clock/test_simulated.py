"""Tests of the simulated clock and its per-node views: order of callbacks, cancellation, and crashed or paused nodes.

Time passes only in `run_until(ms)`, and in `step()`, which runs the next callback and returns whether there was one. A
`NodeClock` is one simulated node's view of the shared clock. An incarnation is one run of a node's process, up to a crash.
"""

import random

from tinykraft.clock.simulated import WALL_START_MS, NodeClock, SimulatedClock


def test_callbacks_run_by_time_then_in_scheduling_order() -> None:
    clock, ran = SimulatedClock(), []
    for name, when in (("c", 30), ("a", 10), ("b1", 20), ("b2", 20), ("a2", 10)):
        clock.call_at(when, lambda name=name: ran.append((name, clock.monotonic_ms())))
    clock.run_until(25)
    assert ran == [("a", 10), ("a2", 10), ("b1", 20), ("b2", 20)]
    assert clock.monotonic_ms() == 25
    clock.run_until(30)
    assert ran[-1] == ("c", 30)


def test_call_soon_runs_after_callbacks_that_are_already_due() -> None:
    clock, ran = SimulatedClock(), []
    clock.call_at(5, lambda: (ran.append("first"), clock.call_soon(lambda: ran.append("soon"))))
    clock.call_at(5, lambda: ran.append("second"))
    clock.call_at(6, lambda: ran.append("later"))
    clock.run_until(6)
    assert ran == ["first", "second", "soon", "later"]


def test_callback_scheduled_in_the_past_runs_at_the_current_time() -> None:
    clock, ran = SimulatedClock(), []
    clock.run_until(100)
    clock.call_at(50, lambda: ran.append(clock.monotonic_ms()))
    assert ran == []
    assert clock.step()
    assert ran == [100]


def test_cancelled_callbacks_do_not_run() -> None:
    clock, ran = SimulatedClock(), []
    first = clock.call_at(1, lambda: ran.append("first"))
    second = clock.call_at(2, lambda: ran.append("second"))
    first.cancel()
    first.cancel()
    clock.run_until(10)
    second.cancel()
    assert ran == ["second"]


def test_a_callback_may_cancel_another_that_is_due() -> None:
    clock, ran = SimulatedClock(), []
    clock.call_at(1, lambda: later.cancel())  # noqa: PLW0108 - it is not there yet
    later = clock.call_at(1, lambda: ran.append("later"))
    clock.run_until(1)
    assert ran == []


def test_run_until_does_not_advance_past_the_given_time() -> None:
    """Not even when the only due callback was cancelled and the next one is later."""
    clock, ran = SimulatedClock(), []
    clock.call_at(1, lambda: ran.append("cancelled")).cancel()
    clock.call_at(100, lambda: ran.append(clock.monotonic_ms()))
    clock.run_until(10)
    assert ran == []
    assert clock.monotonic_ms() == 10
    clock.run_until(100)
    assert ran == [100]


def test_step_runs_one_callback_and_skips_cancelled_ones() -> None:
    clock, ran = SimulatedClock(), []
    clock.call_at(1, lambda: ran.append(1)).cancel()
    assert not clock.step()
    assert clock.monotonic_ms() == 0
    clock.call_at(7, lambda: ran.append(7))
    assert clock.step()
    assert not clock.step()
    assert (ran, clock.monotonic_ms()) == ([7], 7)


def test_time_never_goes_back() -> None:
    rng, clock, seen = random.Random(1), SimulatedClock(), []

    def note() -> None:
        seen.append(clock.monotonic_ms())
        if len(seen) < 500:
            clock.call_at(clock.monotonic_ms() + rng.randint(-5, 20), note)
            clock.call_soon(lambda: seen.append(clock.monotonic_ms()))

    clock.call_at(0, note)
    clock.run_until(100_000)
    assert seen == sorted(seen)
    clock.run_until(5)
    assert clock.monotonic_ms() == 100_000


def test_wall_time_advances_with_monotonic_time() -> None:
    clock = SimulatedClock()
    assert clock.wall_ms() == WALL_START_MS
    clock.run_until(1234)
    assert clock.wall_ms() == WALL_START_MS + 1234


def test_next_ms_ignores_cancelled_callbacks() -> None:
    clock = SimulatedClock()
    assert clock.next_ms() is None
    clock.call_at(5, lambda: None).cancel()
    assert clock.next_ms() is None
    clock.call_at(7, lambda: None)
    assert clock.next_ms() == 7


def test_nodes_share_monotonic_time_but_have_their_own_wall_clocks() -> None:
    clock = SimulatedClock()
    first, second = NodeClock(clock), NodeClock(clock, wall_offset_ms=-500)
    clock.run_until(1000)
    assert first.monotonic_ms() == second.monotonic_ms() == 1000
    assert first.wall_ms() == clock.wall_ms()
    assert second.wall_ms() == clock.wall_ms() - 500
    second.wall_offset_ms = 60_000
    assert second.wall_ms() == clock.wall_ms() + 60_000


def test_callbacks_of_a_crashed_node_never_run() -> None:
    clock, ran = SimulatedClock(), []
    dies, lives = NodeClock(clock), NodeClock(clock)
    for name, node in (("dies", dies), ("lives", lives)):
        node.call_at(10, lambda name=name: ran.append((name, 10)))
        node.call_soon(lambda name=name: ran.append((name, 0)))
    dies.call_at(5, lambda: ran.append("cancelled")).cancel()
    clock.run_until(5)
    dies.crash()
    dies.call_at(20, lambda: ran.append(("the next incarnation", 20)))
    clock.run_until(30)
    assert ran == [("dies", 0), ("lives", 0), ("lives", 10), ("the next incarnation", 20)]


def test_resumed_node_runs_the_callbacks_that_became_due_while_paused() -> None:
    clock, ran = SimulatedClock(), []
    node, other = NodeClock(clock), NodeClock(clock)
    node.call_at(10, lambda: ran.append(("node", clock.now_ms)))
    late = node.call_at(20, lambda: ran.append("cancelled by the first, late as it is"))
    node.call_at(15, late.cancel)
    other.call_at(12, lambda: ran.append(("other", clock.now_ms)))
    node.pause()
    node.pause()
    clock.run_until(50)
    assert ran == [("other", 12)]
    assert node.monotonic_ms() == 50
    node.resume()
    clock.run_until(60)
    assert ran == [("other", 12), ("node", 50)]


def test_node_that_crashes_while_paused_drops_its_overdue_callbacks() -> None:
    clock, ran = SimulatedClock(), []
    node = NodeClock(clock)
    node.call_at(10, lambda: ran.append("a former incarnation"))
    node.pause()
    clock.run_until(20)
    node.crash()
    node.resume()
    node.call_at(30, lambda: ran.append("the next incarnation"))
    clock.run_until(40)
    assert ran == ["the next incarnation"]
