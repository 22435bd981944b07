"""Lets fetches wait long only while nothing happens on this broker: `tinykraft start --short-waits` (ADR 0060).

A client has one Fetch under way to each broker, and until its answer cannot ask that broker for a further partition or another
offset. So a long `fetch.wait.max.ms` saves CPU time, but delays reading after a new leader, a rebalance or a seek. Each of
those comes with a change of metadata or an append, if only to `__consumer_offsets`. Apache Kafka has nothing like this.
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock

# The default of consumers and followers.
SHORT_WAIT_MS = 500
# Longer than clients need to learn of a change.
QUIET_AFTER_MS = 10_000


class Lull:
    """See the module. Unless `is_on`, every fetch waits as long as it asks."""

    def __init__(self, clock: Clock) -> None:
        self.is_on = False
        self._clock = clock
        self._quiet_from_ms = 0
        # What answers each fetch that waits long.
        self._waiting: dict[Callable[[], None], None] = {}

    def disturb(self) -> None:
        """Something has happened: long waits end, and the next ones are short."""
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
        """How long a fetch waits that begins now."""
        return min(asked_ms, SHORT_WAIT_MS) if self.is_on and not self.is_quiet else asked_ms

    def join(self, asked_ms: int, finish: Callable[[], None]) -> int:
        """As `wait_ms`. If that is long, a disturbance calls `finish`, unless `leave` came first."""
        wait_ms = self.wait_ms(asked_ms)
        if self.is_on and wait_ms > SHORT_WAIT_MS:
            self._waiting[finish] = None
        return wait_ms

    def leave(self, finish: Callable[[], None]) -> None:
        self._waiting.pop(finish, None)
