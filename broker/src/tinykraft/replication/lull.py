"""Ends and caps the long polling of fetches when clients may need to fetch something else. `--short-waits` turns it on.

A client has one Fetch in flight to each broker, and cannot ask that broker for another partition or offset until the response. So
a long `fetch.wait.max.ms` saves CPU time, but delays reading after a leader change, a rebalance or a seek. A leader change is a
metadata change, and the other two append to `__consumer_offsets`, so only these events end long waits (docs/adr/0060). A lull is
a time without any append or metadata change, in which background work slows down too. Apache Kafka has no equivalent.
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS

# The cap on waits after a metadata change. It is the default maximum wait of consumers and followers.
SHORT_WAIT_MS = 500
# How long that cap lasts, which is longer than clients need to learn of a change. It is also the time until a lull begins.
QUIET_AFTER_MS = 10_000


class Lull:
    """Tracks the broker's activity, and limits fetch waits accordingly. Unless `is_on`, fetches wait as long as they ask."""

    def __init__(self, clock: Clock) -> None:
        self.is_on = False
        self._clock = clock
        self._quiet_from_ms = self._long_waits_from_ms = 0
        # The callbacks that complete the fetches with a long wait, and whether a timer is about to call them.
        self._waiting: dict[Callable[[], None], None] = {}
        self._is_ending = False

    def disturb(self) -> None:
        """Note a metadata change: complete the long waits, and keep new ones short for a while."""
        if self.is_on:
            self._quiet_from_ms = self._long_waits_from_ms = self._clock.monotonic_ms() + QUIET_AFTER_MS
            self._end_waits()

    def appended(self, topic: str) -> None:
        """Note an append. One of a group ends the long waits within SHORT_WAIT_MS, which lets several commits share that."""
        if not self.is_on:
            return
        now_ms = self._clock.monotonic_ms()
        self._quiet_from_ms = now_ms + QUIET_AFTER_MS
        if topic == CONSUMER_OFFSETS and not self._is_ending:
            self._is_ending = True
            self._clock.call_at(now_ms + SHORT_WAIT_MS, self._end_waits)

    def _end_waits(self) -> None:
        waiting, self._waiting, self._is_ending = self._waiting, {}, False
        for finish in waiting:
            self._clock.call_soon(finish)

    @property
    def is_quiet(self) -> bool:
        return self.is_on and self._clock.monotonic_ms() >= self._quiet_from_ms

    def wait_ms(self, asked_ms: int) -> int:
        """Return how long a fetch that asks for `asked_ms` and begins now may wait."""
        return min(asked_ms, SHORT_WAIT_MS) if self.is_on and self._clock.monotonic_ms() < self._long_waits_from_ms else asked_ms

    def join(self, asked_ms: int, finish: Callable[[], None]) -> int:
        """Return how long a fetch may wait. If that is long, register `finish` to end it early; `leave` unregisters it."""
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
