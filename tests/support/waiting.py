"""`wait_until`, which tests use to poll for a condition instead of sleeping for a fixed time."""

import time
from collections.abc import Callable

TIMEOUT_SECONDS = 120.0
POLL_SECONDS, POLL_SECONDS_MAX = 0.02, 0.5


def wait_until(condition: Callable[[], object], what: str, timeout_seconds: float = TIMEOUT_SECONDS) -> None:
    """Return as soon as `condition()` is true; raises AssertionError, which names `what`, after the timeout.

    A costly condition, such as loading a page, is asked less often the longer the wait lasts: otherwise it would take the CPU
    from the process that it waits for.
    """
    began = asked = time.monotonic()
    while not condition():
        now = time.monotonic()
        assert now - began < timeout_seconds, f"not within {timeout_seconds:g} s: {what}"
        time.sleep(max(POLL_SECONDS, min(10 * (now - asked), (now - began) / 5, POLL_SECONDS_MAX)))
        asked = time.monotonic()
