"""Caps the long polling of fetches, except in a lull: while the broker is idle. `tinykraft start --short-waits` turns it on.

A client has one Fetch in flight to each broker, and cannot ask that broker for another partition or offset until the response. So
a long `fetch.wait.max.ms` saves CPU time, but delays reading after a leader change, a rebalance or a seek. Each of those comes
with a metadata change or an append (if only to `__consumer_offsets`), so either of the two ends the lull (docs/adr/0060). Apache
Kafka has no equivalent.
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock

# The cap on waits while the broker is busy. It is the default maximum wait of consumers and followers.
SHORT_WAIT_MS = 500
# The broker counts as idle this long after the last activity, which is longer than clients need to learn of a change.
QUIET_AFTER_MS = 10_000


class Lull:
    """Tracks whether the broker is idle, and limits fetch waits accordingly. Unless `is_on`, fetches wait as long as they ask."""

    def __init__(self, clock: Clock) -> None:
        self.is_on = False
        self._clock = clock
        self._quiet_from_ms = 0
        # The callbacks that complete the fetches with a long wait.
        self._waiting: dict[Callable[[], None], None] = {}

    def disturb(self) -> None:
        """Note an append or a metadata change: complete the long waits, and keep new ones short for a while."""
        if not self.is_on:
            return
        self._quiet_from_ms = self._clock.monotonic_ms() + QUIET_AFTER_MS
        if self._waiting:
            waiting, self._waiting = self._waiting, {}
            for finish in waiting:
                self._clock.call_soon(finish)

    @property
    def is_quiet(self) -> bool:
        return self.is_on and self._clock.monotonic_ms() >= self._quiet_from_ms

    def wait_ms(self, asked_ms: int) -> int:
        """Return how long a fetch that asks for `asked_ms` and begins now may wait."""
        return min(asked_ms, SHORT_WAIT_MS) if self.is_on and not self.is_quiet else asked_ms

    def join(self, asked_ms: int, finish: Callable[[], None]) -> int:
        """Return how long a fetch may wait. If that is long, register `finish` for the next `disturb`; `leave` unregisters it."""
        wait_ms = self.wait_ms(asked_ms)
        if self.is_on and wait_ms > SHORT_WAIT_MS:
            self._waiting[finish] = None
        return self.aligned_ms(wait_ms)

    def aligned_ms(self, wait_ms: int) -> int:
        """In a lull, shorten a long wait to end at a multiple of its length, so that one wake-up serves all idle clients."""
        if wait_ms <= SHORT_WAIT_MS or not self.is_quiet:
            return wait_ms
        left_ms = wait_ms - self._clock.monotonic_ms() % wait_ms
        return left_ms if left_ms > SHORT_WAIT_MS else wait_ms

    def leave(self, finish: Callable[[], None]) -> None:
        self._waiting.pop(finish, None)
