"""A scheduler for the long-run test: it runs actions at given times, and makes the simulated wall clock jump from each to the
next."""

import heapq
import itertools
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

from waiting import wait_until
from year.clock import ShiftedClock
from year.operating import ZONE

# How long before its time a thing must not have happened. The clock goes on meanwhile, also on a slow machine.
EARLY = timedelta(minutes=10)
# Real time in which an idle board does what is due: its slowest loops, the supervisor's and a relay's, turn once.
TURN_SECONDS = 3.2
# While the driver waits, the components that poll every two or three seconds do so this often.
HURRY_SECONDS = 0.25
# A board that has stopped working would otherwise run into a timeout on each of the remaining days.
DEVIATIONS_MAX = 20


def now() -> datetime:
    """In UTC, where adding a day adds 24 hours."""
    return datetime.now(UTC)


class Agenda:
    def __init__(self, clock: ShiftedClock) -> None:
        self.clock = clock
        self.deviations: list[str] = []
        self._entries: list[tuple[float, int, Callable[[], object]]] = []
        self._numbers = itertools.count()
        self._jumped_at = self._hurried_at = 0.0

    def at(self, moment: datetime, action: Callable[[], object]) -> None:
        heapq.heappush(self._entries, (moment.timestamp(), next(self._numbers), action))

    def not_before(self, moment: datetime, has_happened: Callable[[], object], what: str) -> None:
        """Check shortly before this time that something has not happened yet."""

        def check() -> None:
            time.sleep(max(0.0, self._jumped_at + TURN_SECONDS - time.monotonic()))
            assert not has_happened() or now() >= moment, f"too early: {what} is due at {moment.astimezone(ZONE)}"

        self.at(moment - EARLY, check)

    def wait(self, condition: Callable[[], object], what: str, timeout_seconds: float = 120) -> None:
        def hurrying() -> object:
            if time.monotonic() - self._hurried_at > HURRY_SECONDS:
                self._hurried_at = time.monotonic()
                self.clock.hurry(3)
            time.sleep(0.08)
            return condition()

        wait_until(hurrying, what, timeout_seconds)

    @contextmanager
    def noting_deviations(self) -> Iterator[None]:
        """Record a failure and go on, so that one run shows all of them."""
        try:
            yield
        except Exception as error:
            place = traceback.extract_tb(error.__traceback__)[-1]
            self.deviations.append(f"{datetime.now(ZONE):%F %T %Z}, {place.name}: {str(error)[:1500] or repr(error)}")
            print(self.deviations[-1], file=sys.stderr, flush=True)
            if len(self.deviations) >= DEVIATIONS_MAX:
                raise

    def run(self, end: datetime) -> None:
        """An action whose time has passed, as after a month in which the board was off, runs at once."""
        while self._entries and self._entries[0][0] <= end.timestamp():
            timestamp, _, action = heapq.heappop(self._entries)
            if timestamp > time.time():
                self.clock.set(datetime.fromtimestamp(timestamp, UTC))
                self._jumped_at = time.monotonic()
            began, name = time.monotonic(), getattr(action, "func", action).__name__
            with self.noting_deviations():
                action()
            print(f"{datetime.now(ZONE):%F %R} {name}: {time.monotonic() - began:.1f} s", file=sys.stderr)
