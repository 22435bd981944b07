"""`./board republish`: publish the databases' present state again, and rebuild the projections from it."""

import argparse

from demo.errors import DemoError
from demo.republishing import repair
from demo.state import require_running
from demo.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    terminal = Terminal()
    try:
        layout.unfinished_republish_marker.touch()
    except OSError as error:
        raise DemoError(f"{layout.unfinished_republish_marker} cannot be written: {error.strerror}") from error
    repair(layout, terminal.say, accept_loss=arguments.accept_loss)
    layout.unfinished_republish_marker.unlink(missing_ok=True)
    terminal.say("the log and the projections have the state of the databases")
    return 0
