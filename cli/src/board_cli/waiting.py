"""Polling with a fixed deadline, or for as long as work advances.

A timeout raises nothing here, because each caller has its own message or fallback.
"""

import time
from collections.abc import Callable, Iterator

LINE_SECONDS = 5.0  # A command that works says so after this much silence.
WORK_SECONDS_MAX = 12 * 3600.0  # The bound on work that keeps advancing.
ATTEMPT_SECONDS_MAX, OVERSLEEP_SECONDS_MAX = 30.0, 1.0  # The most that an attempt and a late wake-up count toward a timeout.


class _Stopwatch:
    """Measures a wait without the time in which this process was frozen, as by `docker pause`, so that no timeout follows."""

    def __init__(self) -> None:
        self._seconds, self._read_at = 0.0, time.monotonic()

    def read(self, step_seconds_max: float = ATTEMPT_SECONDS_MAX) -> float:
        """Return the seconds so far, of which at most `step_seconds_max` have passed since the last call."""
        before, self._read_at = self._read_at, time.monotonic()
        self._seconds += min(self._read_at - before, step_seconds_max)
        return self._seconds


def attempts(timeout_seconds: float, poll_seconds: float, check: Callable[[], object] = lambda: None) -> Iterator[None]:
    """Yield at once, and then after each pause until the timeout. `check` runs after each attempt, and may raise to cancel."""
    watch = _Stopwatch()
    while True:
        yield
        check()
        if watch.read() > timeout_seconds:
            return
        time.sleep(poll_seconds)
        watch.read(poll_seconds + OVERSLEEP_SECONDS_MAX)


def wait_until(
    condition: Callable[[], object], timeout_seconds: float, poll_seconds: float, check: Callable[[], object] = lambda: None
) -> bool:
    """Return whether the condition became true before the timeout. Loops that need a result use `attempts` directly."""
    return any(condition() for _ in attempts(timeout_seconds, poll_seconds, check))


class StallTimeout:
    """A timeout that starts again whenever there is progress. It expires after `seconds_max` in any case."""

    def __init__(self, seconds: float, seconds_max: float = WORK_SECONDS_MAX) -> None:
        self._seconds = seconds
        self._watch, self._progress_at, self._end = _Stopwatch(), 0.0, max(seconds, seconds_max)
        self._least: tuple[float, ...] | None = None

    def restart(self) -> None:
        self._progress_at = self._watch.read()

    def note(self, *remaining: float) -> None:
        """Restart if less work remains than ever before. Several amounts are compared in order, like a tuple.

        An amount that only rises and falls again, as on a busy board, therefore does not count as progress.
        """
        if self._least is not None and remaining < self._least:
            self.restart()
        self._least = min(remaining, self._least or remaining)

    def attempts(self, poll_seconds: float, check: Callable[[], object] = lambda: None) -> Iterator[None]:
        """Like the function `attempts`. The caller reports progress in its loop, with `note` or `restart`."""
        for _ in attempts(self._end - self._watch.read(), poll_seconds, check):
            yield
            if self._watch.read() - self._progress_at > self._seconds:
                return


class Reminder:
    """Tells a polling loop when to say that it is still at work. A process that must have only one thread needs this."""

    def __init__(self) -> None:
        self._began = self._said_at = time.monotonic()

    def is_due(self) -> bool:
        """Return True once in LINE_SECONDS."""
        if is_due := time.monotonic() - self._said_at >= LINE_SECONDS:
            self._said_at = time.monotonic()
        return is_due

    def line(self, what: str) -> str:
        return f"{what} ({time.monotonic() - self._began:.0f} s)"
