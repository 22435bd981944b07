"""Waits for a step of the purge, with a progress bar. It times out only if the step stops making progress."""

from collections.abc import Callable

from board_cli.errors import CliError
from board_cli.terminal import Terminal
from board_cli.waiting import StallTimeout

POLL_SECONDS = 0.5  # Each poll asks all brokers for the state of the cluster.
# The amount of remaining work, and the error message for the case that it stops shrinking.
Left = tuple[float, str]


def wait_for(terminal: Terminal, title: str, left: Callable[[], Left], stall_seconds: float) -> None:
    """Poll `left` until no work remains. Raises CliError if the amount does not shrink for `stall_seconds`."""
    timeout, total = StallTimeout(stall_seconds), 0.0
    with terminal.progress() as progress:
        bar = progress.add_task(title, total=None)
        for _ in timeout.attempts(POLL_SECONDS):
            remaining, why = left()
            if remaining <= 0:
                return
            timeout.note(remaining)
            total = max(remaining, total)
            progress.update(bar, completed=total - remaining, total=total)
    raise CliError(why)
