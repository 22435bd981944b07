"""Defines the clock interface, the only way in which a node reads the time or schedules a callback.

Monotonic time is for deadlines, and wall time is for timestamps in records. All callbacks run on the node's single thread.
"""

from collections.abc import Callable
from typing import Protocol


class Timer(Protocol):
    def cancel(self) -> None:
        """Cancel the callback. Does nothing if it has already run."""


class Clock(Protocol):
    def monotonic_ms(self) -> int:
        """Milliseconds from an arbitrary start; never goes back."""

    def wall_ms(self) -> int:
        """Milliseconds since the Unix epoch; may jump."""

    def call_at(self, deadline_ms: int, callback: Callable[[], None]) -> Timer:
        """Run `callback` when `monotonic_ms()` has reached `deadline_ms`."""

    def call_soon(self, callback: Callable[[], None]) -> None:
        """Run `callback` after the current turn of the loop."""


def next_tick_ms(clock: Clock, interval_ms: int) -> int:
    """Return the multiple of `interval_ms` that is nearest to one interval from now, as the deadline of a periodic timer.

    Such timers fire together (timer coalescing). An idle node pays more for each wake-up than for the work that it then does.
    """
    return (clock.monotonic_ms() + interval_ms * 3 // 2) // interval_ms * interval_ms
