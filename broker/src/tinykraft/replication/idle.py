"""Detects that a broker is idle, so that its periodic work can run less often (docs/adr/0127). `--short-waits` turns it on."""

from tinykraft.clock.port import Clock

IDLE_AFTER_MS = 10_000  # A broker is idle after this long without an append or a metadata change.


class IdleDetector:
    """Remembers the broker's last activity. Unless `is_on`, the broker never counts as idle."""

    def __init__(self, clock: Clock) -> None:
        self.is_on = False
        self._clock = clock
        self._idle_from_ms = 0

    def note_activity(self) -> None:
        if self.is_on:
            self._idle_from_ms = self._clock.monotonic_ms() + IDLE_AFTER_MS

    @property
    def is_idle(self) -> bool:
        return self.is_on and self._clock.monotonic_ms() >= self._idle_from_ms
