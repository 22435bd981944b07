"""`./board down`: send SIGTERM to the supervisor (the process of `./board up`) and wait, or clean up after a killed one."""

import argparse
import os
import signal

from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.supervisor.supervisor import take_lock
from board_cli.terminal import Terminal, working
from board_cli.waiting import wait_until

DOWN_TIMEOUT_SECONDS = 60.0
POLL_SECONDS = 0.05


def run(arguments: argparse.Namespace) -> int:
    layout = Layout(arguments.data)
    terminal = Terminal()
    try:
        pid = lock.holder(layout.paths.lock_file)
    except OSError as error:
        raise CliError(f"the data directory {layout.data} cannot be read: {error.strerror}") from error
    if pid is None:
        _clean(layout)
        terminal.say(f"no board is running on {layout.data}")
        return 0
    try:
        os.kill(pid, signal.SIGTERM)
    except ProcessLookupError:
        pass  # it has just ended
    except PermissionError as error:
        raise CliError(f"the board on {layout.data} (process {pid}) belongs to another user") from error
    with working("stopping the board"):
        has_ended = wait_until(lambda: lock.holder(layout.paths.lock_file) != pid, DOWN_TIMEOUT_SECONDS, POLL_SECONDS)
    if not has_ended:
        raise CliError(
            f"the supervisor (process {pid}) is still there after {DOWN_TIMEOUT_SECONDS:.0f} s; "
            f"see {layout.paths.log_directory}, or end it with kill -9 {pid}"
        )
    terminal.say("down")
    return 0


def _clean(layout: Layout) -> None:
    """Remove the files of a supervisor that was killed, unless a new one is just starting."""
    if layout.paths.state_file.exists() or layout.paths.lock_file.exists():
        held = take_lock(layout)
        layout.paths.state_file.unlink(missing_ok=True)
        layout.paths.control_token_file.unlink(missing_ok=True)
        held.release()
