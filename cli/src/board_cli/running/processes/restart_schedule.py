"""When a process of the board that has ended starts again: at once, after an exponential back-off, or not at all."""

import time
from dataclasses import dataclass

BACKOFF_FIRST_SECONDS = 0.5
BACKOFF_MAX_SECONDS = 10.0
HEALTHY_SECONDS = 30.0  # A process that lived this long is restarted with the first back-off.


@dataclass
class RestartSchedule:
    due_at: float | None = None  # By time.monotonic(); None while the process runs or was never started.
    backoff_seconds: float = 0.0
    failed_starts: int = 0  # Successive starts after which it died before it was ready.
    stays_stopped: bool = False  # Whether `./board stop` has ended it.

    def is_due(self) -> bool:
        return self.due_at is not None and time.monotonic() >= self.due_at

    def after_crash(self, uptime_seconds: float, *, was_ready: bool) -> None:
        if not was_ready:
            self.failed_starts += 1
        was_healthy = self.backoff_seconds == 0 or uptime_seconds > HEALTHY_SECONDS
        self.backoff_seconds = BACKOFF_FIRST_SECONDS if was_healthy else min(self.backoff_seconds * 2, BACKOFF_MAX_SECONDS)
        self.due_at = time.monotonic() + self.backoff_seconds

    def at_once(self) -> None:
        self.due_at, self.backoff_seconds = time.monotonic(), 0.0

    def after_longest_backoff(self) -> None:
        self.due_at = time.monotonic() + BACKOFF_MAX_SECONDS
