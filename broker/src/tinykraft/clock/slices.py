"""Background work in slices: all of it together gets a bounded part of each turn of the loop, and the rest is for requests.

Work is an iterator: each step should take less than a millisecond. Works take turns, one step each. In the simulation no time
passes within a turn, so the number of steps is bounded as well.
"""

from collections import deque
from collections.abc import Generator, Iterator
from typing import Any, TypeVar

from tinykraft.clock.port import Clock

# What one turn of the loop may spend on background work.
BUDGET_MS = 10
STEPS_PER_TURN = 20
# How many small objects one step frees.
FREED_PER_STEP = 500
T = TypeVar("T")
# Work that has a result.
Steps = Generator[None, None, T]


def finish(steps: Steps[T]) -> T:
    """Do all steps at once."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return end.value  # type: ignore[no-any-return]


def clear_in_steps(*mappings: dict[Any, Any]) -> Iterator[None]:
    """Empty these dictionaries gradually. Freeing a million objects at once would block the event loop."""
    freed = 0
    for mapping in mappings:
        while mapping:
            mapping.popitem()
            freed += 1
            if freed % FREED_PER_STEP == 0:
                yield


class Slices:
    """Runs a node's background work in time slices, so that it takes a bounded part of each turn of the loop."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self._work: deque[Iterator[None]] = deque()
        # When background work began in this turn, None before it did; and its steps so far.
        self._began_ms: int | None = None
        self._steps = 0

    def add(self, work: Iterator[None]) -> None:
        """Do this step by step. The first step is done at once when this turn has time for it: mostly there is no other."""
        if not self.take_step() or next(work, work) is None:
            self._work.append(work)

    def take_step(self) -> bool:
        """Whether this turn has time for another step, which the caller does at once."""
        now = self.clock.monotonic_ms()
        if self._began_ms is None:
            self._began_ms, self._steps = now, 0
            self.clock.call_soon(self._next_turn)
        self._steps += 1
        return self._steps <= STEPS_PER_TURN and now - self._began_ms < BUDGET_MS

    def _next_turn(self) -> None:
        self._began_ms = None
        while self._work and self.take_step():
            work = self._work.popleft()
            if next(work, work) is None:
                self._work.append(work)


class WorkPool:
    """Work that holds much memory: at most `size` take turns, and the others wait in order, as in a thread pool."""

    def __init__(self, slices: Slices, size: int) -> None:
        self.slices = slices
        self._idle = size
        self._waiting: deque[Iterator[None]] = deque()

    def add(self, work: Iterator[None]) -> None:
        """As `Slices.add`. The work must not raise. Callers bound the queue: each request has one entry at a time."""
        self._waiting.append(work)
        if self._idle:
            self._idle -= 1
            self.slices.add(self._work())

    def _work(self) -> Iterator[None]:
        while self._waiting:
            yield from self._waiting.popleft()
            if self._waiting:
                yield
        self._idle += 1
