"""Waiting in a purge: with a progress bar, and for as long as something moves."""

import time
from collections.abc import Callable

from board_cli.errors import CliError
from board_cli.terminal import Terminal

POLL_SECONDS = 0.25
# How much is left, and in words why that is a problem when it stays so.
Left = tuple[float, str]


def wait_for(terminal: Terminal, title: str, left: Callable[[], Left], stall_seconds: float) -> None:
    """Wait until nothing is left. Raises CliError if what is left has not become less for `stall_seconds`."""
    least, why = left()
    total, moved_at = least, time.monotonic()
    with terminal.progress() as progress:
        bar = progress.add_task(title, total=total)
        while least > 0:
            if time.monotonic() - moved_at > stall_seconds:
                raise CliError(why)
            time.sleep(POLL_SECONDS)
            now, why = left()
            if now < least:
                least, moved_at = now, time.monotonic()
                progress.update(bar, completed=total - least)
