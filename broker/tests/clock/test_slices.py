"""Tests of `Slices`, which gives all background jobs one shared budget per iteration (turn) of the event loop.

The budget is a time limit, plus a limit on steps for the simulation, where work takes no time.

A job is a generator that yields after each step. `slices.add(job)` runs its first step at once if the budget allows, and the
others in later turns. `take_step()` lets other code use up one step of the budget.
"""

from collections.abc import Iterator

from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import BUDGET_MS, STEPS_PER_TURN, Slices


class World:
    """Creates background jobs that record each of their steps; a step takes `step_ms`."""

    def __init__(self, step_ms: int = 0) -> None:
        self.clock = SimulatedClock()
        self.slices = Slices(self.clock)
        self.done: list[str] = []
        self._step_ms = step_ms

    def work(self, name: str, steps: int) -> Iterator[None]:
        for _ in range(steps):
            self.clock.now_ms += self._step_ms
            self.done.append(name)
            yield

    def turn(self) -> str:
        """Run one turn of the event loop, and return the names of the jobs in the order of their steps."""
        self.done.clear()
        self.clock.step()
        return "".join(self.done)


def test_jobs_alternate_and_share_the_time_budget() -> None:
    world = World(step_ms=BUDGET_MS // 5)
    for name, steps in (("a", 6), ("b", 2), ("c", 1)):
        world.slices.add(world.work(name, steps))
    assert "".join(world.done) == "abc", "each job takes its first step when it is added"
    assert world.turn() == "abaaa"
    assert world.turn() == "a"
    assert world.turn() == ""
    assert not world.clock.step(), "nothing is left to do"


def test_steps_per_turn_are_limited_when_no_time_passes() -> None:
    world = World()
    world.slices.add(world.work("a", STEPS_PER_TURN + 4))
    assert world.turn() == "a" * STEPS_PER_TURN
    assert world.turn() == "aaa"


def test_steps_taken_directly_count_against_the_budget() -> None:
    world = World()
    taken = [world.slices.take_step() for _ in range(STEPS_PER_TURN + 1)]
    assert taken == [True] * STEPS_PER_TURN + [False]
    world.slices.add(world.work("a", 1))
    assert world.turn() == "a", "the next turn has a budget of its own"
    assert world.slices.take_step()
