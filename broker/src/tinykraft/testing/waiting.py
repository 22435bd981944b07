"""Polls a condition until it holds or a timeout expires. It is the one such loop of the test helpers."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


def wait_until(
    check: Callable[[], T],
    message: str | Callable[[], str],
    timeout_s: float,
    poll_s: float,
    *,
    retry_on: tuple[type[Exception], ...] = (),
    final_check: bool = False,
) -> T:
    """Return the first true result of `check`, which is called at least once. Raises TimeoutError(message) after `timeout_s`.

    An exception in `retry_on` counts as a false result. With `final_check`, the last call begins after the deadline.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        began, cause = time.monotonic(), None
        try:
            if result := check():
                return result
        except retry_on as error:
            cause = error
        if (began if final_check else time.monotonic()) >= deadline:
            raise TimeoutError(message if isinstance(message, str) else message()) from cause
        time.sleep(poll_s)
