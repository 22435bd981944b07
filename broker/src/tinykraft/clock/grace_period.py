"""Suspends a periodic expiry for a while after a long pause of the machine, such as a laptop's sleep (docs/adr/0012).

After a month's pause everything is overdue by the wall clock, though clients had no time to rejoin their groups or to read on.
"""

from tinykraft.clock.port import Clock

PAUSE_MS = 24 * 3600_000  # The shortest of the default lifetimes, producer.id.expiration.ms.
GRACE_MS = 300_000


class GracePeriod:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._asked_wall_ms, self._end_ms = clock.wall_ms(), clock.monotonic_ms()

    def applies(self, interval_ms: int) -> bool:
        """Return whether to skip this run of a task that asks every `interval_ms`. The wall clock shows every kind of pause."""
        before, self._asked_wall_ms = self._asked_wall_ms, self._clock.wall_ms()
        if self._asked_wall_ms - before > interval_ms + PAUSE_MS:
            self._end_ms = self._clock.monotonic_ms() + GRACE_MS
        return self._clock.monotonic_ms() < self._end_ms
