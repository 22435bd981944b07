"""The timeouts and the error of a purge, whose steps wait for other processes before they can erase deleted data."""

from collections.abc import Callable

from servicekit import waiting

POLL_SECONDS = 0.2
# How long to wait for open read transactions, which keep deleted rows (a backup's takes minutes), and the message after that.
READERS_SECONDS = 600.0
READERS = f"a transaction, such as that of a backup, has been reading the database for {READERS_SECONDS:.0f} s; end it"


class NotErased(Exception):
    """A step of the purge was not completed; the message has the cause and its remedy. The step can be run again."""


def wait_until(is_done: Callable[[], bool], seconds: float, otherwise: str) -> None:
    """Wait for `is_done`. Raises NotErased with the message `otherwise` when the time is over."""
    if not waiting.wait_until(is_done, seconds, POLL_SECONDS):
        raise NotErased(otherwise)
