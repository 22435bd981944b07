"""Waiting in a purge: with a progress bar, and for as long as something moves."""

import time
from collections.abc import Callable

from board_cli.errors import CliError
from board_cli.terminal import Terminal
from board_cli.waiting import attempts

POLL_SECONDS = 0.25
# How much is left, and in words why that is a problem when it stays so.
Left = tuple[float, str]


def wait_for(terminal: Terminal, title: str, left: Callable[[], Left], stall_seconds: float) -> None:
    """Wait until nothing is left. Raises CliError if what is left has not become less for `stall_seconds`."""
    total = least = left()[0]
    with terminal.progress() as progress:
        bar = progress.add_task(title, total=total)
        while least > 0:
            time.sleep(POLL_SECONDS)
            for _ in attempts(stall_seconds, POLL_SECONDS):
                remaining, why = left()
                if remaining < least:
                    break
            else:
                raise CliError(why)
            least = remaining
            progress.update(bar, completed=total - least)
