"""Runs background work in time slices, so that it takes a bounded part of each event loop turn and requests get the rest.

A turn is one iteration of the loop. A job is an iterator whose steps should each take less than a millisecond. Jobs run
round-robin, one step at a time. In the simulation no time passes within a turn, so the number of steps is bounded as well.
"""

from collections import deque
from collections.abc import Callable, Generator, Iterator
from typing import Any, TypeVar

from tinykraft.clock.port import Clock

# What one turn of the loop may spend on background work.
BUDGET_MS = 10
STEPS_PER_TURN = 20
FREED_PER_STEP = 500  # How many small objects one step frees.
T = TypeVar("T")
Steps = Generator[None, None, T]  # A job that returns a result.
# A step yields this to wait for the disk: a function that starts the I/O and takes the callback that resumes the job.
Wait = Callable[[Callable[[], None]], None]
DiskSteps = Generator[Wait | None, None, None]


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
    """Schedules a node's background jobs within the budget of each turn."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self._work: deque[Iterator[None]] = deque()
        # When background work began in this turn (None until it does), and how many steps it has taken.
        self._began_ms: int | None = None
        self._steps = 0

    def add(self, work: Iterator[None]) -> None:
        """Schedule a job. Its first step runs at once if this turn has time left, since most jobs have only one step."""
        if not self.take_step() or next(work, work) is None:  # A step yields None; a finished job returns the default.
            self._work.append(work)

    def add_disk_steps(self, work: DiskSteps) -> None:
        """Schedule a job that may wait for the disk. It takes no steps while it waits."""

        def until_it_waits() -> Iterator[None]:
            for wait in work:
                if wait is not None:
                    wait(lambda: self.add_disk_steps(work))
                    return
                yield

        self.add(until_it_waits())

    def take_step(self) -> bool:
        """Return whether this turn has time for another step, which the caller must then run at once."""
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
    """Limits jobs that hold much memory: at most `size` run concurrently, and the others wait in order, as in a thread pool."""

    def __init__(self, slices: Slices, size: int) -> None:
        self.slices = slices
        self._idle = size
        self._waiting: deque[Iterator[None]] = deque()

    def add(self, work: Iterator[None]) -> None:
        """Queue a job, which must not raise. The queue needs no limit, because a request has only one job in it at a time."""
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
