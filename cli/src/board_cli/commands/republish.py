"""`./board republish`: publish the databases' present state to Kafka again, and rebuild the projections (read models) from it."""

import argparse

from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.terminal import Terminal
from board_cli.upkeep.republishing import repair


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    terminal = Terminal()
    try:
        layout.paths.unfinished_republish_marker.touch()  # Stays after an interruption, so that `./board status` reports it.
    except OSError as error:
        raise CliError(f"{layout.paths.unfinished_republish_marker} cannot be written: {error.strerror}") from error
    repair(layout, terminal.say, accept_loss=arguments.accept_loss)
    layout.paths.unfinished_republish_marker.unlink(missing_ok=True)
    terminal.say("the log and the projections have the state of the databases")
    return 0
