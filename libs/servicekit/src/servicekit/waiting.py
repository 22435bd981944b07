"""Polls a condition until it holds or a timeout expires."""

import time
from collections.abc import Callable


def wait_until(condition: Callable[[], bool], timeout_seconds: float, poll_seconds: float) -> bool:
    """Call `condition` at least once, and then every `poll_seconds`. Return whether it became true before the timeout."""
    deadline = time.monotonic() + timeout_seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(poll_seconds)
    return True
