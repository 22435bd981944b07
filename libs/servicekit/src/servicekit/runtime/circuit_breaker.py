"""A circuit breaker: callers fail at once while a service is down, so that waiting for it does not occupy all threads."""

import time


class CircuitBreaker:
    """Opens for `open_seconds` after `failures_max` consecutive failures. A success closes it.

    When that time is over, it lets one trial call through in each further `open_seconds` until one succeeds. Without `half_open`
    it lets all calls through until the next failure. Each `service` has its own circuit. There is no lock: a race between threads
    only changes the number of calls that get through.
    """

    def __init__(self, failures_max: int = 3, open_seconds: float = 2.0, *, half_open: bool = True) -> None:
        self.failures_max, self.open_seconds, self._half_open = failures_max, open_seconds, half_open
        self._failures: dict[str, int] = {}
        self._retry_at: dict[str, float] = {}

    def is_open(self, service: str = "") -> bool:
        """Return whether the caller must skip its call. Ask once for each call, because this also hands out the trial call."""
        if self._failures.get(service, 0) < self.failures_max:
            return False
        if time.monotonic() < self._retry_at[service]:
            return True
        if self._half_open:
            self._retry_at[service] = time.monotonic() + self.open_seconds
        return False

    def record_failure(self, service: str = "") -> None:
        self._retry_at[service] = time.monotonic() + self.open_seconds
        self._failures[service] = self._failures.get(service, 0) + 1

    def record_success(self, service: str = "") -> None:
        self._failures.pop(service, None)
