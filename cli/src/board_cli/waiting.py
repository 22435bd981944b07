"""Polling with a deadline. A timeout raises nothing here, because each caller has its own message or fallback."""

import time
from collections.abc import Callable, Iterator


def attempts(timeout_seconds: float, poll_seconds: float, check: Callable[[], object] = lambda: None) -> Iterator[None]:
    """Yield at once, and then after each pause until the timeout. `check` runs after each attempt, and may raise to cancel."""
    deadline = time.monotonic() + timeout_seconds
    while True:
        yield
        check()
        if time.monotonic() > deadline:
            return
        time.sleep(poll_seconds)


def wait_until(
    condition: Callable[[], object], timeout_seconds: float, poll_seconds: float, check: Callable[[], object] = lambda: None
) -> bool:
    """Return whether the condition became true before the timeout. Loops that need a result use `attempts` directly."""
    return any(condition() for _ in attempts(timeout_seconds, poll_seconds, check))
