"""Decides how long a fetch may wait for records (long polling). `--short-waits` turns it on; Apache Kafka has no equivalent.

A client has one Fetch in flight to each broker, and cannot ask that broker for another partition or offset until the response. So
a long `fetch.wait.max.ms` saves CPU time, but delays reading after a leader change, a rebalance or a seek. A leader change is a
metadata change, and the other two append to `__consumer_offsets`, so only these events end long waits early (docs/adr/0127).
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock
from tinykraft.replication.idle import IdleDetector

# The cap on waits after a metadata change. It is the default maximum wait of consumers and followers.
SHORT_WAIT_MS = 500
# How long that cap lasts, which is longer than clients need to learn of a change.
CAPPED_FOR_MS = 10_000


class LongPolls:
    """Limits the waits of fetches, and ends the long ones early. Unless `is_on`, fetches wait as long as they ask."""

    def __init__(self, clock: Clock, idle: IdleDetector) -> None:
        self.is_on = False
        self._clock = clock
        self._idle = idle
        self._capped_until_ms = 0
        # The callbacks that complete the fetches with a long wait, and whether a timer is about to call them.
        self._waiting: dict[Callable[[], None], None] = {}
        self._is_ending = False

    def metadata_changed(self) -> None:
        """End the long waits now, and keep new ones short for a while."""
        if self.is_on:
            self._capped_until_ms = self._clock.monotonic_ms() + CAPPED_FOR_MS
            self._end_waits()

    def group_changed(self) -> None:
        """End the long waits after an append to `__consumer_offsets`. The delay lets several commits share one wake-up."""
        if self.is_on and not self._is_ending:
            self._is_ending = True
            self._clock.call_at(self._clock.monotonic_ms() + SHORT_WAIT_MS, self._end_waits)

    def _end_waits(self) -> None:
        waiting, self._waiting = self._waiting, {}
        self._is_ending = False
        for finish in waiting:
            self._clock.call_soon(finish)

    def join(self, asked_ms: int, finish: Callable[[], None]) -> int:
        """Return how long a fetch may wait. If that is long, register `finish` to end it early; `leave` unregisters it."""
        wait_ms = self.wait_ms(asked_ms)
        if self.is_on and wait_ms > SHORT_WAIT_MS:
            self._waiting[finish] = None
        return self.aligned_ms(wait_ms)

    def leave(self, finish: Callable[[], None]) -> None:
        self._waiting.pop(finish, None)

    def wait_ms(self, asked_ms: int) -> int:
        """Return how long a fetch that asks for `asked_ms` and begins now may wait."""
        is_capped = self.is_on and self._clock.monotonic_ms() < self._capped_until_ms
        return min(asked_ms, SHORT_WAIT_MS) if is_capped else asked_ms

    def aligned_ms(self, wait_ms: int) -> int:
        """On an idle broker, shorten a long wait to end at a multiple of its length, so that one wake-up serves all clients."""
        if wait_ms <= SHORT_WAIT_MS or not self._idle.is_idle:
            return wait_ms
        left_ms = wait_ms - self._clock.monotonic_ms() % wait_ms
        return left_ms if left_ms > SHORT_WAIT_MS else wait_ms
